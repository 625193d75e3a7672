// SPDX-License-Identifier: GPL-2.0
/* Keeps this host's vports equal to those of the objects. A host changes only the vports that it
 * has, so it needs no operator's rights, and no two hosts change the same vport. */
#include <fcntl.h>
#include <limits.h>
#include <net/if.h>

#include "addr.h"
#include "api/control/request.h"
#include "api/model/links.h"
#include "api/model/valid_names.h"
#include "api/model/vport.h"
#include "api/ops/instance.h"
#include "arena.h"
#include "import/firewall.h"
#include "loop.h"

#define PREPARE_MS   2000
#define HOST_IS_FULL "this host has %zu NICs with rules, and takes no more"

/* Lists of vports, each by "id ID", "name NAME", "mac MAC", and "isolated GUEST" for an operator's
 * quarantine. In `here`, "ruled" lists by "id ID" the NICs that are in no quarantine. */
struct round {
	struct follow *follow;
	json_t *here;
	json_t *elsewhere; /* NULL: not yet needed */
	/* id: {"object", "vport"}. If another NIC has its MAC, "rival" is that NIC's object, and
	 * "rival_dev" its device. "yields" is an object that shares one of its addresses. */
	json_t *wanted;
	json_t *guests; /* the "guest" of each object: true */
	bool again;	/* the list has caught a vport in the middle of a change */
};

/* ---- The vports that exist ------------------------------------------------------------------- */

static const char *vport_tag(const json_t *vport, const char *key)
{
	return json_text(json_object_get(vport, "tags"), key);
}

/* Whether the follower has put the vport into quarantine. */
static bool is_faulty_vport(const json_t *vport)
{
	return strcmp(vport_tag(vport, POLICY_QUARANTINE) ?: "", FOLLOW_FAULT) == 0;
}

/* Whether an operator has put the vport into quarantine. */
static bool is_isolated_vport(const json_t *vport)
{
	return vport_tag(vport, POLICY_QUARANTINE) && !is_faulty_vport(vport);
}

static const char *guest_of_id(const char *id, char guest[SPEC_TAG_BYTES])
{
	snprintf(guest, SPEC_TAG_BYTES, "%.*s", (int)strcspn(id, "/."), id);
	return guest;
}

static const char *nic_mac(const json_t *nic)
{
	return json_string_value(json_array_get(json_object_get(nic, "macs"), 0));
}

/* A guest's number may be used again, so an id alone does not make a NIC the same. */
static bool is_same_nic(const json_t *a, const json_t *b)
{
	return strcmp(nic_mac(a) ?: "", nic_mac(b) ?: "") == 0;
}

/* Returns the id of one of the follower's vports, or NULL. */
static const char *followed_id(const struct follow *follow, const json_t *vport)
{
	return strcmp(vport_tag(vport, FOLLOW_TAG) ?: "", follow->reader->name) == 0
		       ? vport_tag(vport, FOLLOW_ID_TAG)
		       : NULL;
}

/* Looks a vport up in a list. With `vport` it is entered, and with json_null() removed. */
static json_t *vport_entry(json_t *list, const char *kind, const char *text, json_t *vport)
{
	char key[SPEC_TAG_BYTES + 16];

	if (!text)
		return NULL;
	snprintf(key, sizeof(key), "%s %s", kind, text);
	if (json_is_null(vport))
		json_object_del(list, key);
	else if (vport)
		json_object_set(list, key, vport);
	return json_object_get(list, key);
}

static bool is_host_vport(const json_t *vport)
{
	return *json_text_or(vport, "type", "");
}

static void list_vport(const struct follow *follow, json_t *list, json_t *vport, bool exists)
{
	_cleanup_json_ json_t *held = json_incref(vport);
	json_t *entry = exists ? held : json_null(), *mac;
	char guest[SPEC_TAG_BYTES];
	size_t i;

	if (followed_id(follow, vport) && is_isolated_vport(vport))
		vport_entry(list, "isolated", guest_of_id(followed_id(follow, vport), guest),
			    entry);
	vport_entry(list, "name", json_text(vport, "name"), entry);
	vport_entry(list, "id", followed_id(follow, vport), entry);
	vport_entry(json_object_get(list, "ruled"), "id", followed_id(follow, vport),
		    is_host_vport(vport) || vport_tag(vport, POLICY_QUARANTINE) ? json_null()
										: entry);
	json_array_foreach (json_object_get(vport, "macs"), i, mac)
		vport_entry(list, "mac", json_string_value(mac), entry);
}

static json_t *vports_elsewhere(struct round *round)
{
	_cleanup_json_ json_t *all = NULL;
	json_t *vport;
	size_t i;

	if (round->elsewhere)
		return round->elsewhere;
	round->elsewhere = json_object();
	if (round->follow->host)
		follow_all_vports(round->follow, &all);
	json_array_foreach (all, i, vport)
		if (strcmp(json_text_or(vport, "host", ""), round->follow->host ?: "") != 0)
			list_vport(round->follow, round->elsewhere, vport, true);
	return round->elsewhere;
}

static bool vport_is(const json_t *vport, const char *key)
{
	return json_is_true(json_object_get(vport, key));
}

/* Whether the vport has neither a device nor a migration, so that its removal opens nothing. */
static bool vport_is_idle(const struct follow *follow, const json_t *vport)
{
	_cleanup_json_ json_t *move = NULL;

	if (vport_is(vport, "attached") || vport_is(vport, "held") || json_text(vport, "open") ||
	    strcmp(json_text_or(vport, "state", ""), "blocked") == 0)
		return false;
	return !follow->host ||
	       (follow_call(follow, "migrate-status",
			    json_pack("{s:s}", "vport", json_text(vport, "name")), &move) == 0 &&
		strcmp(json_text_or(move, "phase", ""), "none") == 0);
}

static int delete_followed(struct round *round, json_t *vport)
{
	int r = follow_call(round->follow, "vport-del",
			    json_pack("{s:s}", "name", json_text(vport, "name")), NULL);

	if (r == 0) {
		log_notice("vport %s is deleted", json_text(vport, "name"));
		list_vport(round->follow, round->here, vport, false);
	}
	return r;
}

/* ---- Fields ---------------------------------------------------------------------------------- */

/* dfwd finds the devices of libvirt by their MACs, since their names change. */
static bool is_found_device(const char *dev)
{
	struct vport_spec spec = {.nr_macs = 1};

	snprintf(spec.dev, sizeof(spec.dev), "%s", dev);
	return !spec_names_device(&spec);
}

/* Whether two lists have the same elements, or two other values are equal. */
static bool same_elements(const json_t *a, const json_t *b)
{
	const json_t *element;
	size_t i, k;

	if (!json_is_array(a))
		return json_equal(a, b) ||
		       (json_is_string(a) && !json_string_length(a) && !json_is_string(b));
	json_array_foreach (a, i, element) {
		for (k = 0; k < json_array_size(b) && !json_equal(element, json_array_get(b, k));)
			k++;
		if (k == json_array_size(b))
			return false;
	}
	return json_array_size(a) == json_array_size(b);
}

/* Sets *fields to those of `given` as dfwd prints them. Returns 0, or fail() for a wrong value. */
static int tidy_fields(const struct follow *follow, const char *id, const json_t *given,
		       json_t **fields)
{
	_cleanup_spec_ struct vport_spec *spec = spec_new();
	_cleanup_json_ json_t *all = NULL;
	int r = spec ? spec_read(spec, given) : -ENOMEM;
	json_t *tags;

	if (r < 0)
		return r;
	all = spec_to_json(spec);
	tags = json_object_get(all, "tags");
	/* A guest's owner must neither begin nor end a quarantine. */
	json_object_del(tags, POLICY_QUARANTINE);
	*fields = json_pack("{s:O}", "tags", tags);
	r = json_object_update_new(
		tags, json_pack("{s:s, s:s}", FOLLOW_TAG, follow->reader->name, FOLLOW_ID_TAG, id));
	for (size_t i = 0; i < nr_vport_fields; i++)
		if (json_object_get(given, vport_fields[i].key))
			r |= json_object_set(*fields, vport_fields[i].key,
					     json_object_get(all, vport_fields[i].key));
	if (nic_mac(*fields) && json_text(*fields, "dev") &&
	    is_found_device(json_text(*fields, "dev")))
		r |= json_object_set_new(*fields, "dev", json_string(""));
	return r < 0 ? -ENOMEM : 0;
}

/* Returns the fields that the vport lacks. */
static json_t *differing_fields(const json_t *fields, const json_t *vport)
{
	_cleanup_json_ json_t *tags = json_copy(json_object_get(vport, "tags"));
	json_t *changes = json_object(), *value;
	const char *key;

	json_object_del(tags, POLICY_HOST);
	if (!json_object_get(json_object_get(fields, "tags"), POLICY_QUARANTINE))
		json_object_del(tags, POLICY_QUARANTINE);
	json_object_foreach ((json_t *)fields, key, value)
		if (!same_elements(value,
				   strcmp(key, "tags") == 0 ? tags : json_object_get(vport, key)))
			json_object_set(changes, key, value);
	if (!*json_text_or(fields, "dev", "") && is_found_device(json_text_or(vport, "dev", "")))
		json_object_del(changes, "dev");
	return changes;
}

/* ---- One vport ------------------------------------------------------------------------------- */

struct task {
	const char *id;
	const json_t *given;
	json_t *vport; /* as this host has it, or NULL */
	json_t *start; /* for vport-add: "name" and more */
	bool isolated; /* the new vport's guest is in an operator's quarantine */
};

/* Removes the changes that would only undo an operator's, unless the NIC is another one. */
static void spare_empty_fields(json_t *changes, const json_t *given, const json_t *vport)
{
	const char *key;
	json_t *value;

	if (json_object_get(changes, "macs") || is_faulty_vport(vport))
		return;
	json_object_foreach ((json_t *)given, key, value)
		if (json_is_string(value) ? strcmp(json_string_value(value), DEFAULT_PROFILE) == 0
					  : !json_array_size(value) && !json_object_size(value))
			json_object_del(changes, key);
}

/* Ends the follower's own quarantine, if the vport has one. Returns 0 or fail(). */
static int end_fault(struct round *round, json_t *vport)
{
	int r;

	if (!is_faulty_vport(vport))
		return 0;
	r = follow_call(round->follow, "unquarantine",
			json_pack("{s:s}", "name", json_text(vport, "name")), NULL)
		    ?: json_object_del(json_object_get(vport, "tags"), POLICY_QUARANTINE);
	list_vport(round->follow, round->here, vport, true);
	return r;
}

/* Takes away another NIC's learned addresses, monitor mode and share group. */
static void forget_other_nic(json_t *changes, const json_t *vport)
{
	json_object_set_new(changes, "forget", json_pack("[s]", "all"));
	if (strcmp(json_text_or(vport, "mode", ""), MODE_MONITOR) == 0)
		json_object_set_new(changes, "mode", json_string(""));
	if (*json_text_or(vport, "share", ""))
		json_object_set_new(changes, "share", json_string(""));
}

/* Gives the vport these fields, and with `shut` a quarantine. Returns 0 or fail(). */
static int try_fields(struct round *round, const struct task *task, const json_t *given, bool shut)
{
	_cleanup_json_ json_t *fields = NULL, *changes = NULL, *result = NULL;
	int r = tidy_fields(round->follow, task->id, given, &fields);

	if (r == 0 && (shut || task->isolated) && !vport_tag(task->vport, POLICY_QUARANTINE))
		r = json_object_set_new(json_object_get(fields, "tags"), POLICY_QUARANTINE,
					json_string(task->isolated ? "yes" : FOLLOW_FAULT));
	if (r < 0)
		return r;
	changes = task->vport ? differing_fields(fields, task->vport) : json_incref(fields);
	if (task->vport && round->follow->gentle && !shut)
		spare_empty_fields(changes, given, task->vport);
	if (json_object_size(changes)) {
		if (task->vport && json_object_get(changes, "macs"))
			forget_other_nic(changes, task->vport);
		json_object_update_missing(changes, task->start);
		r = follow_call(round->follow, task->vport ? "vport-set" : "vport-add",
				json_incref(changes), &result);
		if (r < 0)
			return r;
		log_notice("vport %s is %s", json_text(task->start, "name"),
			   task->vport ? "changed" : "added");
		list_vport(round->follow, round->here, result, true);
	}
	return shut ? 0 : end_fault(round, result ?: task->vport);
}

/* Tries the given fields, then the fallback, then a quarantine. Returns 0, or fail() with the
 * first refusal; -ECANCELED: the fallback holds. */
static int write_vport(struct round *round, const struct task *task)
{
	const char *fault = json_text(task->given, "fault"),
		   *outcome = "it is not filtered as wanted";
	_cleanup_json_ json_t *second = json_copy((json_t *)task->given);
	_cleanup_json_ json_t *bare =
		json_pack("{s:O*, s:O*}", "macs", json_object_get(task->given, "macs"), "dev",
			  json_object_get(task->given, "dev"));
	_cleanup_free_ char *why = NULL;
	int r = fault ? fail(-EINVAL, "%s", fault) : try_fields(round, task, task->given, false);

	if (r == 0 || r == -ECONNREFUSED || is_host_vport(task->given))
		return r;
	why = strdup(failure_text(r));
	if (!fault && json_object_update(second, json_object_get(task->given, "fallback")) == 0 &&
	    try_fields(round, task, second, false) == 0)
		return fail(-ECANCELED, "%s; its vport does without", why ?: "no memory");
	if (try_fields(round, task, bare, true) == 0 ||
	    (json_object_del(bare, "macs") == 0 && try_fields(round, task, bare, true) == 0))
		outcome = "its vport is in quarantine";
	return fail(r, "%s; %s", why ?: "no memory", outcome);
}

/* Returns the wanted name if it is free, or else the first free one with a suffix. */
static json_t *free_vport_name(struct round *round, const char *wish)
{
	char name[DFW_VPORT_NAME_LEN];

	snprintf(name, sizeof(name), "%s", wish);
	for (unsigned int n = 2; vport_entry(round->here, "name", name, NULL) ||
				 vport_entry(vports_elsewhere(round), "name", name, NULL);
	     n++)
		snprintf(name, sizeof(name), "%.52s-%u", wish, n);
	return json_string(name);
}

/* Whether a vport with the NIC's MAC will not filter the NIC. A guest may have any MAC. */
static bool is_for_other_nic(const json_t *vport, bool here, const char *dev, const char *mac)
{
	struct link_event link;
	uint8_t bytes[6];

	if (!*dev || strcmp(json_text_or(vport, "dev", ""), dev) == 0)
		return false;
	if (is_found_device(dev))
		return here && vport_is(vport, "attached") && if_nametoindex(dev);
	if (!if_nametoindex(dev) || links_get(if_nametoindex(dev), &link) < 0)
		return vport_is(vport, "attached");
	return mac_parse(mac, bytes) < 0 || !link_has_guest(&link, bytes);
}

/* Returns the NIC's vport that has no follower, or NULL. */
static json_t *foreign_vport(const struct round *round, json_t *list, const json_t *given)
{
	json_t *vport = vport_entry(list, "mac", nic_mac(given), NULL);

	if (!vport || vport_tag(vport, FOLLOW_TAG))
		return NULL;
	if (round->follow->take_over || round->follow->gentle)
		return vport;
	return is_for_other_nic(vport, list == round->here, json_text_or(given, "dev", ""),
				nic_mac(given))
		       ? NULL
		       : vport;
}

/*
 * Returns why the NIC must be in quarantine for its MAC, or NULL. dfwd refuses a MAC that another
 * vport of this host has. Among hosts the first vport keeps it, unless only the other guest runs.
 * So a guest that runs can migrate to any host. `own` is the NIC's vport on any host, or NULL.
 */
static json_t *mac_fault(struct round *round, const json_t *wanted, const json_t *own, bool runs)
{
	const char *mac = nic_mac(json_object_get(wanted, "vport"));
	const char *rival = json_text(wanted, "rival"), *dev = json_text_or(own, "dev", "");
	const bool has = mac && strcmp(nic_mac(own) ?: "", mac) == 0;
	const json_t *holder;

	/* dfwd has given the vport the first tap with its MAC. */
	if (has && vport_is(own, "attached") && own == vport_entry(round->here, "mac", mac, NULL) &&
	    *dev && strcmp(dev, json_text_or(wanted, "rival_dev", "")) == 0)
		return json_sprintf("%s runs with its MAC %s", rival, mac);
	if (!mac || (has && (!rival || vport_is(own, "attached"))))
		return NULL;
	holder = vport_entry(vports_elsewhere(round), "mac", mac, NULL);
	if (!holder || holder == own || !(vport_is(holder, "attached") || (!has && (own || !runs))))
		return NULL;
	return json_sprintf("mac %s belongs to vport %s of host %s already", mac,
			    json_text(holder, "name"), json_text_or(holder, "host", "?"));
}

/* Whether the host has rule sets for the NIC. One that runs takes those of a stopped one.
 * Stopped NICs leave one place free, or a NIC that stays in quarantine would displace one in each
 * round. */
static bool has_rule_sets(struct round *round, const struct task *task, bool runs)
{
	const size_t max = round->follow->vports.max_nics;
	json_t *ruled = json_object_get(round->here, "ruled"), *vport;
	const char *key;

	if (!max || json_object_size(ruled) + !runs < max || is_host_vport(task->given) ||
	    vport_entry(ruled, "id", task->id, NULL))
		return true;
	json_object_foreach (runs ? ruled : NULL, key, vport)
		if (!*json_text_or(vport, "mode", "") && !*json_text_or(vport, "share", "") &&
		    vport_is_idle(round->follow, vport) && delete_followed(round, vport) == 0)
			return true;
	return false;
}

/* Returns why the NIC must be in quarantine for lack of its rules, or NULL. */
static json_t *rules_fault(struct round *round, const struct task *task, bool runs)
{
	const struct follow *follow = round->follow;
	const json_t *before = json_object_get(follow->vports.ruled_for, task->id);

	if (before && !is_same_nic(json_object_get(before, "vport"), task->given))
		return json_string("the active rules are those of an earlier NIC");
	return has_rule_sets(round, task, runs)
		       ? NULL
		       : json_sprintf(HOST_IS_FULL, follow->vports.max_nics);
}

/* Like write_vport(), but a NIC that must not have its MAC, or lacks its rules, gets a
 * quarantine. */
static int write_nic_vport(struct round *round, const struct task *task, const json_t *own,
			   bool runs)
{
	json_t *fault = mac_fault(round, json_object_get(round->wanted, task->id), own, runs);
	const bool for_mac = fault;
	_cleanup_json_ json_t *faulty = NULL;
	struct task other = *task;

	fault = fault ?: rules_fault(round, task, runs);
	if (!fault)
		return write_vport(round, task);
	faulty = must_have(json_copy((json_t *)task->given));
	json_object_set_new(faulty, "fault", fault);
	/* Without a device's name a vport needs its MAC. */
	if (for_mac && (!task->vport || *json_text_or(faulty, "dev", "")))
		json_object_set_new(faulty, "macs", json_array());
	other.given = faulty;
	return write_vport(round, &other);
}

/* Whether a vport without a VM must go: another host has made it too, or its name shall change. Or
 * it has only the name of a tap that is gone, which another guest may get. */
static bool must_make_anew(struct round *round, const struct task *task)
{
	const char *wish = json_text_or(task->given, "name", "");
	const json_t *twin = json_text(task->vport, "conflict")
				     ? vport_entry(vports_elsewhere(round), "id", task->id, NULL)
				     : NULL;

	if (is_isolated_vport(task->vport))
		return false;
	if (!nic_mac(task->vport) && !*json_text_or(task->given, "dev", ""))
		return vport_is_idle(round->follow, task->vport);
	if (twin ? !vport_is(twin, "attached") &&
			    strcmp(json_text_or(twin, "host", ""), round->follow->host) > 0
		 : strcmp(wish, json_text(task->vport, "name")) == 0 || !vport_name_valid(wish) ||
			    !json_text(task->given, "place") || vport_is(task->vport, "attached") ||
			    vport_tag(task->vport, POLICY_QUARANTINE) ||
			    vport_entry(round->here, "name", wish, NULL) ||
			    vport_entry(vports_elsewhere(round), "name", wish, NULL))
		return false;
	return vport_is_idle(round->follow, task->vport);
}

/* Begins the live migration of a vport to this host. Returns whether this host has it now. */
static bool prepare_arrival(struct follow *follow, const char *name)
{
	follow_call(follow, "migrate-prepare",
		    json_pack("{s:s, s:s, s:i}", "vport", name, "to", follow->host, "wait_ms",
			      PREPARE_MS),
		    NULL);
	if (!vport_is_here(follow->instance, name))
		return false;
	log_notice("vport %s arrives", name);
	json_object_set(follow->vports.seen, name, json_true());
	return true;
}

static bool is_prepared_here(const struct follow *follow, const char *name)
{
	_cleanup_json_ json_t *move = NULL;

	follow_call(follow, "migrate-status", json_pack("{s:s}", "vport", name), &move);
	return word_listed("prepared staged", json_text_or(move, "role", ""));
}

/* Ends a migration to this host if its device has been here, and is gone again. Returns whether the
 * device has just come. */
static bool watch_arrival(struct follow *follow, const json_t *vport, bool device)
{
	const char *name = json_text(vport, "name");
	const bool seen = json_object_del(follow->vports.seen, name) == 0;

	if (device) {
		json_object_set(follow->vports.seen, name, json_true());
	} else if (seen && vport_is(vport, "held") && is_prepared_here(follow, name)) {
		log_notice("vport %s does not arrive", name);
		follow_call(follow, "migrate-rollback", json_pack("{s:s}", "vport", name), NULL);
	}
	return device && !seen;
}

static bool nic_runs(const json_t *given)
{
	const char *dev = json_text_or(given, "dev", "");

	return strcmp(json_text_or(given, "place", ""), "here") == 0 ||
	       (*dev && if_nametoindex(dev));
}

/* Brings here a vport that an operator has made on another host. It keeps all fields but the
 * device, whose name is valid on one host only. `arguments` are those of vport-add. */
static int fetch_operators_vport(struct follow *follow, json_t *arguments, const char *dev)
{
	if (!is_found_device(dev))
		json_object_set_new(arguments, "dev", json_string(dev));
	return follow_call(follow, "vport-add", json_incref(arguments), NULL);
}

/* Returns 0 if this host has the vport as wanted, 1 if it need not have it, or fail(). */
static int follow_one_vport(struct round *round, const char *id, const json_t *given)
{
	struct follow *follow = round->follow;
	const char *place = json_text(given, "place");
	const bool runs = follow->partial || nic_runs(given);
	_cleanup_json_ json_t *start = json_object(), *other = NULL;
	_cleanup_json_ json_t *vport =
		json_incref(vport_entry(round->here, "id", id, NULL)
				    ?: foreign_vport(round, round->here, given));
	struct task task = {id, given, vport, start, false};
	char guest[SPEC_TAG_BYTES];

	/* Only dfwd's file has the profile and the tags. It changes before or after the kernel. */
	if (vport && !json_text(vport, "profile") && !follow->partial) {
		round->again = true;
		return fail(-EAGAIN, "dfwd is adding or removing vport %s",
			    json_text(vport, "name"));
	}
	if (vport && !followed_id(follow, vport) && !follow->take_over)
		return follow->partial
			       ? 0
			       : fail(-EEXIST,
				      "an operator's vport, %s, has its MAC: see --take-over",
				      json_text(vport, "name"));
	/* dfwd itself holds a vport for a guest that comes back, but does not fetch its flows. */
	if (vport && watch_arrival(follow, vport, runs) && vport_is(vport, "held") && !place &&
	    vport_is(vport_entry(vports_elsewhere(round), "id", id, NULL), "attached") &&
	    !is_prepared_here(follow, json_text(vport, "name")))
		prepare_arrival(follow, json_text(vport, "name"));
	if (vport_is(vport, "held"))
		return 0;
	if (vport && must_make_anew(round, &task) && delete_followed(round, vport) == 0) {
		if (is_same_nic(vport, given))
			json_object_update_new(start,
					       json_pack("{s:s*, s:s*, s:O*}", "mode",
							 json_text(vport, "mode"), "share",
							 json_text(vport, "share"), "shared_ips",
							 json_object_get(vport, "shared_ips")));
		task.vport = NULL;
	}
	if (task.vport) {
		json_object_set(start, "name", json_object_get(vport, "name"));
		return write_nic_vport(round, &task, vport, runs);
	}
	if (!runs && !place)
		return 1;
	/* Without its rules the host would be locked out. */
	if (is_host_vport(given) && !follow->tiers.equal)
		return 1;
	other = json_incref(vport_entry(vports_elsewhere(round), "id", id, NULL)
				    ?: foreign_vport(round, vports_elsewhere(round), given));
	if (other && !runs)
		return 1;
	/* A guest that is on its way still needs its vport where it is. */
	if ((!runs || (!place && vport_is(other, "attached"))) &&
	    !has_rule_sets(round, &task, runs))
		return fail(-ENOSPC, "it has no vport yet: " HOST_IS_FULL, follow->vports.max_nics);
	guest_of_id(id, guest);
	task.isolated = !other && !is_host_vport(given) &&
			(vport_entry(round->here, "isolated", guest, NULL) ||
			 vport_entry(vports_elsewhere(round), "isolated", guest, NULL));
	if (other && !place && vport_is(other, "attached") &&
	    prepare_arrival(follow, json_text(other, "name")))
		return 0;
	json_object_update_new(
		start, json_pack("{s:o, s:o*, s:O*, s:o*}", "name",
				 other ? json_incref(json_object_get(other, "name"))
				       : free_vport_name(round, json_text_or(given, "name", id)),
				 "moved", other ? json_true() : NULL, "adopt",
				 json_object_get(given, "adopt"), "confirm",
				 is_host_vport(given) ? json_integer(0) : NULL));
	if (other && !followed_id(follow, other) && !follow->take_over)
		return fetch_operators_vport(follow, start, json_text_or(given, "dev", ""));
	return write_nic_vport(round, &task, other, runs);
}

/* ---- All vports ------------------------------------------------------------------------------ */

/* Before Linux 6.6, dfwd must know of a rate limit before its device appears. */
static void announce_rate_limit(const char *instance)
{
	char path[PATH_MAX];
	_cleanup_close_ int fd = open(state_path(instance, "rate-limits", path),
				      O_RDONLY | O_CREAT | O_CLOEXEC, 0600);

	if (fd < 0)
		log_errno(-errno, "%s", path);
}

static void note_rival(json_t *wanted, const json_t *rival)
{
	json_t *dev = json_object_get(json_object_get(rival, "vport"), "dev");

	if (!*json_text_or(wanted, "rival_dev", ""))
		json_object_update_new(wanted, json_pack("{s:O, s:O*}", "rival",
							 json_object_get(rival, "object"),
							 "rival_dev", dev));
}

/* Replaces a field of a wanted vport, and takes the reference of the value. */
static void change_wanted(json_t *wanted, const char *key, json_t *value)
{
	json_t *vport = must_have(json_copy(json_object_get(wanted, "vport")));

	if (json_object_set_new(vport, key, value) < 0 ||
	    json_object_set_new(wanted, "vport", vport) < 0)
		out_of_memory();
}

/* dfwd refuses an address that is shared and exclusive. The platform lets a NIC with "shared_ips"
 * send only from those, so the other NIC yields. */
static void yield_shared_addresses(json_t *all)
{
	_cleanup_json_ json_t *holders = json_object();
	json_t *wanted, *address, *holder;
	const char *id;
	size_t i;

	for (size_t yields = 0; yields < 2; yields++)
		json_object_foreach (all, id, wanted) {
			const json_t *vport = json_object_get(wanted, "vport");
			const char *network = json_string_value(
				json_array_get(json_object_get(vport, "networks"), 0));

			json_array_foreach (json_object_get(vport, yields ? "ips" : "shared_ips"),
					    i, address) {
				holder = vport_entry(
					holders, network ?: "", json_string_value(address),
					yields ? NULL : json_object_get(wanted, "object"));
				if (yields && holder)
					json_object_set(wanted, "yields", holder);
			}
			if (json_text(wanted, "yields"))
				change_wanted(wanted, "ips", json_array());
		}
}

/* Returns round.wanted, and fills in round.guests. */
static json_t *wanted_vports(const struct follow *follow, json_t *guests)
{
	_cleanup_json_ json_t *by_mac = json_object();
	json_t *wanted = json_object(), *record, *vport;
	bool limited = false;
	const char *name;
	size_t i;

	json_object_foreach (follow->objects, name, record) {
		const json_t *given = json_object_get(record, "given");

		json_object_set(guests, json_text(given, "guest"), json_true());
		json_array_foreach (json_object_get(given, "vports"), i, vport) {
			_cleanup_json_ json_t *one =
				json_pack("{s:s, s:O}", "object", name, "vport", vport);
			json_t *first = vport_entry(by_mac, "mac", nic_mac(vport), NULL);

			if (one && json_text(record, "unread"))
				change_wanted(one, "fault",
					      json_string("its object cannot be read"));
			if (first && one) {
				note_rival(first, one);
				note_rival(one, first);
			}
			vport_entry(by_mac, "mac", nic_mac(vport), first ?: one);
			json_object_set(wanted, json_text(vport, "id") ?: json_text(vport, "name"),
					one);
			limited |= vport_is(vport, "limited");
		}
	}
	yield_shared_addresses(wanted);
	if (limited)
		announce_rate_limit(follow->instance);
	return wanted;
}

/* Deletes the vports that no object has. They go first, since others may need their addresses. */
static int delete_unwanted(struct round *round, const json_t *list)
{
	struct follow *follow = round->follow;
	char guest[SPEC_TAG_BYTES];
	json_t *vport;
	size_t i;
	int r = 0;

	json_array_foreach (list, i, vport) {
		const char *id = followed_id(follow, vport);

		if (!id || json_object_get(round->wanted, id) || follow->partial)
			continue;
		watch_arrival(follow, vport, false);
		if (is_isolated_vport(vport) &&
		    json_object_get(round->guests, guest_of_id(id, guest)))
			continue;
		if (follow->leaves || is_host_vport(vport) || vport_is_idle(follow, vport))
			r = r ?: delete_followed(round, vport);
	}
	return r;
}

/* Settles one vport, and notes the outcome. Returns 0, or fail() if dfwd is away. */
static int settle_one_vport(struct round *round, const char *id, const json_t *wanted)
{
	struct follow *follow = round->follow;
	int r = json_equal(wanted, json_object_get(follow->vports.wanted, id))
			? 0
			: follow_one_vport(round, id, json_object_get(wanted, "vport"));

	if (r == -ECONNREFUSED)
		return r;
	if (r == 0 && json_text(wanted, "rival"))
		r = fail(-ECANCELED, "%s has its MAC %s, too", json_text(wanted, "rival"),
			 nic_mac(json_object_get(wanted, "vport")));
	if (r == 0 && json_text(wanted, "yields"))
		r = fail(-ECANCELED, "%s has its address, too; its vport does without",
			 json_text(wanted, "yields"));
	if (r == 0 || r == -ECANCELED)
		json_object_set(follow->vports.fine, id,
				vport_entry(round->here, "id", id, NULL) ?: json_null());
	if (r < 0)
		json_object_set_new(
			follow->vports.faults, id,
			json_pack("{s:O, s:o}", "object", json_object_get(wanted, "object"), "text",
				  json_string(failure_text(r)) ?: json_string("it is not valid")));
	return 0;
}

static size_t count_followed(const struct round *round)
{
	const char *key;
	json_t *vport;
	size_t nr = 0;

	json_object_foreach (round->here, key, vport)
		nr += strncmp(key, "id ", 3) == 0;
	return nr;
}

static int settle_all_vports(struct round *round)
{
	_cleanup_json_ json_t *later = json_object();
	struct follow *follow = round->follow;
	const char *id;
	json_t *one;
	int r = 0;

	json_object_clear(follow->vports.faults);
	/* A running guest has the first claim to a MAC, an address and a name. But a NIC that
	 * yields an address must let it go before that. */
	json_object_foreach (round->wanted, id, one)
		if (json_text(one, "yields") && vport_entry(round->here, "id", id, NULL))
			r = r ?: settle_one_vport(round, id, one);
	json_object_foreach (round->wanted, id, one)
		if (!json_text(one, "yields") || !vport_entry(round->here, "id", id, NULL))
			if (nic_runs(json_object_get(one, "vport")) ||
			    json_object_set(later, id, one) < 0)
				r = r ?: settle_one_vport(round, id, one);
	json_object_foreach (later, id, one)
		r = r ?: settle_one_vport(round, id, one);
	follow->vports.nr = count_followed(round);
	return r;
}

void follow_forget_vports(struct follow *follow)
{
	json_decref(TAKE_PTR(follow->vports.here));
	json_decref(TAKE_PTR(follow->vports.wanted));
	follow->vports.stale = true;
}

/* Returns the last round's list if all its vports enforce and are still wanted, or else NULL. */
static json_t *kept_vports(struct follow *follow, const json_t *wanted)
{
	bool holds = !json_object_size(follow->vports.faults);
	const char *id;
	json_t *vport;

	json_object_foreach (follow->vports.fine, id, vport)
		holds &= json_object_get(wanted, id) && vport_is(vport, "attached") &&
			 vport_is(vport, "ready");
	if (!holds)
		follow_forget_vports(follow);
	return json_incref(follow->vports.here);
}

int follow_vports(struct follow *follow)
{
	_cleanup_json_ json_t *guests = json_object();
	_cleanup_json_ json_t *list = NULL, *wanted = wanted_vports(follow, guests);
	_cleanup_json_ json_t *here = kept_vports(follow, wanted) ?: json_pack("{s:{}}", "ruled");
	struct round round = {.follow = follow, .here = here, .wanted = wanted, .guests = guests};
	int r = !here || !wanted || !guests ? -ENOMEM
		: follow->vports.here	    ? 0
					    : follow_call(follow, "vport-list", NULL, &list);
	const char *name;
	json_t *vport;
	void *next;
	size_t i;

	if (follow->vports.max_nics && follow->tiers.equal) {
		json_decref(follow->vports.ruled_for);
		follow->vports.ruled_for = json_incref(wanted);
	}
	json_object_clear(follow->vports.fine);
	json_array_foreach (list, i, vport)
		list_vport(follow, here, vport, true);
	json_object_foreach_safe (r == 0 ? follow->vports.seen : NULL, next, name, vport)
		if (!vport_entry(here, "name", name, NULL))
			json_object_del(follow->vports.seen, name);
	if (r == 0) {
		const int deleted = delete_unwanted(&round, list);

		r = settle_all_vports(&round) ?: deleted;
	}
	json_decref(round.elsewhere);
	follow_forget_vports(follow);
	if (r == 0 && follow->reader->knows_devices) {
		follow->vports.here = TAKE_PTR(here);
		follow->vports.wanted = TAKE_PTR(wanted);
	}
	follow->vports.stale = r < 0 || round.again;
	return r;
}

const char *follow_vport_fault(const struct follow *follow, const char *id)
{
	if (json_object_get(follow->vports.fine, id) && !follow->vports.stale)
		return NULL;
	return json_text_or(json_object_get(follow->vports.faults, id), "text",
			    "the follower has not made its vport yet");
}

const char *follow_vport_unready(const struct follow *follow, const char *id)
{
	const json_t *vport = json_object_get(follow->vports.fine, id);
	const char *fault = follow_vport_fault(follow, id) ?: json_text(vport, "open");

	if (daemon_running(follow->instance, DFWD) <= 0)
		return "dfwd does not run";
	if (!follow->tiers.equal || follow->tiers.stale || follow->members.stale)
		return "the follower's rules are not active: see `dfwctl status`";
	if (fault || (vport_is(vport, "attached") && vport_is(vport, "ready")))
		return fault;
	return "its vport does not enforce yet";
}
