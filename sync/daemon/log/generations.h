/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_GENERATIONS_H
#define SYNC_DAEMON_GENERATIONS_H

#include <jansson.h>
#include <stdint.h>

#include "sync/daemon/disk.h"

struct control_call;
struct dfwd_hello;
struct syncd;

/* Prepares and flips the cluster's policy generations in dfwd, as the core asks. Also applies new
 * generations from this host, and waits until other hosts have them. */

enum step_state {
	STEP_NONE,
	STEP_ASKED, /* dfwd has not answered yet */
	STEP_DONE,
};

struct policy_step {
	struct generation generation;
	enum step_state state;
	int result;
	/* superseded requests, whose replies are still to come and must be ignored */
	unsigned int nr_replaced;
};

struct generations {
	struct policy_step prepare, flip;
	struct generation failed; /* the last generation that dfwd refused, and why */
	char *error;
	uint32_t flipped; /* the last generation flipped since this start, and when */
	int64_t flipped_us;
	struct generation enforced; /* by dfwd; number 0: its policy is not from a cluster */
	bool reserves_nothing;	    /* by dfwd's reply to the flip to `enforced` */
	uint32_t dfwd_last;	    /* the highest number that dfwd had seen when it connected */
	struct generation written;  /* the last generation that this host has published */
	struct apply *applies;
	struct wait *waits;
};

/* Called when the core or dfwd has started. */
void generations_start(struct syncd *d);
void generations_on_hello(struct syncd *d, const struct dfwd_hello *hello);
/* Called once per event loop iteration. */
void generations_turn(struct syncd *d);
void generations_free(struct syncd *d);

/* For the core, see <sync/env.h>. */
int generations_prepare(struct syncd *d, const struct generation *generation);
int generations_flip(struct syncd *d, uint32_t number);

/* Returns by how many generations a host lags: at least 1 if its policy is not the cluster's. */
uint32_t generations_behind(const struct syncd *d, const struct host_info *info);
/* Returns the generation that the cluster or the host `source` has, if this host lacks it, or 0. */
uint32_t generations_awaited(const struct syncd *d, uint32_t source);

/* The operation `cluster-takeover`, which makes this host the writer. It first waits until this
 * host has the cluster log entries of all live hosts. */
int syncd_cluster_takeover(struct syncd *d, struct control_call *call, const json_t *arguments);
/* The operation policy-inherit: adds a generation from before `cluster init` to the cluster log. */
int syncd_policy_inherit(struct syncd *d, struct control_call *call, const json_t *arguments);
/* The operation policy-publish: its texts become a generation of all hosts. The call is answered
 * when that is active here. An error is logged and returned, and leaves the call unanswered. */
int syncd_policy_publish(struct syncd *d, struct control_call *call, const json_t *arguments);
/* Like syncd_policy_publish(), and fails unless this host is the writer. */
int generations_apply(struct syncd *d, struct control_call *call, const json_t *arguments);
/* The operation policy-wait, with the arguments {"generation", "ms"}. It is answered when all live
 * hosts enforce the generation, or at the timeout. */
int syncd_policy_wait(struct syncd *d, struct control_call *call, const json_t *arguments);
/* Answers the call with `result` once this host enforces the generation named in it, or after `ms`.
 * Takes ownership of `result`. */
void generations_await(struct syncd *d, struct control_call *call, int64_t ms, json_t *result);

/* Returns why this host cannot enforce the cluster's generation, or NULL. */
const char *generations_error(const struct syncd *d);
/* Time since the last flip; -1: none since this start. */
int64_t generations_flipped_ago_us(const struct syncd *d);

#endif
