/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_LOOP_H
#define DFW_FOLLOW_LOOP_H

/* The parts of the loop. Readers need only follow.h. */

#include <time.h>

#include "follow.h"
#include "json.h"
#include "log.h"

struct follow {
	const char *instance;
	char service_instance[64];
	const struct follow_reader *reader;
	void *state;
	json_t *settings;
	bool once;	/* there is no later round */
	bool take_over; /* vports with a guest's MAC become the follower's */
	bool partial;	/* the objects are those of one guest, which starts here */
	bool gentle;	/* no daemon is set up, so fields that the platform leaves empty stay */
	bool leaves;	/* all vports go */
	bool by_hand;	/* the service would have another instance or other settings */
	int log_level;
	int lock;     /* -1: this process is not the daemon */
	int wake_fd;  /* the reader's */
	long wake_ms; /* until the next round */
	char *host;   /* this host's name; NULL: it is in no cluster */
	/* name: {"given", "inputs", "kept", "unread", "fault", "denial", "costs"}, and "reserved"
	 * with the costs of a fallback that can replace the policy. "texts" has the policy, and
	 * "closed" the fallback, as {"definitions": {head: text}, "tiers": [{"name", "order",
	 * "head", "rules"}]}. */
	json_t *objects;

	struct {
		bool stale; /* an object's policy has changed since `texts` were made */
		char *texts[2];
		json_t *definitions; /* those in `texts`, by their heads */
		bool redefined;	     /* the last follow_tiers() has added or removed one */
		bool owed;	     /* the texts have changed since they were last active */
		bool present; /* the active policy has texts of this follower, or needs none */
		bool equal;   /* it has these texts */
		json_t *seen; /* the active texts while they differ */
		uint64_t differ_since; /* by monotonic_ns() */
		bool scarce;	       /* an object is denied for its groups' members */
		size_t suspects;       /* the objects that may be the cause if dfwd refuses */
		size_t denials;	       /* so many of them are denied */
		json_int_t generation; /* the last one that was read or written */
		bool blameless;	       /* no denial makes dfwd accept these texts */
	} tiers;

	struct {
		bool stale;
		json_t *given; /* group: the list that dfwd has; false: there is no such group */
	} members;

	struct {
		bool stale;
		json_t *faults; /* id: {"object", "text"} */
		json_t *fine;	/* id: the vport, or null */
		json_t *seen; /* name: true, for the vports whose device the last round has seen */
		size_t nr;
		size_t max_nics;   /* see follow_limit_nics(); 0: any number */
		json_t *ruled_for; /* with max_nics: the wanted vports of the active tiers */
		/* The lists of the last round, while the next one may use them; or NULL. */
		json_t *here, *wanted;
	} vports;
};

/* objects.c: sets *vports to those of all hosts. Returns false if some may be missing. */
bool follow_all_vports(const struct follow *follow, json_t **vports);
/* objects.c: returns [{"object", "text"}], without repeated texts. */
json_t *follow_warnings(const struct follow *follow);

/* budget.c: returns {KEY: [amount]} for the parts of a policy. "" is for its tiers. */
json_t *follow_costs(const json_t *policy);
/* budget.c: gives a "denial" to each object that does not fit, and to the tiers.denials heaviest of
 * the others. Returns the most that these can be. */
size_t follow_share_limits(struct follow *follow);
/* budget.c: whether a change of the groups' members can change the denials. */
bool follow_members_are_scarce(const struct follow *follow);

/* tiers.c and vports.c: make dfw equal to the objects. They return 0, or fail() if that must be
 * tried again. */
int follow_tiers(struct follow *follow);
int follow_vports(struct follow *follow);
/* budget.c: returns {group: [address]} of all objects. */
json_t *follow_all_members(const struct follow *follow);
/* members.c: like follow_vports(). With `checks` it first asks dfwd for the groups' sizes. */
int follow_members(struct follow *follow, bool checks);
/* members.c: returns empty definitions of the groups with members that `wanted` defines and
 * `active` does not. Both are texts of policies. */
json_t *follow_new_groups(const struct follow *follow, const char *active, const char *wanted);
/* tiers.c: whether the active policy has texts of the follower. */
bool follow_tiers_present(const struct follow *follow);

#endif
