/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_TOKENS_H
#define SYNC_DAEMON_TOKENS_H

#include <jansson.h>

struct control_call;
struct syncd;

/* The operations of these names: users' tokens in the cluster log. See T1-T3 in
 * docs/sync-design.md. */
int syncd_token_store(struct syncd *d, struct control_call *call, const json_t *arguments);
int syncd_token_drop(struct syncd *d, struct control_call *call, const json_t *arguments);
int syncd_token_records(struct syncd *d, struct control_call *call, const json_t *arguments);

/* Counts the tokens that would still be valid if their host had not been revoked. */
size_t tokens_count_void(const struct syncd *d);

#endif
