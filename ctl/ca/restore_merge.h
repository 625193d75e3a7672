/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_RESTORE_MERGE_H
#define DFWCTL_RESTORE_MERGE_H

/*
 * Prepares the backup that was unpacked into the folder `restored` to replace the instance's state
 * in the folder `present`, which is only read. Whatever is intact and newer there is copied into
 * the backup, and is listed in its recovery report. Returns 0 or fail():
 *
 *	-EBADMSG, -EPROTO	a database of the backup cannot be used
 *	-ENOLINK		the result could lock the operator out, and `force` is false
 *	-ESTALE			the kernel enforces something that neither folder has
 */
int restore_merge(const char *instance, const char *present, const char *restored, bool force);

struct public_key;
struct trust_bundle;
/* Whether the CA in the folder has an intact key, *newest, that the trust bundle trusts. */
bool restore_trusts_ca(const char *folder, const struct trust_bundle *trust_bundle,
		       struct public_key *newest);

#endif
