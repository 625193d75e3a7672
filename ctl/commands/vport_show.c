// SPDX-License-Identifier: GPL-2.0
/* vport list, vport show */
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "ctl/cli/options.h"
#include "vport.h"

/* "a, b" of an array, "k=v, k=v" of an object, or a single value. */
static void cell_values(struct table *table, const json_t *vport, const char *key)
{
	json_t *values = json_object_get(vport, key), *value;
	_cleanup_free_ char *text = NULL;
	size_t bytes, i;
	FILE *out = open_memstream(&text, &bytes);
	const char *name;

	json_array_foreach (out ? values : NULL, i, value) {
		if (json_is_integer(value))
			fprintf(out, ", %lld", json_integer_value(value));
		else
			fprintf(out, ", %s", json_string_value(value) ?: "?");
	}
	json_object_foreach (out ? values : NULL, name, value)
		fprintf(out, ", %s=%s", name, json_string_value(value) ?: "?");
	if (out && fclose(out) == 0 && text[0])
		table_cell(table, COLOR_NONE, "%s", text + 2);
	else
		(json_is_integer(values) ? cell_number : cell_text)(table, vport, key);
}

const char *vport_state_word(const char *state)
{
	return strcmp(state, "not realised") == 0 ? "not active" : state;
}

static void cell_vport_state(struct table *table, const json_t *vport, const char *key)
{
	const char *state = json_text_or(vport, key, "-");
	const bool waits = strcmp(state, "not realised") == 0 || strcmp(state, "no device") == 0 ||
			   strcmp(state, "moving") == 0 || strcmp(state, "monitoring") == 0;

	state = vport_state_word(state);
	table_cell(table,
		   strcmp(state, "enforcing") == 0 ? COLOR_GREEN
		   : waits			   ? COLOR_YELLOW
						   : COLOR_RED,
		   "%s", state);
}

static enum exit_status run_vport_list(const struct invocation *call)
{
	struct json_column columns[] = {
		LEFT_COLUMN("NAME", "name", cell_bold),
		HOST_COLUMN,
		TEXT_COLUMN("DEVICE", "dev"),
		LEFT_COLUMN("STATE", "state", cell_vport_state),
		LEFT_COLUMN("MAC", "macs", cell_values),
		LEFT_COLUMN("IP", "ips", cell_values),
		LEFT_COLUMN("TAGS", "tags", cell_values),
		TEXT_COLUMN("PROFILE", "profile"),
		TEXT_COLUMN("SHARE", "share"),
		{},
		{},
		{},
	};
	_cleanup_json_ json_t *vports = NULL;
	const enum exit_status status = call_operation(call, "vport-list", NULL, &vports);
	const json_t *vport;
	struct json_column *more = &columns[ARRAY_SIZE(columns) - 3];
	size_t i, networks = 0;

	if (status != EXIT_DONE)
		return status;
	json_array_foreach (vports, i, vport)
		networks += json_array_size(json_object_get(vport, "networks"));
	if (networks)
		*more++ = (struct json_column)LEFT_COLUMN("NETWORK", "networks", cell_values);
	/* The cluster's registry counts no flows. */
	if (given(call, "--local"))
		*more = (struct json_column)RIGHT_COLUMN("FLOWS", "flows", cell_number);
	json_array_foreach (call->json ? NULL : vports, i, vport) {
		if (json_text(vport, "open"))
			complain_open(json_text(vport, "name"), json_text(vport, "host"),
				      open_reason_parse(json_text(vport, "open")));
		if (json_text(vport, "conflict_text"))
			complain("vport %s: %s", json_text_or(vport, "name", "?"),
				 json_text(vport, "conflict_text"));
	}
	return print_rows_of(call, columns, vports);
}

static enum exit_status print_details(const struct invocation *call, const json_t *vport)
{
	static const char *const lines[][2] = {
		{"host", "host"},	    {"device", "dev"},	      {"MAC addresses", "macs"},
		{"IP addresses", "ips"},    {"shared", "shared_ips"}, {"of its MAC", "derived_ips"},
		{"learned", "learned_ips"}, {"VLANs", "vlans"},	      {"networks", "networks"},
		{"tags", "tags"},	    {"profile", "profile"},   {"share group", "share"},
		{"uuid", "uuid"},	    {"epoch", "epoch"},
	};
	static const struct column columns[] = {{}, {}};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	_cleanup_json_ json_t *held = json_pack("{s:O?}", "ms", json_object_get(vport, "held_ms"));
	char time[DURATION_TEXT_LEN];

	table_line(table, "vport", COLOR_BOLD, "%s", json_text_or(vport, "name", "?"));
	table_cell(table, COLOR_NONE, "state");
	cell_vport_state(table, vport, "state");
	if (json_text(vport, "open"))
		table_line(table, "  since", COLOR_RED, "%s",
			   open_reason_text(open_reason_parse(json_text(vport, "open"))));
	if (json_text(vport, "conflict_text"))
		table_line(table, "  since", COLOR_RED, "%s", json_text(vport, "conflict_text"));
	if (json_text(vport, "held_why")) {
		table_line(table, "denies for", COLOR_YELLOW, "%s", held_for(held, time));
		table_line(table, "  since", COLOR_NONE, "%s", json_text(vport, "held_why"));
	}
	for (size_t i = !json_text(vport, "host"); i < ARRAY_SIZE(lines); i++) {
		table_cell(table, COLOR_NONE, "%s", lines[i][0]);
		cell_values(table, vport, lines[i][1]);
	}
	if (json_is_integer(json_object_get(vport, "slot"))) {
		table_cell(table, COLOR_NONE, "slot");
		cell_number(table, vport, "slot");
		table_line(table, "flows", COLOR_NONE, "%lld of at most %lld",
			   json_number(vport, "flows"), json_number(vport, "max_flows"));
	}
	return finish_table(table);
}

static const struct option_spec vport_list_options[] = {
	IDLE_NUMERIC_OPTION,
};

const struct command vport_list_command = {
	.name = "vport list",
	OPTIONS(vport_list_options),
	.details =
		"In a cluster, each vport has its host. --local adds the number of flows. STATE is "
		"\"enforcing\"; \"monitoring\" (nothing is dropped, see `vport set`); "
		"\"quarantined\" (see `quarantine`); \"open\" (see OPEN VPORTS); "
		"\"blocked\" (dfw cannot filter its device, and drops "
		"everything there); \"no policy\" (everything is dropped); \"no device\" (it "
		"waits for its device); \"not active\" (in JSON \"not realised\": known on "
		"disk, not in the kernel); \"moving\" (everything is dropped until it has "
		"moved); \"duplicate\" (the VM runs on two hosts, see `cluster status`); "
		"\"conflict\" (another vport has its name or an address too; a warning names the "
		"consequence).\nIn a cluster an address counts for the vport that has a device. If "
		"it has none for 4 s, or two running VMs have it, the address gets no group's "
		"allowance and every group's denial.",
	.operation = "vport-list",
	.run = run_vport_list,
};

const struct command vport_show_command = {
	.name = "vport show",
	.argument = VPORT_ARGUMENT("name of the vport"),
	.operation = "vport-show",
	.print = print_details,
};
