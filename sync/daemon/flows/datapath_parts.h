/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_FLOWS_DATAPATH_PARTS_H
#define SYNC_DAEMON_FLOWS_DATAPATH_PARTS_H

/* What the files behind datapath.h call of each other.
 *
 * A vport's slot is its index in the kernel's maps. */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

#include <bpf/bpf.h>

#include "libdfw/model/vports/vport.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/sorted.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/vports/vport_text.h"
#include "common/base/uuid.h"

/* Asks dfwd for the operation `name`, with the vport's uuid and any further arguments. */
#define ask_about_vport(d, subject, name, answer, ...)                                     \
	datapath_ask_row_about(                                                            \
		d, subject, &operation_##name,                                             \
		&(arguments_of_##name){                                                    \
			.uuid = uuid_format((subject)->id.bytes, (char[UUID_TEXT_LEN]){}), \
			__VA_ARGS__},                                                      \
		answer)

/* ---- datapath_vports.c ----------------------------------------------------------------------- */

const char *datapath_vport_name(const struct syncd *d, struct uuid id);
void datapath_put_to_rest(struct datapath_vport *vport);
/* Finds a vport, and schedules it for processing by the event loop. */
struct datapath_vport *datapath_find_awake(struct syncd *d, struct uuid id);
struct datapath_vport *datapath_get(struct syncd *d, struct uuid id);
void datapath_close_maps(struct datapath_vport *vport);
void datapath_take_slot(struct syncd *d, struct datapath_vport *vport, json_int_t slot);
void datapath_clear_failures(struct datapath_vport *vport);
void datapath_forget_vport(struct syncd *d, struct datapath_vport *vport);
int datapath_ask_row_about(struct syncd *d, const struct datapath_vport *vport,
			   const struct operation *operation, const void *arguments,
			   dfwd_answer *answer);
/* Returns the vport that the answer is for, or NULL if it has gone. Frees `data`. */
struct datapath_vport *datapath_answered(void *data, struct syncd **d);
void datapath_tell_failure(const struct syncd *d, const struct datapath_vport *vport,
			   const char *what, int status, const struct dfwd_reply *reply);
/* Delays the next request after a refusal, and logs each new reason once. */
void datapath_note_answer(const struct syncd *d, struct datapath_vport *vport,
			  enum retried_request request, int status, const struct dfwd_reply *reply);
/* May the request be sent now? If not, the loop wakes when it may. */
bool datapath_request_is_due(struct syncd *d, const struct datapath_vport *vport,
			     enum retried_request request);
void datapath_want_maps(struct syncd *d, struct datapath_vport *vport);
void datapath_ignore_answer(void *data, int status, const struct dfwd_reply *reply);
bool datapath_needs_watch(const struct syncd *d, const struct datapath_vport *vport);
void datapath_follow_watch(struct syncd *d, struct datapath_vport *vport);

/* ---- datapath_flows.c ------------------------------------------------------------------------ */

/* Retries removing the flows that other CPUs had locked in the last iteration. */
void datapath_end_unended(struct syncd *d, struct datapath_vport *vport);

/* ---- datapath_steps.c ------------------------------------------------------------------------ */

void datapath_follow_pause(struct syncd *d, struct datapath_vport *vport);
void datapath_follow_activate(struct syncd *d, struct datapath_vport *vport);
void datapath_follow_release(struct syncd *d, struct datapath_vport *vport);
/* Asks dfwd for all vports that have been wanted since its last answer. It makes many vports in
 * about the time of one, since most of that goes into the compiler and RCU grace periods. */
void datapath_ask_prepare(struct syncd *d);
/* Removes a prepared vport of which the source speaks no more, unless it has its VM's device. */
void datapath_follow_prepare(struct syncd *d, struct datapath_vport *vport);
/* Destination: tells dfwd that the flows are copied, so that the VM's packets may pass before the
 * source has noticed the VM's departure. With libvirt that takes longer than the rest of the
 * move. */
void datapath_follow_copy(struct syncd *d, struct datapath_vport *vport);

#endif
