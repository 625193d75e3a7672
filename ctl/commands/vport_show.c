// SPDX-License-Identifier: GPL-2.0
/* vport list, vport show */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "ctl/cli/client.h"
#include "ctl/cli/instance.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "vport.h"
#include "options.h"

/* "a, b" of a list of texts. malloc'd; NULL: no memory. */
static char *joined(const json_t *list)
{
	char *text = NULL;
	size_t bytes, i;
	FILE *out = open_memstream(&text, &bytes);
	const json_t *item;

	if (!out)
		return NULL;
	json_array_foreach (list, i, item) {
		fputs(i ? ", " : "", out);
		if (json_is_integer(item))
			fprintf(out, "%" JSON_INTEGER_FORMAT, json_integer_value(item));
		else
			fputs(json_string_value(item), out);
	}
	if (json_array_size(list) == 0)
		fputc('-', out);
	fclose(out);
	return text;
}

static char *joined_tags(const json_t *tags)
{
	_cleanup_json_ json_t *list = json_array();
	const char *key;
	json_t *value;

	json_object_foreach ((json_t *)tags, key, value)
		json_array_append_new(list, json_sprintf("%s=%s", key, json_string_value(value)));
	return joined(list);
}

static const char *text_or_dash(const json_t *object, const char *key)
{
	const char *text = json_text(object, key);

	return text && text[0] ? text : "-";
}

static void vport_cells(struct table *table, const json_t *json, const char *state,
			enum color color)
{
	_cleanup_free_ char *macs = joined(json_object_get(json, "macs"));
	_cleanup_free_ char *ips = joined(json_object_get(json, "ips"));
	_cleanup_free_ char *tags = joined_tags(json_object_get(json, "tags"));

	table_cell(table, COLOR_NONE, "%s", text_or_dash(json, "dev"));
	table_cell(table, color, "%s", state);
	table_cell(table, COLOR_NONE, "%s", macs ? macs : "?");
	table_cell(table, COLOR_NONE, "%s", ips ? ips : "?");
	table_cell(table, COLOR_NONE, "%s", tags ? tags : "?");
	table_cell(table, COLOR_NONE, "%s", text_or_dash(json, "profile"));
	table_cell(table, COLOR_NONE, "%s", text_or_dash(json, "share"));
}

static void print_row(struct table *table, const struct shown_vport *vport)
{
	_cleanup_json_ json_t *json = vport_json(vport);
	enum color color;
	const char *state = vport_state_text(vport, &color);

	table_cell(table, COLOR_BOLD, "%s", vport->name);
	vport_cells(table, json, state, color);
	if (vport->realised)
		table_cell(table, COLOR_NONE, "%lld", (long long)vport->view.state.flows);
	else
		table_cell(table, COLOR_NONE, "-");
}

static void print_labelled(struct table *table, const char *label, const char *value,
			   enum color color)
{
	table_cell(table, COLOR_NONE, "%s", label);
	table_cell(table, color, "%s", value ? value : "?");
}

/* Returns a held vport's entry in dfwd's status. NULL: it has none, or dfwd is not running. */
static json_t *held_told(const struct invocation *call, const struct shown_vport *vport)
{
	_cleanup_json_ json_t *reply = NULL;
	const json_t *entry;
	size_t i;

	if (!vport_held(vport) || client_request(call->instance, "status", NULL, &reply) < 0)
		return NULL;
	json_array_foreach (json_object_get(json_object_get(reply, "result"), "held"), i, entry)
		if (json_text(entry, "vport") &&
		    strcmp(json_text(entry, "vport"), vport->name) == 0)
			return json_incref((json_t *)entry);
	return NULL;
}

static void print_held(struct table *table, const json_t *told)
{
	char time[DURATION_TEXT_LEN];

	if (!told)
		return;
	print_labelled(table, "denies for", held_for(told, time), COLOR_YELLOW);
	print_labelled(table, "  since", json_text(told, "why"), COLOR_NONE);
}

static enum exit_status show_json(const struct invocation *call, const struct shown_vport *vport)
{
	_cleanup_json_ json_t *told = held_told(call, vport);
	json_t *json = vport_json(vport);

	json_object_set(json, "held_ms", told ? json_object_get(told, "ms") : json_null());
	json_object_set(json, "held_why", told ? json_object_get(told, "why") : json_null());
	return print_json(json);
}

static enum exit_status print_details(const struct invocation *call,
				      const struct shown_vport *vport)
{
	static const struct column columns[] = {{}, {}};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	_cleanup_json_ json_t *json = vport_json(vport);
	_cleanup_free_ char *macs = joined(json_object_get(json, "macs"));
	_cleanup_free_ char *ips = joined(json_object_get(json, "ips"));
	_cleanup_free_ char *shared = joined(json_object_get(json, "shared_ips"));
	_cleanup_free_ char *derived = joined(json_object_get(json, "derived_ips"));
	_cleanup_free_ char *learned = joined(json_object_get(json, "learned_ips"));
	_cleanup_free_ char *vlans = joined(json_object_get(json, "vlans"));
	_cleanup_free_ char *tags = joined_tags(json_object_get(json, "tags"));
	_cleanup_json_ json_t *told = held_told(call, vport);
	enum color color;
	const char *state = vport_state_text(vport, &color);

	if (!table || !json)
		return no_memory();
	print_labelled(table, "vport", vport->name, COLOR_BOLD);
	print_labelled(table, "state", state, color);
	if (vport->device.open)
		print_labelled(table, "  since", open_reason_text(vport->device.open), COLOR_RED);
	print_held(table, told);
	print_labelled(table, "device", text_or_dash(json, "dev"), COLOR_NONE);
	print_labelled(table, "MAC addresses", macs, COLOR_NONE);
	print_labelled(table, "IP addresses", ips, COLOR_NONE);
	print_labelled(table, "shared", shared, COLOR_NONE);
	print_labelled(table, "of its MAC", derived, COLOR_NONE);
	print_labelled(table, "learned", learned, COLOR_NONE);
	print_labelled(table, "VLANs", vlans, COLOR_NONE);
	print_labelled(table, "tags", tags, COLOR_NONE);
	print_labelled(table, "profile", text_or_dash(json, "profile"), COLOR_NONE);
	print_labelled(table, "share group", text_or_dash(json, "share"), COLOR_NONE);
	print_labelled(table, "uuid", text_or_dash(json, "uuid"), COLOR_NONE);
	table_cell(table, COLOR_NONE, "epoch");
	table_cell(table, COLOR_NONE, "%" JSON_INTEGER_FORMAT, json_number(json, "epoch"));
	if (vport->realised) {
		table_cell(table, COLOR_NONE, "slot");
		table_cell(table, COLOR_NONE, "%u", vport->view.config.slot);
		table_cell(table, COLOR_NONE, "flows");
		table_cell(table, COLOR_NONE, "%lld of at most %u",
			   (long long)vport->view.state.flows,
			   vport->view.config.profile.max_flows);
	}
	return finish_table(table);
}

static int compare_vport_names(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Merges the kernel's and the stored names, sorted and unique. `all` has space for both. */
static size_t merge_names(char **kernel, size_t nr_kernel, const json_t *stored, const char **all)
{
	size_t nr = 0, unique = 0;
	const json_t *entry;
	const char *name;

	for (size_t i = 0; i < nr_kernel; i++)
		all[nr++] = kernel[i];
	json_object_foreach ((json_t *)stored, name, entry)
		all[nr++] = name;
	qsort(all, nr, sizeof(*all), compare_vport_names);
	for (size_t i = 0; i < nr; i++)
		if (unique == 0 || strcmp(all[unique - 1], all[i]) != 0)
			all[unique++] = all[i];
	return unique;
}

static enum exit_status list_vports_json(const struct invocation *call, const char **names,
					 size_t nr, const json_t *stored)
{
	_cleanup_probe_ struct device_probe probe = {};
	struct json_stream stream = {};
	struct shown_vport vport;

	device_probe_open(&probe, call->instance);
	for (size_t i = 0; i < nr; i++) {
		int r = vport_read(&probe, names[i], stored, &vport);

		if (r == 0)
			json_stream_add(&stream, vport_json(&vport));
		else if (r != -ENOENT)
			return view_failed(call, names[i], r);
	}
	return json_stream_end(&stream);
}

static enum exit_status list_table(const struct invocation *call, const char **names, size_t nr,
				   const json_t *stored)
{
	static const struct column columns[] = {
		COLUMN("NAME"), COLUMN("DEVICE"),  COLUMN("STATE"), COLUMN("MAC"),    COLUMN("IP"),
		COLUMN("TAGS"), COLUMN("PROFILE"), COLUMN("SHARE"), NUMBERS("FLOWS"),
	};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	_cleanup_probe_ struct device_probe probe = {};
	struct shown_vport vport;

	if (!table)
		return no_memory();
	device_probe_open(&probe, call->instance);
	for (size_t i = 0; i < nr; i++) {
		int r = vport_read(&probe, names[i], stored, &vport);

		if (r == 0)
			print_row(table, &vport);
		else if (r != -ENOENT)
			return view_failed(call, names[i], r);
		if (r == 0 && vport.device.open)
			complain_open(names[i], NULL, vport.device.open);
	}
	return finish_table(table);
}

/* ---- Vports of the cluster ------------------------------------------------------------------- */

static const char *remote_state(const json_t *vport, enum color *color)
{
	*color = COLOR_RED;
	if (json_text(vport, "open"))
		return "open";
	if (json_is_true(json_object_get(vport, "shut")))
		return "shut";
	if (json_is_string(json_object_get(vport, "conflict")))
		return "conflict";
	if (!json_is_true(json_object_get(vport, "ready")))
		return "no policy";
	*color = COLOR_YELLOW;
	if (json_is_true(json_object_get(vport, "held")))
		return "moving";
	if (!json_is_true(json_object_get(vport, "attached")))
		return "no device";
	*color = COLOR_GREEN;
	return "enforcing";
}

static void remote_row(struct table *table, const json_t *json)
{
	enum color color;
	const char *state = text_or_dash(json, "state");

	remote_state(json, &color);
	table_cell(table, COLOR_BOLD, "%s", text_or_dash(json, "name"));
	table_cell(table, COLOR_NONE, "%s", text_or_dash(json, "host"));
	vport_cells(table, json, state, color);
	if (json_text(json, "open"))
		complain_open(text_or_dash(json, "name"), text_or_dash(json, "host"),
			      open_reason_parse(json_text(json, "open")));
}

/* dfwsyncd knows only dfwd's last report. For this host's vports the devices can be asked. */
static void settle_states(const struct invocation *call, const json_t *result)
{
	_cleanup_probe_ struct device_probe probe = {};
	_cleanup_json_ json_t *stored = NULL;
	struct shown_vport vport;
	enum color color;
	json_t *json;
	size_t i;

	vports_stored(call, &stored);
	device_probe_open(&probe, call->instance);
	json_array_foreach (json_object_get(result, "vports"), i, json) {
		if (json_equal(json_object_get(json, "host"), json_object_get(result, "host")) &&
		    vport_read(&probe, text_or_dash(json, "name"), stored, &vport) == 0)
			json_object_update_new(
				json, json_pack("{s:b, s:b, s:s?}", "attached",
						vport.device.state == DEVICE_FILTERED, "shut",
						vport.device.state == DEVICE_BLOCKED, "open",
						open_reason_name(vport.device.open)));
		json_object_set_new(json, "state", json_string(remote_state(json, &color)));
		json_object_del(json, "shut");
	}
}

static enum exit_status list_cluster(const struct invocation *call)
{
	static const struct column columns[] = {
		COLUMN("NAME"), COLUMN("HOST"), COLUMN("DEVICE"),  COLUMN("STATE"), COLUMN("MAC"),
		COLUMN("IP"),	COLUMN("TAGS"), COLUMN("PROFILE"), COLUMN("SHARE"),
	};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	_cleanup_json_ json_t *result = NULL;
	enum exit_status status = sync_call(call, "vport-list", NULL, &result);
	const json_t *vport;
	size_t i;

	if (status != EXIT_DONE)
		return status;
	settle_states(call, result);
	if (call->json)
		return print_json(json_incref(json_object_get(result, "vports")));
	if (!table)
		return no_memory();
	json_array_foreach (json_object_get(result, "vports"), i, vport)
		remote_row(table, vport);
	return finish_table(table);
}

/* ---- Commands -------------------------------------------------------------------------------- */

static enum exit_status list_host(const struct invocation *call)
{
	_cleanup_json_ json_t *stored = NULL;
	_cleanup_free_ const char **names = NULL;
	enum exit_status status;
	char **kernel = NULL;
	size_t nr_kernel = 0, nr;
	int r = view_vports(call->instance, &kernel, &nr_kernel);

	/* After boot and before dfwd, a vport is on disk only. */
	if (r < 0 && (r != -ENOENT || !bpffs_mounted() || !instance_exists(call->instance)))
		return view_failed(call, NULL, r);
	status = vports_stored(call, &stored);
	if (status == EXIT_DONE) {
		names = calloc(nr_kernel + json_object_size(stored) + 1, sizeof(*names));
		if (!names) {
			status = no_memory();
		} else {
			nr = merge_names(kernel, nr_kernel, stored, names);
			status = (call->json ? list_vports_json : list_table)(call, names, nr,
									      stored);
		}
	}
	names_free(kernel, nr_kernel);
	return status;
}

/* Outside a cluster only this host's vports are known. */
static enum exit_status run_vport_list(const struct invocation *call)
{
	if (given(call, "--local") || !in_cluster(call->instance))
		return list_host(call);
	return list_cluster(call);
}

static enum exit_status run_vport_show(const struct invocation *call)
{
	_cleanup_json_ json_t *stored = NULL;
	const char *name = given_argument(call);
	enum exit_status status = vports_stored(call, &stored);
	_cleanup_probe_ struct device_probe probe = {};
	struct shown_vport vport;
	int r;

	if (status != EXIT_DONE)
		return status;
	device_probe_open(&probe, call->instance);
	r = vport_read(&probe, name, stored, &vport);
	if (r < 0)
		return view_failed(call, name, r);
	return call->json ? show_json(call, &vport) : print_details(call, &vport);
}

static const struct option_spec vport_list_options[] = {
	NUMERIC_OPTION,
};

static const struct field_spec vport_show_fields[] = {
	{"name", "name of the vport"},
	{"dev", "its network device; null when dfwd's file does not know the vport"},
	{"macs", "array of its MAC addresses"},
	{"ips", "array of its IP addresses, as given"},
	{"shared_ips", "array of the addresses that other vports may have, too"},
	{"derived_ips", "array of the link-local addresses derived from its MAC addresses"},
	{"learned_ips", "array of the addresses that it has learned, see learn-addresses in "
			"dfw-policy(5)"},
	{"vlans",
	 "array of the VLAN ids of a trunk port; empty: an access port. With more than 8 VLANs, "
	 "a range is a text such as \"2-4094\""},
	{"tags", "object of its tags"},
	{"profile", "name of its profile"},
	{"share", "the share group that it is a member of; \"\": none"},
	{"pattern", "the device name pattern of dfwd's configuration that made it; empty: made by "
		    "`vport add`"},
	{"uuid", "its id on all hosts"},
	{"epoch", "counts the vport's owners, so it grows with each move"},
	{"attached", "true: its device is there and filtered in both directions"},
	{"open", "the reason why frames pass without a verdict, see OPEN VPORTS; null: none do"},
	{"state", "its state, as `vport list` prints it"},
	{"ready", "true: a policy is in force on the vport; until then everything is dropped"},
	{"held", "true: everything is dropped until it has moved, see "
		 "Vports that are held in dfwsyncd(8)"},
	{"adopts", "true: TCP connections that are older than the vport may still go on"},
	{"held_ms", "how long it has been held; null: not held, held before dfwd started, or dfwd "
		    "is not running (this field and the next are only in `vport show`)"},
	{"held_why", "the reason for the hold, in words; null when held_ms is null"},
	{"slot", "its index in the kernel's maps; null: it is not in the kernel"},
	{"flows", "number of confirmed flows; null: the vport is not in the kernel"},
	{"max_flows", "the limit of its flows; null: the vport is not in the kernel"},
	{"flows_unreported", "number of unanswered flows and unfinished handshakes that newer ones "
			     "evicted while an exporter listened; they have no record"},
	{"graves_lost", "number of ended flows that the kernel had no room to remember; if one was "
			"killed, `adopts` ends; null: the vport is not in the kernel"},
};

const struct command vport_list_command = {
	.name = "vport list",
	OPTIONS(vport_list_options),
	.help = "all vports, of all hosts",
	.details = "In a cluster, lists the vports of all hosts, each with its host. STATE is "
		   "\"enforcing\"; \"open\" (see OPEN VPORTS); \"shut\" (dfw cannot filter its "
		   "device, and drops "
		   "everything there); \"no policy\" (everything is dropped); \"no device\" (it "
		   "waits "
		   "for its device); \"not realised\" (known on disk, not in the kernel); "
		   "\"moving\" (everything is dropped until it has moved); \"conflict\" (another "
		   "vport has a better claim to the name or an address, so groups on other hosts "
		   "ignore this vport).",
	.json = "An array of objects as in `vport show`, sorted by name. In a cluster each also "
		"has host, held (true: it is moving), conflict (the host of the vport that it is "
		"in conflict with, or null), ended (true: removed where it was last, and that "
		"host has not heard of it yet) and learned, but lacks the fields that only its "
		"own host knows.",
	.run = run_vport_list,
};

const struct command vport_show_command = {
	.name = "vport show",
	.argument = VPORT_ARGUMENT("name of the vport"),
	.help = "one vport",
	.json = "An object:",
	FIELDS(vport_show_fields),
	.run = run_vport_show,
};
