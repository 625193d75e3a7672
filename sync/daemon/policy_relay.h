/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_POLICY_RELAY_H
#define SYNC_DAEMON_POLICY_RELAY_H

#include "sync/daemon/control.h"

/*
 * Takes a policy-write from any host to the writer. A request between hosts is short, and an answer
 * may be long. So the host only offers its request, and the writer fetches it in slices. The writer
 * takes offers only from operators, and never passes one on.
 */

/* Offers the request to the writer. The call is answered when the generation is active on this
 * host. Returns 0, or fail() and leaves the call unanswered. */
int policy_relay(struct syncd *d, struct control_call *call, const json_t *arguments);

/* The operations policy-offer, at the writer, and policy-fetch, at the offering host. */
int syncd_policy_offer(struct syncd *d, struct control_call *call, const json_t *arguments);
int syncd_policy_fetch(struct syncd *d, struct control_call *call, const json_t *arguments);

#endif
