// SPDX-License-Identifier: GPL-2.0
/* bridge guard, open; routed guard, open; and their lines in status */
#include "bridge.h"
#include "ctl/cli/client.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "ctl/cli/options.h"

static bool guard_is(const json_t *guard, const char *kind)
{
	return strcmp(json_text_or(guard, "kind", ""), kind) == 0;
}

static void print_guarantee(const char *name, const json_t *guard)
{
	if (guard_is(guard, "routed"))
		printf("the host exchanges packets with a routed device %s only if it is enforced "
		       "or trusted\n",
		       name);
	else if (json_is_false(json_object_get(guard, "exists")))
		printf("bridge %s does not exist yet; it is guarded when it appears\n", name);
	else
		printf("bridge %s forwards only for devices that are enforced or trusted\n", name);
	if (guard_is(guard, "openvswitch"))
		puts("Open vSwitch floods frames to a new port until dfwd has seen it; "
		     "see dfwctl(8), GUARDS");
}

static enum exit_status run_guard(const struct invocation *call)
{
	_cleanup_json_ json_t *result = NULL;
	enum exit_status status = call_command(call, &result);

	if (status != EXIT_DONE)
		return status;
	if (call->json)
		status = print_json(json_incref(result));
	else if (!json_text(result, "fault"))
		print_guarantee(given_argument(call), result);
	if (!json_text(result, "fault"))
		return status;
	return complain_failure("the guard is saved, but not active: %s",
				json_text(result, "fault"));
}

static enum exit_status print_guard_end(const struct invocation *call, const json_t *result)
{
	(void)result;
	printf("%s %s is not guarded any more\n",
	       strcmp(call->command->name, "bridge open") == 0 ? "bridge" : "routed device",
	       given_argument(call));
	return EXIT_DONE;
}

void guard_lines(struct table *table, const json_t *status)
{
	const json_t *guards = json_object_get(status, "guards"), *guard;
	json_int_t dropped = 0;
	const char *kind;
	json_t *packets;
	size_t i;

	json_array_foreach (guards, i, guard) {
		const char *fault = json_text(guard, "fault");
		const bool awaited = !guard_is(guard, "routed") &&
				     json_is_false(json_object_get(guard, "exists"));

		table_line(table, "guard", fault ? COLOR_RED : COLOR_NONE, "%s %s%s%s",
			   json_text_or(guard, "kind", "?"), json_text_or(guard, "name", "?"),
			   fault || awaited ? ": " : "",
			   fault     ? fault
			   : awaited ? "does not exist yet"
				     : "");
	}
	json_object_foreach (json_object_get(status, "guard_drops"), kind, packets)
		dropped += json_integer_value(packets);
	if (json_array_size(guards) || dropped)
		table_line(table, "dropped by guards", COLOR_NONE, "%lld", dropped);
}

static const struct option_spec bridge_options[] = {
	{.name = "--trust",
	 .argument = "IF",
	 .help = "a device that needs no vport: a network card, a tunnel; or a shell pattern",
	 .check = check_device,
	 .completion = COMPLETE_DEVICE,
	 .repeats = true},
	HOST_OPTION,
};

#define BRIDGE_ARGUMENT DEVICE_ARGUMENT("BR", "the bridge, or a prefix and an asterisk: 'vmbr*'")
#define ROUTED_ARGUMENT DEVICE_ARGUMENT("IF", "the device, or a prefix and an asterisk: 'tap*'")

const struct command bridge_guard_command = {
	.name = "bridge guard",
	.argument = BRIDGE_ARGUMENT,
	OPTIONS(bridge_options),
	.details =
		"The bridge forwards no frame from or to a bridge port until a vport filters it. "
		"BR is a Linux bridge, or a bridge of Open vSwitch's kernel datapath. It need not "
		"exist yet. Uplinks, the host itself and the devices of --trust are trusted. "
		"Running the command again replaces the list of --trust.\n"
		"The command refuses a guard that would have no effect, or that would block a "
		"network card, bond, VLAN device or tunnel of the host. dfwctl(8), GUARDS, says "
		"how far each guard works without dfwd.",
	.operation = "bridge-guard",
	.run = run_guard,
};

const struct command bridge_open_command = {
	.name = "bridge open",
	.argument = BRIDGE_ARGUMENT,
	OPTIONS(host_options),
	.operation = "bridge-open",
	.print = print_guard_end,
};

const struct command routed_guard_command = {
	.name = "routed guard",
	.argument = ROUTED_ARGUMENT,
	OPTIONS(bridge_options),
	.details = "The equal of `bridge guard` for guests' devices that are on no switch. The "
		   "host neither takes nor sends IP or ARP packets by a device of that name until "
		   "a vport filters it. See dfwctl(8), GUARDS.",
	.operation = "routed-guard",
	.run = run_guard,
};

const struct command routed_open_command = {
	.name = "routed open",
	.argument = ROUTED_ARGUMENT,
	OPTIONS(host_options),
	.operation = "routed-open",
	.print = print_guard_end,
};
