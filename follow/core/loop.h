/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_LOOP_H
#define DFW_FOLLOW_LOOP_H

/* The internal state of dfw-follow, which keeps dfw in sync with a platform such as Kubernetes.
 *
 * The platform's reader supplies objects: guests, namespaces and the like, each with its vports,
 * group members and part of the policy. A round reads the platform once, and sends the changes to
 * dfwd. An object whose policy is invalid or too large is denied: it gets its fallback policy,
 * which blocks its guests. Readers need only follow.h. */

#include <limits.h>
#include <time.h>

#include "libdfw/model/policy/followed_files.h"
#include "ops/policy/quota.h"
#include "follow/core/follow.h"

/* ---- Objects --------------------------------------------------------------------------------- */

/* A group, service or profile. Several objects may share one. */
struct fragment_definition {
	enum definition_kind { DEFINES_GROUP, DEFINES_SERVICE, DEFINES_PROFILE } kind;
	const char *key;   /* its kind and name */
	const char *group; /* its name, if it is a group */
	const char *text;
	struct quota_amounts cost;
};

struct fragment_rule {
	const char *name;
	const char *text; /* the rule in the policy language, without its name */
};

struct fragment_tier {
	const char *name;
	const char *head; /* the line that opens the tier in the policy language */
	int64_t order;
	LIST_OF(struct fragment_rule) rules;
};

/* A valid policy of one object, as the pieces of text that the follower's files are made of. */
struct policy_fragment {
	LIST_OF(struct fragment_definition) definitions;
	LIST_OF(struct fragment_tier) tiers;
	struct quota_amounts tiers_cost;
	uint64_t hash; /* of the whole policy */
};

/* Maps each group's name to a reference-counted list of its addresses. */
struct member_lists {
	DICT_OF(const struct string_list);
};

/* An object of the reader, and what the core has derived from it. */
struct tracked_object {
	struct arena arena;
	struct follow_object given;
	struct member_lists members; /* owns the address lists that given.members points to */
	/* a text from the reader that changes whenever the object's inputs do */
	char *version;
	uint64_t vports_serial; /* changes whenever its vports do */
	uint64_t errors_ns;	/* since when it has errors */
	/* the reader has reported it since the last removal of vanished objects */
	bool kept;
	bool was_read;	 /* it has been read successfully at least once */
	bool unreadable; /* the latest read has failed */
	/* its policy is a denial only because the sandbox has failed */
	bool needs_retry;

	struct arena policy_arena;
	/* Its part of the policy, or the fallback if that is invalid. NULL if it has none. */
	const struct policy_fragment *policy;
	/* Replaces `policy` if capacity runs out. NULL if there is none, or if both are equal. */
	const struct policy_fragment *fallback;
	const char *invalid; /* why its own policy is not used, or NULL */
	char denial[256];    /* why it gets its fallback for lack of space, or "" */
};

/* The mode of the folder with the followers' status reports. It is group-writable, so that a
 * dfw-follow that has given up root can still write its report. */
#define FOLLOWERS_FOLDER_MODE 0770

#define OBJECT_WARNING_FIELDS(F)                         \
	F(string, object, VIEWER, "name of the object")  \
	F(string, text, VIEWER, "what is wrong with it") \
	F(boolean, is_error, VIEWER, "it is an error", .key = "error", .omit_empty = true)
RECORD_DECLARE(object_warning, OBJECT_WARNING_FIELDS);

/* ---- The state ------------------------------------------------------------------------------- */

struct tiers_state {
	bool stale; /* an object's policy has changed since `wanted` was made */
	struct followed_part wanted;
	struct arena arena; /* of `wanted` */
	uint64_t hash;	    /* of its texts */
	time_t hash_since;
	/* "KIND NAME" of each group, service and profile in `wanted` */
	struct string_set definitions;
	/* the last follow_tiers() has added or removed a definition */
	bool redefined;
	bool present;	    /* dfwd has a part of this follower, or needs none */
	bool equal;	    /* dfwd's part equals `wanted` */
	bool lacks_members; /* an object is denied because its groups have too many members */
	/* If dfwd refuses the policy, the large objects are suspected of causing that. More and
	 * more of them are denied, largest first, until dfwd accepts it. */
	size_t nr_suspects;
	size_t nr_denied_suspects;
	bool denials_are_futile;
	struct quota_use_list *quota; /* for `dfwctl quota`; reference counted, or NULL */
};

struct members_state {
	bool stale;
	struct string_set checked;  /* groups that have been looked up in the active policy */
	struct string_set missing;  /* checked groups that the active policy does not define */
	struct member_lists active; /* the lists that dfwd is known to have */
};

/* The result of the last attempt to create or update a NIC's vport. Reference counted. */
struct vport_outcome {
	struct object_warning warning; /* its text is NULL if all is well */
	bool usable;		       /* this host has the vport, perhaps without its addresses */
	bool enforces;
	const char *open;	/* why its device is not filtered, or NULL */
	uint64_t vports_serial; /* the object's `vports_serial` at that time */
};

struct vport_outcomes {
	DICT_OF(const struct vport_outcome);
};

/* The platform's own cluster. See clusters.c. */
struct platform_cluster {
	char name[48];		/* "" if it is unknown */
	bool is_in_ids;		/* the ids of its VMs have that name */
	uint64_t next_check_ns; /* when to look for other clusters again */
};

struct vports_state {
	struct platform_cluster cluster;
	bool stale;
	size_t nr; /* number of this follower's vports on this host */
	uint64_t last_serial;
	struct vport_outcomes outcomes; /* by NIC id */
	struct string_set with_device; /* names of the vports that had a device in the last round */
	/* ids of the vports that were seen without a device since the platform was last read, and
	 * in the round before */
	struct string_set unplugged, unplugged_before;
	size_t max_nics; /* how many NICs on this host may have rules; 0: unlimited */
	DICT_OF(char)
	ruled_macs; /* By NIC id: the MAC that the NIC had when its active rules were generated. */
	DICT_OF(char) last_macs;    /* by NIC id, also of a guest's NICs that were just unplugged */
	struct vport_index *cached; /* this host's vports, if the next round may use them again */
	bool awaits_other_host;	    /* that raises no event, so the next round looks again */
	bool omits_labels;	    /* a vport has lacked labels, which a new policy may test */
	bool awaits_guest;	    /* a guest migrates to this host, and may resume at any time */
	DICT_OF(uint64_t) sent_labels; /* by name of a vport: a hash of its withheld labels */
	/* By name of a vport that its source prepares here: when to ask whether it still does. */
	DICT_OF(uint64_t) expected;
	struct string_set prepared; /* in a hook: the names of those that have come */
	/* By NIC id: until when `status` reports that it has arrived without its vport. */
	DICT_OF(uint64_t) losses;
	/* By name of a vport whose guest has left the cluster: until when it can be fetched. */
	DICT_OF(uint64_t) kept_for_target;
};

struct guards_state {
	bool stale;	   /* dfwd may have other guards than the objects want */
	char refusal[200]; /* why dfwd has refused them, as without nftables; or "" */
	bool inferred;	   /* they come from running guests, and stay when no object lists any */
};

struct round_state {
	int64_t policy_serial; /* the policy's change counter, as dfwd last reported it */
	int64_t vport_changes; /* the vports' change counter, likewise */
	uint64_t next_check_ns;
	uint64_t reported_ns;
	uint64_t retry_ns;   /* when the objects with `needs_retry` are tried again; 0: never */
	bool retries;	     /* this round does so */
	bool sandbox_failed; /* this round has given an object `needs_retry` */
	time_t behind_since; /* since when dfw lags behind the platform; 0: in sync */
	struct follow_report *report; /* the latest report; reference counted */
	bool report_is_unsaved;
	bool is_listing; /* the reader has not got all objects yet, as after each start */
};

struct follow {
	struct arena arena;
	const char *instance;
	const struct follow_reader *reader;
	void *state;		    /* private data of the platform reader */
	struct string_map settings; /* the KEY=VALUE arguments, sorted by key */
	bool once;		    /* run one round and exit */
	bool takes_ownership;	    /* adopt existing vports that have a guest's MAC */
	bool one_guest; /* run by a guest's start hook, so only that guest has been read */
	/* run only by hooks, without the service: settings that the platform omits are kept */
	bool hook_only;
	bool only_existing; /* with `hook_only`: a NIC gets no vport unless the cluster has one */
	bool runs_anyway;   /* the hook cannot stop the guest, so its vports wait for nothing */
	bool leaves;	    /* remove the follower's vports, apart from those in `spared` */
	struct string_list spared;
	bool drops_privileges;
	bool differs_from_service; /* this run has another instance or settings than the service */
	int log_level;
	int lock;     /* descriptor of the daemon's lock file; -1 if not running as the daemon */
	int wake_fd;  /* the reader's descriptor, which triggers a round */
	long wake_ms; /* maximum delay before the next round */
	char *host;   /* this host's name; NULL: it is in no cluster */

	DICT_OF(struct tracked_object) objects;
	struct tiers_state tiers;
	struct members_state members;
	struct vports_state vports;
	struct guards_state guards;
	struct round_state round;
};

/* The default log level is quiet, since an error would repeat in every round. follow_report() logs
 * each one once instead. */
#define FOLLOW_INIT {.log_level = LOG_CRIT, .lock = -1, .wake_fd = -1, .vports.stale = true}

/* ---- round.c --------------------------------------------------------------------------------- */

/* Lets the reader update the objects. Returns 0, -EINPROGRESS during the initial listing, or fail()
 * if the platform is unreachable. */
int follow_read(struct follow *follow);
/* Runs one round. Returns 0, -EINPROGRESS during the initial listing, or fail(). */
int follow_round(struct follow *follow);
/* Repeats one of these two functions, for up to 30 seconds, until the initial listing is
 * complete and no vport is expected. */
int follow_complete(struct follow *follow, int (*step)(struct follow *follow));
/* Takes the daemon's lock. Returns 0 or fail(); -EBUSY: the daemon runs. */
int follow_lock(struct follow *follow);
/* Logs new warnings. With `saves`, also writes the file that `dfwctl status` reads. `why` says why
 * dfw is out of sync, or is NULL. `away` means that the platform is unreachable. */
void follow_report(struct follow *follow, const char *why, bool away, bool saves);
const char *follow_report_path(const struct follow *follow, char path[PATH_MAX]);
/* Loads the settings from the follower's status file. Returns false if there is none. */
bool follow_restore_settings(struct follow *follow);
void follow_free(struct follow *follow);

/* ---- calls.c and objects.c ------------------------------------------------------------------- */

/* Returns the vports of all hosts, as far as they are known. */
struct vport_info_list follow_all_vports(const struct follow *follow, struct arena *arena);
bool follow_dfwd_runs(const struct follow *follow);
/* Parses the policies with `needs_retry` again, or has the reader make their objects again. */
void follow_retry_objects(struct follow *follow);
/* Returns fail() if a failure of the sandbox would deny the host's own traffic, and otherwise 0. */
int follow_check_host_rules(const struct follow *follow);
/* Returns fail() with the first object's refusal, or 0 if none has one. */
int follow_check_refusals(const struct follow *follow);
/* Returns the errors and then the warnings of all vports and objects. The texts are not copied. */
struct object_warning_list follow_warnings(const struct follow *follow, struct arena *arena);

/* ---- arrivals.c ------------------------------------------------------------------------------ */

/* For a hook: waits until the flows of the vports that it has prepared are copied. Returns 0, or
 * fail() if the guest must not migrate. */
int follow_await_copies(struct follow *follow);
/* For a hook that has failed with `r`: rolls back the migrations of all its vports. Returns that
 * failure. */
int follow_cancel_arrivals(struct follow *follow, int r);

/* ---- budget.c -------------------------------------------------------------------------------- */

/* Returns the group members that all objects supply. The caller clears the dictionary. */
struct member_lists follow_all_members(const struct follow *follow);
/* Validates and measures an object's policy. The result is in the arena. Returns NULL after fail()
 * if the policy is not valid by itself. */
const struct policy_fragment *follow_make_fragment(struct arena *arena, const json_t *policy);
/* Divides dfw's capacity among the objects. Sets `denial` in each one that does not fit, and in the
 * largest tiers.nr_denied_suspects of the rest. Also sets tiers.nr_suspects. */
void follow_share_limits(struct follow *follow);
/* Whether group members are so near their limit that a change may alter which objects are
 * denied. */
bool follow_members_are_scarce(const struct follow *follow);

/* ---- tiers.c, members.c, vports.c and guards.c ----------------------------------------------- */

/* These update dfw's policy, vports and guards from the objects. They return 0, or fail() if a
 * retry is needed. With `policy_changed`, objects that were too large are tried again. */
int follow_tiers(struct follow *follow, bool policy_changed);
int follow_vports(struct follow *follow);
int follow_guards(struct follow *follow);
/* Prints a line of `dfwctl vport apply` for each NIC that has no vport. Returns 0 or fail(). */
int follow_propose(struct follow *follow);
/* Like follow_guards(), but does nothing if the follower has no guards yet. A guard blocks devices
 * without a vport, so the first ones would cut off running guests that are about to get their
 * vports. */
int follow_existing_guards(struct follow *follow);
/* Guards a device that is about to lose its vport, until the vport of its NIC enforces there.
 * Returns 0 or fail(). */
int follow_block_device(struct follow *follow, const char *dev);
/* Updates the members of groups. With `checks`, first compares the groups' sizes in dfwd, to detect
 * changes by others. */
int follow_members(struct follow *follow, bool checks);

/* Whether the active policy has files of the follower. */
bool follow_tiers_present(const struct follow *follow);
/* Whether dfwd lacks the rules that the last follow_tiers() has made for the guest. */
bool follow_guest_lags(const struct follow *follow, const char *guest);
bool follow_has_vport_warnings(const struct follow *follow);

#endif
