/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_PROBLEMS_H
#define DFW_PROBLEMS_H

/* Finds the problems of problem_kinds.h in the facts that the daemons report. */

#include "ops/status/status_records.h"
#include "ops/vports/uplink_records.h"

/* A list of problems, and the host and subject to which new ones are attributed. */
struct findings {
	struct arena *arena;
	struct found_problem_list *list;
	const char *host;
	const char *subject;
};

/* Appends a problem with a formatted message. */
void add_problem(struct findings at, enum problem problem, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* Adds the problems of a host's vports, devices, guards and followers. `status->dfwd` is empty if
 * dfwd has not answered. Other hosts fetch these problems with the operation host-problems. */
void judge_devices(struct findings at, const struct host_status *status);
/* Adds a problem for each drifted vport, unless it is already listed as unfiltered or drifted. */
void judge_drift(struct findings at, const struct vport_drift_list *drifted);
/* Adds the reasons why an uplink filters no frames. */
void judge_uplink(struct findings at, const struct uplink_status *uplink);

/* This file in the state directory holds the members of struct running_api, a line for each. It
 * is ignored unless a running dfw-api has locked it. */
#define API_EXPIRY_FILE "api-certificate-expires"

/* This file in the state directory has the time of the last backup, in seconds since 1970. */
#define LAST_BACKUP_FILE "last-backup"

struct running_api {
	int64_t expires; /* the end of its certificate, in seconds since 1970 */
	long pid;
	const char *endpoint; /* where it listens */
};

/* Describes the instance's dfw-api. All members are zero if none runs. */
struct running_api running_api_read(const char *instance, struct arena *arena);

/* How long `status` waits for a daemon of this host, and for the dfwd of another host. */
#define STATUS_TIMEOUT_MS	 6000
#define HOST_PROBLEMS_TIMEOUT_MS 3000

enum problem_scope {
	PROBLEMS_OF_HOST,    /* only this host's problems */
	PROBLEMS_OF_CLUSTER, /* also those of the cluster, and the errors that other hosts report */
	PROBLEMS_OF_ALL,     /* also the warnings that other hosts report */
	PROBLEMS_BUT_DRIFT,  /* the same without their drift, which the caller checks */
};

/* Returns the scope that a call of status with these arguments asks for. */
enum problem_scope status_scope(const struct dfw_context *context,
				const struct host_status_arguments *arguments);
/* Returns this host's problems, derived from `status` and `drifted`, and those of the cluster and
 * the other hosts as far as `scope` includes them. Adds those hosts' feeds to `status`. */
struct found_problem_list problems_find(const char *instance, struct arena *arena,
					struct host_status *status,
					const struct vport_drift_list *drifted,
					enum problem_scope scope);
/* Sorts by severity, errors first, and then by name. Problems of one kind keep their order. */
void problems_sort(struct found_problem_list *problems);
/* Selects the errors in `problems`, and optionally the warnings, for another host. Beyond 100 of
 * one kind, a summary entry counts the rest. */
struct reported_problem_list problems_report(struct arena *arena,
					     const struct found_problem_list *problems,
					     bool warnings);
/* Whether the list has a problem of this kind on the host, which is NULL outside a cluster. */
bool problems_have(const struct found_problem_list *list, enum problem kind, const char *host);

struct spec_dict;
/* Adds to a status what can be read without a daemon: the state of each vport's device, the
 * followers, and the expiry of the API's certificate. `known` has the specs that the caller has in
 * memory, or is NULL. Returns 0 or a negative errno. */
int status_read_back(const char *instance, const struct spec_dict *known, struct arena *arena,
		     struct host_status *status);
/* Returns a sentence for each secret of the instance that other users can read. */
struct string_list secrets_readable(const char *instance, struct arena *arena);

/* Asks this host's dfwd until it is ready, or "wait_ms" are over. The last answer counts. `result`
 * must be zeroed. Returns 0 or fail(). */
int status_of_host(const struct dfw_context *context, struct arena *arena,
		   const struct host_status_arguments *arguments, struct host_status *result);

#define DOCTOR_WITHOUT_DFWD 1

/* Appends the problems of status_of_host(), even if dfwd is down, and those found by slower checks.
 * Returns 0, DOCTOR_WITHOUT_DFWD or fail(). */
int doctor_check(const struct dfw_context *context, struct arena *arena,
		 const struct doctor_arguments *arguments, struct found_problem_list *result);

/* Whether `status` lists a vport's problem, on every host: an error, or a warning that a running VM
 * scans or is cut off from an address, or that a stranger could take one unnoticed. */
bool problem_is_urgent(enum problem problem);

#endif
