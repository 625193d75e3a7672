// SPDX-License-Identifier: GPL-2.0
/* Operations that change vports. */
#include "api/control/request.h"
#include "api/model/etag.h"
#include "api/model/vport.h"
#include "api/pins/view_pins.h"
#include "instance.h"
#include "parts.h"
#include "vport_view.h"

#define CONFIRMED_MS 1000 /* how long a new vport waits for the cluster's confirmation */

/* ---- vport-add, vport-set, vport-del --------------------------------------------------------- */

/* Reads a vport from the kernel. "stored" is its entry of vports.json, to spare reading that. */
static int read_back_vport(const struct dfw_context *context, const json_t *arguments,
			   json_t **result)
{
	const char *name = json_text(arguments, "name");
	const json_t *entry = context->remote ? NULL : json_object_get(arguments, "stored");
	json_int_t adopts_s = 0;
	int r;

	if (!vport_name_valid(name))
		return fail(-EINVAL, "\"%s\" is not the name of a vport", name);
	r = vport_read_json(context->instance, name, entry, result, &adopts_s);
	json_object_set_new(*result, "adopts_s", json_integer(adopts_s));
	return r;
}

static const struct field read_back_arguments[] = {
	{"name", IS_STRING | REQUIRED, "name of the vport"},
	{"stored", IS_OBJECT, "dfwd's description of it"},
};

const struct operation operation_vport_read_back = {
	.name = "vport-read-back",
	ARGUMENTS(read_back_arguments),
	.asker = ANY_HOST,
	.run = read_back_vport,
};

/* Reads the changed vport back at its host. In a cluster a new vport is held until dfwsyncd knows
 * that no other host owns it. */
static int merge_changed_vport(const struct dfw_context *context, const json_t *arguments,
			       json_t *answers, json_t **result)
{
	const struct dfw_context at = context_at(context, answers);
	const json_t *answer = json_object_get(json_array_get(answers, 0), "answer");
	const uint64_t end = monotonic_ns() + CONFIRMED_MS * 1000000ULL;
	bool waits;

	if (json_is_true(json_object_get(arguments, "dry_run"))) {
		*result = json_pack("{s:O, s:b}", "name", json_object_get(arguments, "name"),
				    "changed", json_is_true(json_object_get(answer, "changed")));
		return *result ? 0 : -ENOMEM;
	}
	for (;; sleep_ms(2)) {
		int r = dfw_run(&at, &operation_vport_read_back,
				json_pack("{s:O, s:O}", "name", json_object_get(arguments, "name"),
					  "stored", answer),
				result);

		if (r < 0)
			return r;
		waits = json_is_true(json_object_get(answer, "asks")) &&
			json_is_true(json_object_get(*result, "held"));
		if (!waits || !json_is_true(json_object_get(answer, "attached")) ||
		    monotonic_ns() >= end)
			break;
		json_decref(TAKE_PTR(*result));
	}
	json_object_update_new(*result,
			       json_pack("{s:b, s:O*, s:o*}", "changed",
					 !json_is_false(json_object_get(answer, "changed")),
					 "opened", json_object_get(answer, "opened"), "unconfirmed",
					 waits ? json_true() : NULL));
	return 0;
}

#define TEXT_FIELD(kind, member, key, wire, option, word, completes, needed, help) \
	{key, IS_STRING, help},
#define LIST_FIELD(kind, member, key, wire, option, word, completes, needed, help) \
	{key, IS_ARRAY, help},
#define TAGS_FIELD(kind, member, key, wire, option, word, completes, needed, help) \
	{key, IS_OBJECT, help},

/* clang-format off */
/* Some rows take only the first one or four. */
static const struct field vport_arguments[] = {
	{"name", IS_STRING | REQUIRED, "name of the vport"},
	{"dry_run", IS_BOOLEAN, "only check the change"},
	IF_MATCH_ARGUMENT("the vport"),
	{"force", IS_BOOLEAN, "risk a lockout, or take a device with the host's own traffic"},
	VPORT_FIELDS(TEXT_FIELD, LIST_FIELD, LIST_FIELD, TAGS_FIELD)
	{"tag_changes", IS_OBJECT, "sets single tags; null removes one"},
	{"forget", IS_ARRAY, "vport-set: learned addresses to forget, or [\"all\"]"},
	{"moved", IS_BOOLEAN, "vport-add: the VM has come from the host that still has the vport"},
	{"adopt", IS_INTEGER, "vport-add: seconds for which existing connections are picked up"},
	{"confirm", IS_INTEGER, "for a host's vport: seconds to wait for vport-confirm; 0: none"},
};
/* clang-format on */

static const struct field changed_vport_fields[] = {
	{"changed", IS_BOOLEAN, "false: the vport was like this already"},
	{"adopts_s", IS_INTEGER, "seconds for which it still picks up existing connections"},
	{"opened", IS_STRING, "its previous device, if nothing filters that any more"},
	{"unconfirmed", IS_BOOLEAN, "true: the cluster has yet to confirm that this host owns it"},
};

#define VPORT_CHANGE                                                                              \
	ARGUMENTS(vport_arguments),                                                               \
		.returns = "The object of `vport show`, and also:", RESULT(changed_vport_fields), \
		.writes = true, .asker = OPERATOR_HOST, .runner = IN_DFWD,                        \
		.merge = merge_changed_vport

const struct operation operation_vport_add = {
	.name = "vport-add",
	.help = "add the vport of a VM",
	VPORT_CHANGE,
};

const struct operation operation_vport_set = {
	.name = "vport-set",
	.help = "change a vport",
	.route = ROUTE_OWNER,
	.vport = "name",
	VPORT_CHANGE,
};

static const struct field vport_confirm_fields[] = {
	{"name", IS_STRING, "name of the vport"},
	{"changed", IS_BOOLEAN, "false: it was confirmed before"},
};

const struct operation operation_vport_confirm = {
	.name = "vport-confirm",
	.help = "keep a host's vport enforcing after its commit-confirm",
	.arguments = vport_arguments,
	.nr_arguments = 1,
	RESULT(vport_confirm_fields),
	.writes = true,
	.route = ROUTE_OWNER,
	.vport = "name",
	.asker = OPERATOR_HOST,
	.runner = IN_DFWD,
};

static const struct field vport_del_fields[] = {
	{"deleted", IS_STRING, "name of the vport"},
	{"device", IS_STRING | OR_NULL, "its network device; null: it was not there"},
	{"open", IS_BOOLEAN,
	 "true: nothing filters the device any more; false: its bridge is guarded"},
	{"type", IS_STRING, "only for a host's vport: host"},
	{"lost_host", IS_STRING, "its host, if that is dead: it deletes the vport when it is back"},
};

const struct operation operation_vport_del = {
	.name = "vport-del",
	.help = "remove a vport and its flows",
	.arguments = vport_arguments,
	.nr_arguments = 4,
	RESULT(vport_del_fields),
	.writes = true,
	.route = ROUTE_OWNER,
	.vport = "name",
	.asker = OPERATOR_HOST,
	.runner = IN_DFWD,
};

/* Removes the vport of a dead host from the whole cluster. vport-del runs it. */
const struct operation operation_vport_remove = {
	.name = "vport-remove",
	.arguments = vport_arguments,
	.nr_arguments = 4,
	.writes = true,
	.runner = IN_DFWSYNCD,
};

static const struct field vport_grant_fields[] = {
	{"name", IS_STRING, "name of the vport"},
	{"tags", IS_OBJECT, "the tags that it may have"},
	{"macs", IS_ARRAY, "its MAC addresses"},
	{"ips", IS_ARRAY, "its IP addresses and prefixes"},
	{"shared_ips", IS_ARRAY, "its shared addresses"},
	{"learned", IS_ARRAY, "the addresses that it has learned"},
	{"networks", IS_ARRAY, "its networks, if it has any"},
};

const struct operation operation_vport_grant = {
	.name = "vport-grant",
	.help = "let a vport have its reserved tags and addresses",
	.arguments = vport_arguments,
	.nr_arguments = 1,
	.returns = "An object with all that is granted:",
	RESULT(vport_grant_fields),
	.writes = true,
	.runner = IN_DFWSYNCD,
};

/* ---- vport-apply ----------------------------------------------------------------------------- */

static const struct field vport_apply_arguments[] = {
	{"vports", IS_ARRAY | REQUIRED, "as vport-add takes them; \"host\" places a new one"},
	{"prune", IS_BOOLEAN, "delete the host's vports that are not in the list"},
	{"dry_run", IS_BOOLEAN, "only return the changes"},
	{"force", IS_BOOLEAN, "risk a lockout, or take devices with the host's own traffic"},
	IF_MATCH_ARGUMENT("the list's only vport"),
};

const struct operation operation_apply_here = {
	.name = "apply-here",
	.audited_as = "vport-apply",
	ARGUMENTS(vport_apply_arguments),
	.writes = true,
	.runner = IN_DFWD,
};

static const struct field apply_part_arguments[] = {PART_FIELDS};

/* Brings the arguments of apply-here to another host. The last part gets the result. */
const struct operation operation_apply_part = {
	.name = "vport-apply-part",
	ARGUMENTS(apply_part_arguments),
	.writes = true,
	.asker = OPERATOR_HOST,
	.runner = IN_DFWD,
};

/* Adds the vports of a state file to `owners`, {name: host}. `host` stands for a missing one. */
static void add_owners(const char *instance, bool remote, const char *host, json_t *owners)
{
	_cleanup_json_ json_t *stored = NULL;
	const json_t *vport;
	size_t i;

	state_vports(instance, remote, &stored);
	json_array_foreach (json_object_get(stored, "vports"), i, vport)
		json_object_set_new(owners, json_text(vport, "name"),
				    json_string(json_text_or(vport, "host", host)));
}

/* Returns {host: its entries}. An existing vport goes to its owner, and a new one to the host that
 * it names, or else to `target`. If `own`, this host's name, is NULL, all go to `target`. */
static json_t *vports_by_host(const char *instance, const char *own, const char *target,
			      const json_t *vports)
{
	_cleanup_json_ json_t *owners = json_object();
	json_t *lists = json_pack("{s:[]}", target), *vport;
	size_t i;

	if (own) {
		add_owners(instance, true, own, owners);
		add_owners(instance, false, own, owners);
	}
	json_array_foreach (vports, i, vport) {
		const char *host = json_text_or(owners, json_text_or(vport, "name", ""),
						own ? json_text_or(vport, "host", target) : target);

		if (!json_object_get(lists, host))
			json_object_set_new(lists, host, json_array());
		json_array_append(json_object_get(lists, host), vport);
	}
	return lists;
}

/* Applies each host's list, and appends the answers. Only the first host, the target, prunes. */
static int apply_lists(const struct dfw_context *context, const char *own, json_t *lists,
		       const json_t *arguments, json_t *answers)
{
	_cleanup_json_ json_t *request = json_copy((json_t *)arguments);
	const char *host;
	json_t *list;

	json_object_foreach (lists, host, list) {
		struct dfw_context at = *context;
		_cleanup_json_ json_t *answer = NULL;
		json_int_t sender;
		int r;

		at.host = host;
		json_object_set(request, "vports", list);
		/* The condition is for the vport's host. The target's list may be empty. */
		json_object_del(request, "if_match");
		if (json_array_size(list))
			json_object_set(request, "if_match",
					json_object_get(arguments, "if_match"));
		r = strcmp(host, own ?: "") == 0
			    ? dfw_run(context, &operation_apply_here, json_incref(request), &answer)
			    : send_in_parts(&at, &operation_apply_part, request, &sender, &answer);
		if (r < 0)
			return r;
		json_array_append_new(answers, json_pack("{s:O}", "answer", answer));
		json_object_del(request, "prune");
	}
	return 0;
}

/* Brings the names in result[key] into the order of `vports`, whichever host has them. */
static void order_as_given(json_t *result, const char *key, const json_t *vports)
{
	_cleanup_json_ json_t *present = json_object();
	json_t *names = json_object_get(result, key), *entry;
	size_t i;

	json_array_foreach (names, i, entry)
		json_object_set(present, json_string_value(entry), entry);
	json_array_clear(names);
	json_array_foreach (vports, i, entry)
		json_array_append(names, json_object_get(present, json_text_or(entry, "name", "")));
}

/* Makes the vports match the list. If it spans hosts, all check their share before any changes. */
static int apply_vports(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	const json_t *vports = json_object_get(arguments, "vports");
	const bool dry = json_is_true(json_object_get(arguments, "dry_run"));
	_cleanup_free_ char *own = context->local ? NULL : own_host_name(context->instance);
	_cleanup_json_ json_t *lists =
		vports_by_host(context->instance, own, context->host ?: own ?: "", vports);
	_cleanup_json_ json_t *answers = json_array(), *check = json_copy((json_t *)arguments);
	int r = 0;

	if (json_text(arguments, "if_match") && json_array_size(vports) != 1)
		return fail(-EINVAL,
			    "an ETag belongs to one vport, so the list must have just one");
	json_object_set_new(check, "dry_run", json_true());
	if (json_object_size(lists) > 1 && !dry)
		r = apply_lists(context, own, lists, check, answers);
	if (r < 0)
		return r;
	json_array_clear(answers);
	r = apply_lists(context, own, lists, arguments, answers);
	if (r < 0 && json_array_size(answers) && !dry)
		return fail(-EIO, "%s; other hosts have made their changes", failure_text(r));
	if (r == 0)
		r = merge_sums(context, arguments, answers, result);
	order_as_given(*result, "added", vports);
	order_as_given(*result, "changed", vports);
	return r;
}

static const struct field vport_apply_fields[] = {
	{"added", IS_ARRAY, "names of the new vports"},
	{"changed", IS_ARRAY, "names of the changed vports"},
	{"removed", IS_ARRAY, "names of the vports that --prune deleted"},
	{"opened", IS_ARRAY, "their devices, if they are no longer filtered"},
	{"unchanged", IS_INTEGER, "number of vports that matched already"},
};

const struct operation operation_vport_apply = {
	.name = "vport-apply",
	.help = "make the vports match a list",
	ARGUMENTS(vport_apply_arguments),
	RESULT(vport_apply_fields),
	.writes = true,
	.run = apply_vports,
};

/* ---- open-vports ----------------------------------------------------------------------------- */

/* Makes dfwd inspect the devices now. */
const struct operation operation_vport_open = {.name = "vport-open", .runner = IN_DFWD};

/* Lists the open vports, [{"name", "open", "host"}], as far as the daemons answer. This host's have
 * no "host". */
static int list_open_vports(const struct dfw_context *context, const json_t *arguments,
			    json_t **result)
{
	_cleanup_json_ json_t *here = NULL, *cluster = NULL;
	json_t *vport;
	size_t i;

	(void)arguments;
	*result = json_array();
	dfw_run(context, &operation_vport_open, NULL, &here);
	json_array_extend(*result, json_object_get(here, "vports"));
	if (in_cluster(context->instance))
		daemon_call(context, DFWSYNCD, "vport-list", json_pack("{s:b}", "open", 1),
			    &cluster);
	json_array_foreach (json_object_get(cluster, "vports"), i, vport)
		if (json_text(vport, "open") &&
		    !json_equal(json_object_get(vport, "host"), json_object_get(cluster, "host")))
			json_array_append(*result, vport);
	return 0;
}

const struct operation operation_open_vports = {.name = "open-vports", .run = list_open_vports};
