/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CLUSTER_CONTACT_H
#define DFW_CLUSTER_CONTACT_H

/* Tests whether this host exchanges messages with its cluster. */

#include "ops/cluster/cluster_records.h"

#define ECHO_TEXT_FIELDS(F) F(string, text, OPERATOR, "any text, which the answer repeats")
RECORD_DECLARE(echo_text, ECHO_TEXT_FIELDS);
OPERATION_DECLARE(echo, echo_text, echo_text);

/* Returns a sentence which says that the host at `address` does not answer, and names its ports. */
const char *cluster_contact_advice(struct arena *arena, const char *address);

/* Returns 0 if another host answers on both of the cluster's ports, or if there is no other host.
 * Otherwise returns fail(). */
int cluster_contact_check(const char *instance);

#endif
