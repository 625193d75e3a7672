// SPDX-License-Identifier: GPL-2.0
/* The table of dfwctl's commands: see command.h. */
#include <string.h>

#include "ctl/ca/cluster_config.h"
#include "ctl/cli/command.h"
#include "api/model/vport.h"
#include "ctl/ca/store.h"
#include "util.h"
#include "ctl/cli/value.h"

const struct option_spec global_options[] = {
	{.name = "--instance",
	 .letter = 'i',
	 .argument = "INSTANCE",
	 .help = "the instance to use, if the machine has several (\"default\")",
	 .check = check_instance,
	 .completion = COMPLETE_INSTANCE},
	{.name = "--json", .letter = 'j', .help = "print JSON; the names of its fields are stable"},
	{.name = "--no-color", .help = "never use colours"},
	{.name = "--help", .letter = 'h', .help = "show the usage of dfwctl, or of the command"},
	{.name = "--version", .help = "the version of dfwctl"},
	{.name = "--man", .help = "print this man page, in roff", .rare = true},
	{.name = "--bash-completion", .help = "print the completion script of bash", .rare = true},
};
const size_t nr_global_options = ARRAY_SIZE(global_options);

/* The fields of api/model/vport.h. */
#define VPORT_OPTION(value, member, key, wire, option, word, completes, needed, text, ...) \
	{.name = option,                                                                   \
	 .argument = word,                                                                 \
	 .help = text,                                                                     \
	 .check = check_##value,                                                           \
	 .completion = COMPLETE_##completes,                                               \
	 __VA_ARGS__},
#define VPORT_TEXT_ADD(value, member, key, wire, option, word, completes, needed, text) \
	VPORT_OPTION(value, member, key, wire, option, word, completes, needed, text,   \
		     .required = needed)
#define VPORT_LIST_ADD(value, member, key, wire, option, word, completes, needed, text) \
	VPORT_OPTION(value, member, key, wire, option, word, completes, needed, text,   \
		     .required = needed, .repeats = true)
#define VPORT_TEXT_SET(...)	   VPORT_OPTION(__VA_ARGS__, .required = false)
#define VPORT_LIST_SET(value, ...) VPORT_OPTION(value##_change, __VA_ARGS__, .repeats = true)
#define VPORT_TAGS_SET(...)	   VPORT_OPTION(__VA_ARGS__, .repeats = true)

#define FORCE_DEVICE        \
	{.name = "--force", \
	 .help = "take a device that carries the host's own traffic: a bridge, a network card"}

static const struct option_spec vport_add_options[] = {
	VPORT_FIELDS(VPORT_TEXT_ADD, VPORT_LIST_ADD, VPORT_LIST_ADD,
		     VPORT_LIST_ADD){.name = "--moved",
				     .help = "in a cluster: the VM has come here from the host "
					     "that still has the vport"},
	{.name = "--adopt",
	 .argument = "SECONDS",
	 .help = "how long to pick up existing connections that the policy allows; 0: never (600 "
		 "if the device is in use already, else 0)",
	 .check = check_seconds},
	FORCE_DEVICE,
};
static const struct option_spec vport_set_options[] = {
	VPORT_FIELDS(VPORT_TEXT_SET, VPORT_LIST_SET, VPORT_LIST_SET, VPORT_TAGS_SET){
		.name = "--forget",
		.argument = "ADDR",
		.help = "forget a learned address, or \"all\"; an address in use is learned again",
		.check = check_forgotten,
		.repeats = true},
	FORCE_DEVICE};

static const struct option_spec vport_on_options[] = {
	{.name = "--wait",
	 .argument = "SECONDS",
	 .help = "wait until each device has a vport, but no longer than this",
	 .check = check_seconds},
};

#define FLOW_FILTER_OPTIONS                                                                     \
	{.name = "--proto",                                                                     \
	 .argument = "P",                                                                       \
	 .help = "only this IP protocol: a name or a number",                                   \
	 .check = check_protocol,                                                               \
	 .completion = COMPLETE_PROTOCOL},                                                      \
		{.name = "--addr",                                                              \
		 .argument = "A",                                                               \
		 .help = "only with this address, or an address of this prefix, at either end", \
		 .check = check_prefix},                                                        \
	{                                                                                       \
		.name = "--port", .argument = "N", .help = "only with this port at either end", \
		.check = check_port                                                             \
	}

static const struct option_spec uplink_options[] = {
	{.name = "--mode",
	 .argument = "MODE",
	 .help = "where XDP runs: at the driver (native), on skbs (generic), or at the driver if "
		 "that costs nothing (auto, the default)",
	 .check = check_uplink_mode,
	 .completion = COMPLETE_MODE},
	{.name = "--fast-path",
	 .argument = "on|off",
	 .help = "whether packets may bypass the bridge (\"on\"). Packets between vports do so "
		 "only "
		 "while an uplink on their bridge has a fast path",
	 .check = check_switch,
	 .completion = COMPLETE_SWITCH},
};

static const struct option_spec bridge_options[] = {
	{.name = "--trust",
	 .argument = "IF",
	 .help = "a device that needs no vport: a network card, a tunnel; or a shell pattern",
	 .check = check_device,
	 .completion = COMPLETE_DEVICE,
	 .repeats = true},
};

#define MEMBER_FILE                                                                     \
	{.name = "--file",                                                              \
	 .argument = "FILE",                                                            \
	 .help = "read the addresses from a file, one a line; - is the standard input", \
	 .check = check_file,                                                           \
	 .completion = COMPLETE_FILE}

#define MEMBER_OPTIONS                                                                     \
	MEMBER_FILE,                                                                       \
		{.name = "--follow",                                                       \
		 .help = "read the standard input until it ends, and apply lines as they " \
			 "come"},                                                          \
		{.name = "--host",                                                         \
		 .argument = "HOST",                                                       \
		 .help = "in a cluster: on that host",                                     \
		 .check = check_vport},                                                    \
		{.name = "--everywhere", .help = "in a cluster: on all living hosts"}
static const struct option_spec group_options[] = {MEMBER_OPTIONS};

static const struct option_spec group_add_options[] = {
	MEMBER_OPTIONS,
	{.name = "--for",
	 .argument = "DURATION",
	 .help = "remove the addresses after this time (10m, 2h); adding them again restarts the "
		 "time",
	 .check = check_duration},
};

/* Accepted because people type it by habit. Addresses and ports are always numeric. */
#define NUMERIC_OPTION                                   \
	{.name = "--numeric",                            \
	 .letter = 'n',                                  \
	 .help = "has no effect: all output is numeric", \
	 .rare = true}

static const struct option_spec flow_options[] = {
	NUMERIC_OPTION,
	{.name = "--vport",
	 .argument = "V",
	 .help = "only this vport",
	 .check = check_vport,
	 .completion = COMPLETE_VPORT},
	FLOW_FILTER_OPTIONS,
	{.name = "--state",
	 .argument = "STATE",
	 .help = "only in this state: tcp-established, or tcp for all TCP states",
	 .check = check_flow_state},
	{.name = "--rule",
	 .argument = "RULE",
	 .help = "only flows allowed by this rule: \"tier/name\", or its name"},
	{.name = "--older",
	 .argument = "TIME",
	 .help = "only flows older than this: 90s, 10m, 2h, 3d",
	 .check = check_duration},
	{.name = "--younger",
	 .argument = "TIME",
	 .help = "only flows younger than this",
	 .check = check_duration},
	{.name = "--min-rate",
	 .argument = "BITS",
	 .help = "only flows that average at least this many bits a second, both directions "
		 "together",
	 .check = check_count},
	{.name = "--host",
	 .argument = "HOST",
	 .help = "in a cluster: the flows of another host, or of all"},
	{.name = "--sort",
	 .argument = "KEY",
	 .help = "by rate, bytes, age, idle, state, rule, vport, host, src or dst",
	 .check = check_flow_order},
	{.name = "--most", .argument = "N", .help = "only the first N", .check = check_count},
};

static const struct option_spec drops_options[] = {
	NUMERIC_OPTION,
	{.name = "--all", .help = "also the harmless drops of IPv6's start-up"},
	{.name = "--last",
	 .argument = "N",
	 .help = "only the newest N (20; with --since all)",
	 .check = check_count},
	{.name = "--since",
	 .argument = "TIME",
	 .help = "only drops not older than this: 90s, 10m, 2h, 3d",
	 .check = check_duration},
	{.name = "--vport",
	 .argument = "V",
	 .help = "only this vport",
	 .check = check_vport,
	 .completion = COMPLETE_VPORT},
	FLOW_FILTER_OPTIONS,
	{.name = "--rule",
	 .argument = "RULE",
	 .help = "only drops by this rule: \"tier/name\", or its name"},
	{.name = "--reason",
	 .argument = "REASON",
	 .help = "only for this reason",
	 .check = check_reason,
	 .completion = COMPLETE_REASON},
	{.name = "--verbose", .letter = 'v', .help = "explain each reason, and give advice"},
	{.name = "--pcap",
	 .argument = "FILE",
	 .help = "write the start of each packet to a file for Wireshark and tcpdump",
	 .check = check_file,
	 .completion = COMPLETE_FILE},
};

static const struct option_spec top_options[] = {
	{.name = "--view",
	 .argument = "VIEW",
	 .help = "begin with vports, flows, rules or drops (vports)",
	 .check = check_view},
	{.name = "--host",
	 .argument = "HOST",
	 .help = "in a cluster: begin with another host, or with all"},
	{.name = "--filter", .argument = "TEXT", .help = "only lines that contain this text"},
	{.name = "--interval",
	 .argument = "S",
	 .help = "seconds between updates (2)",
	 .check = check_seconds},
};

static const struct option_spec trace_options[] = {
	{.name = "--from",
	 .argument = "VPORT|ADDR",
	 .help = "the sender",
	 .completion = COMPLETE_VPORT},
	{.name = "--to",
	 .argument = "VPORT|ADDR",
	 .help = "the receiver",
	 .completion = COMPLETE_VPORT},
	{.name = "--flags",
	 .argument = "FLAGS",
	 .help = "TCP flags, as tcpdump writes them: S, SA, A, FA, R (S)",
	 .check = check_tcp_flags},
	{.name = "--size",
	 .argument = "N",
	 .help = "length of the packet in bytes, IP header included",
	 .check = check_count},
	{.name = "--pcap",
	 .argument = "FILE",
	 .help = "trace the packets of a capture, one after the other, at the vport that --from or "
		 "--to names",
	 .check = check_file,
	 .completion = COMPLETE_FILE},
};

static const struct option_spec flow_kill_options[] = {
	{.name = "--vport",
	 .argument = "V",
	 .help = "only this vport",
	 .check = check_vport,
	 .completion = COMPLETE_VPORT},
	FLOW_FILTER_OPTIONS,
	{.name = "--host",
	 .argument = "HOST",
	 .help = "in a cluster: on that host",
	 .check = check_vport},
	{.name = "--everywhere", .help = "in a cluster: on all living hosts"},
	{.name = "--force",
	 .help = "end every flow of every vport, if no other option selects flows"},
};

static const struct option_spec flow_find_options[] = {
	FLOW_FILTER_OPTIONS,
	{.name = "--most",
	 .argument = "N",
	 .help = "at most N flows of each host (5000)",
	 .check = check_count},
};

static const struct option_spec rules_options[] = {
	NUMERIC_OPTION,
	{.name = "--hits",
	 .help = "with VPORT: add the hits on all hosts where the vport has been"},
	{.name = "--unused",
	 .argument = "TIME",
	 .help = "without VPORT: only rules that are at least this old, and that no packet has "
		 "hit since (30d)",
	 .check = check_duration},
};

static const struct option_spec status_options[] = {
	{.name = "--wait",
	 .argument = "SECONDS",
	 .help = "wait up to this long until dfwd is ready",
	 .check = check_seconds},
	{.name = "--drift",
	 .help = "in a cluster: compare the kernel of each host with the policy"},
};

#define OWN_ADDRESS(needed)                                                               \
	{.name = "--address",                                                             \
	 .argument = "ADDR[:PORT]",                                                       \
	 .help = "where this host listens for other hosts: PORT (7472) and the next one", \
	 .check = check_cluster_address,                                                  \
	 .required = needed}
#define REPLICAS                                                                    \
	{.name = "--replicas",                                                      \
	 .argument = "N",                                                           \
	 .help = "number of other hosts that keep copies of this host's flows (1)", \
	 .check = check_replicas}

#define OWN_STORE(words) \
	{.name = "--store", .argument = "STORE", .help = words, .check = check_store}

static const struct option_spec cluster_init_options[] = {
	{.name = "--name",
	 .argument = "NAME",
	 .help = "name of this host (the machine's)",
	 .check = check_host_name},
	OWN_ADDRESS(true),
	REPLICAS,
	OWN_STORE("where the policy is kept: local, or etcd=URL[,URL].. (local)"),
	STORE_OPTIONS,
};

static const struct option_spec cluster_invite_options[] = {
	{.name = "--request",
	 .argument = "FILE",
	 .help = "the output of `cluster request` on the new host; - is the standard input",
	 .check = check_file,
	 .completion = COMPLETE_FILE},
	{.name = "--operator", .help = "the new host may change the policy and other hosts"},
	{.name = "--out",
	 .argument = "FILE",
	 .help = "write the invitation to this file, mode 0600, instead of the standard output",
	 .check = check_file,
	 .completion = COMPLETE_FILE},
};

static const struct option_spec cluster_join_options[] = {
	OWN_ADDRESS(false), REPLICAS,
	OWN_STORE("where the policy is kept (default: as on the inviting host)"), STORE_OPTIONS};

static const struct option_spec cluster_revoke_options[] = {
	{.name = "--old", .help = "revoke only its former certificates; it stays a member"},
};

static const struct option_spec cluster_rotate_options[] = {
	{.name = "--ca", .help = "make a new key for the CA, and new certificates for all hosts"},
	{.name = "--retire", .help = "with --ca: trust only the CA's newest key"},
	{.name = "--force",
	 .help = "with --retire: go on even if hosts have no new certificate yet"},
};

static const struct option_spec cluster_store_options[] = {STORE_OPTIONS};

static const struct option_spec vport_list_options[] = {
	NUMERIC_OPTION,
	{.name = "--local", .help = "only the vports in this host's kernel"},
};

#define APPLY_WAIT                                                                              \
	{.name = "--wait",                                                                      \
	 .argument = "[SECONDS]",                                                               \
	 .help = "in a cluster: wait up to this long (30) until every living host enforces it", \
	 .check = check_seconds,                                                                \
	 .open = true}

#define TRIAL_OPTIONS                                                                  \
	{.name = "--confirm",                                                          \
	 .argument = "DURATION",                                                       \
	 .help = "roll back after this time (60s, 5m) unless `policy confirm` is run", \
	 .check = check_duration},                                                     \
		{.name = "--comment",                                                  \
		 .argument = "TEXT",                                                   \
		 .help = "the reason, shown by `policy history`"}

#define DRY_RUN                                                                         \
	{.name = "--dry-run",                                                           \
	 .help = "change nothing; say which packets and living flows would be decided " \
		 "differently"}

static const struct option_spec policy_rollback_options[] = {APPLY_WAIT, TRIAL_OPTIONS, DRY_RUN};

static const struct option_spec stage_promote_options[] = {APPLY_WAIT, TRIAL_OPTIONS};

static const struct option_spec policy_confirm_options[] = {APPLY_WAIT};

static const struct option_spec policy_new_options[] = {
	APPLY_WAIT,
	TRIAL_OPTIONS,
	{.name = "--force", .help = "apply the policy even if it has no rule and no default"},
	DRY_RUN,
};

static const struct option_spec policy_suggest_options[] = {
	{.name = "--from-flows",
	 .help = "use the living flows of all hosts; there is no other source yet"},
	{.name = "--for",
	 .argument = "DURATION",
	 .help = "also use flows of this host that end within this time from now (10m)",
	 .check = check_duration},
};

static const struct option_spec policy_check_options[] = {
	{.name = "--force", .help = "accept a policy without any rule or default"},
};

static const struct option_spec policy_show_options[] = {
	{.name = "--json-model", .help = "the JSON form of the policy, as -j"},
};

static const struct option_spec import_options[] = {
	{.name = "--vport",
	 .argument = "NAME",
	 .help = "the file is the firewall inside this VM; *: inside every VM (default: a firewall "
		 "between VMs)",
	 .check = check_file,
	 .completion = COMPLETE_VPORT},
	{.name = "--interface",
	 .argument = "IF[=ADDRESS,..]",
	 .help = "declare an interface of the file as the VM's own, or as leading to these "
		 "addresses",
	 .check = check_file,
	 .repeats = true},
	{.name = "--output",
	 .argument = "FILE",
	 .letter = 'o',
	 .help = "write the policy into a file (standard output)",
	 .check = check_file,
	 .completion = COMPLETE_FILE},
};

static const struct option_spec watch_options[] = {
	NUMERIC_OPTION,
	{.name = "--flows", .help = "flows that begin, are confirmed, live on or end"},
	{.name = "--verdicts", .help = "verdicts of rules with `log`"},
	{.name = "--drops", .help = "blocked packets"},
	{.name = "--count", .argument = "N", .help = "end after N events", .check = check_count},
	{.name = "--seconds",
	 .argument = "N",
	 .help = "end after N seconds",
	 .check = check_seconds},
};

static const struct option_spec migrate_prepare_options[] = {
	{.name = "--to",
	 .argument = "HOST",
	 .help = "the destination host",
	 .check = check_vport,
	 .required = true},
	{.name = "--strict", .help = "refuse the move if a flow would be lost"},
	{.name = "--wait",
	 .argument = "SECONDS",
	 .help = "wait up to this long (60) until the VM could be paused; 0: only begin",
	 .check = check_seconds},
};

static const struct option_spec shutdown_options[] = {
	{.name = "--detach",
	 .help = "remove everything from the kernel: nothing is filtered any more"},
};

#define VPORT_ARGUMENT(described) \
	{.name = "NAME", .help = described, .check = check_vport, .completion = COMPLETE_VPORT}
#define UPLINK_ARGUMENT(described) \
	{.name = "IF", .help = described, .check = check_device, .completion = COMPLETE_DEVICE}
#define BRIDGE_ARGUMENT                                              \
	{.name = "BR",                                               \
	 .help = "the bridge, or a prefix and an asterisk: 'vmbr*'", \
	 .check = check_device,                                      \
	 .completion = COMPLETE_DEVICE}
#define ROUTED_ARGUMENT                                             \
	{.name = "IF",                                              \
	 .help = "the device, or a prefix and an asterisk: 'tap*'", \
	 .check = check_device,                                     \
	 .completion = COMPLETE_DEVICE}
#define GROUP_ARGUMENT                            \
	{.name = "GROUP",                         \
	 .help = "name of a group of the policy", \
	 .check = check_group,                    \
	 .completion = COMPLETE_GROUP}
#define MEMBER_ARGUMENTS(described) \
	{.name = "ADDRESS",         \
	 .help = described,         \
	 .check = check_prefix,     \
	 .optional = true,          \
	 .repeats = true}
#define POLICY_FILE                                   \
	{.name = "FILE",                              \
	 .help = "a policy; - is the standard input", \
	 .check = check_file,                         \
	 .completion = COMPLETE_FILE}

#define POLICY_SIDE(letter)                                           \
	{.name = (letter),                                            \
	 .help = "a file, the number of a generation, or \"active\"", \
	 .check = check_policy,                                       \
	 .completion = COMPLETE_FILE}

static const struct field_spec status_fields[] = {
	{"instance", "name of the instance"},
	{"version", "version of dfwd"},
	{"pid", "its process id"},
	{"ready", "true: dfwd has started, and its policy is in force"},
	{"uptime_ms", "time since dfwd started"},
	{"generation", "the policy generation in force, 0: none"},
	{"trial_s",
	 "seconds until that policy is rolled back, unless it is confirmed; 0: it stays"},
	{"revision", "number of changes that came into force on this host: policies and vports"},
	{"active_since_ms", "time since the last of these changes"},
	{"vports", "number of vports"},
	{"attached", "number of vports whose device exists and is filtered"},
	{"open", "array of the vports that are open, see OPEN VPORTS"},
	{"open[].vport", "name of the vport"},
	{"open[].dev", "its device"},
	{"open[].reason", "the reason, as a word"},
	{"open[].why", "the reason, in words"},
	{"shut", "array of the vports whose devices drop everything, since dfw cannot filter them"},
	{"shut[].vport", "name of the vport"},
	{"shut[].dev", "its device"},
	{"flows", "number of confirmed flows, of all vports"},
	{"events_lost", "number of events that did not fit into the ring buffer"},
	{"log_suppressed", "number of log lines that the rate limit left out"},
	{"changes_in_place", "number of changes of groups and vports, since dfwd's start, that "
			     "changed the tables in force"},
	{"changes_staged", "number of such changes that needed new tables"},
	{"changes_no_room", "number of staged changes that did not fit into the tables in force"},
	{"dfwsyncd", "true: dfwsyncd is running and connected"},
	{"held", "array of the vports that deny everything until a move has ended"},
	{"held[].vport", "name of the vport"},
	{"held[].ms", "how long it has been held; null: it was held before dfwd started"},
	{"held[].why", "the reason, in words"},
	{"guards", "array of the guards, see GUARDS"},
	{"guards[].name", "its bridge or device, or a pattern"},
	{"guards[].kind", "\"bridge\", \"openvswitch\" or \"routed\""},
	{"guards[].exists", "true: a device has such a name"},
	{"guards[].trust", "array of the names and patterns that it trusts"},
	{"guards[].fault", "why it has no effect, or shuts the host's own device; null: it works"},
	{"guard_drops", "an object with the packets that guards have dropped, by their kind"},
	{"unguarded", "array of the guests' devices that have no vport and are not trusted"},
	{"unguarded[].device", "name of the device"},
	{"unguarded[].on", "only without a Linux bridge: openvswitch, socket (another switch in "
			   "user space), macvtap or routed"},
	{"unguarded[].bridge", "name of its Linux bridge; empty: it has none"},
	{"unguarded[].shut", "true: a guard drops all frames from and to the device"},
};

static const struct field_spec vport_on_fields[] = {
	{"dev", "the device"},
	{"vport", "the vport that is enforced on it; null: none is"},
	{"open", "the reason why the device's vport is open, see OPEN VPORTS; or null"},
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
	{"graves_lost", "number of ended flows that the kernel had no room to remember; if one was "
			"killed, `adopts` ends; null: the vport is not in the kernel"},
};

static const struct field_spec cluster_status_fields[] = {
	{"instance", "name of the instance"},
	{"host", "name of this host"},
	{"writer", "the host that writes the policy, with etcd the one that wrote it last; null: "
		   "none has yet"},
	{"store", "where the policy is kept: \"local\" or \"etcd\""},
	{"etcd", "null with the local store; else an object: endpoint, reachable, watching, "
		 "since_ms (time since reachable last changed), revision (of the manifest), error "
		 "(the last one), and counters since dfwsyncd started; see dfw-etcd(7)"},
	{"term", "number of writers so far"},
	{"generation", "the policy generation in force in the cluster, 0: none"},
	{"staged", "the generation that is on its way to all hosts, 0: none"},
	{"skew_ms", "time from the first to the last host that brought the generation into force; "
		    "null: the time is known for fewer than two hosts"},
	{"skew_error_ms", "the uncertainty of skew_ms"},
	{"conflicts", "vports that claim a name or an address of another one"},
	{"hosts", "array, this host first"},
	{"hosts[].host", "its name, or its id if the name is not known yet"},
	{"hosts[].id", "its number in certificates"},
	{"hosts[].address", "the address where it listens"},
	{"hosts[].state", "alive, suspect, dead, left, leaving"},
	{"hosts[].self", "true: this host"},
	{"hosts[].writer", "true: it writes the policy"},
	{"hosts[].staged", "the generation that is ready on it"},
	{"hosts[].active", "the generation in force on it"},
	{"hosts[].behind", "number of generations that the host is behind the cluster (LAG)"},
	{"hosts[].heard_ms", "time since its last message; null: there was none"},
	{"hosts[].certificate", "name, serial, operator, issuer; null: no session yet"},
	{"hosts[].version", "version of its dfwsyncd; this field and the next three are "
			    "missing if the host does not answer"},
	{"hosts[].starts", "number of starts of its dfwsyncd"},
	{"hosts[].uptime_ms", "time since dfwsyncd started"},
	{"hosts[].dfwd", "true: its dfwd is running"},
	{"hosts[].error", "why the host does not follow or answer; null: there is no problem"},
};

static const struct field_spec cluster_init_fields[] = {
	{"host", "name of this host"},
	{"id", "its number in certificates"},
	{"cluster", "the cluster's id"},
};

static const struct field_spec cluster_join_fields[] = {
	{"host", "name of this host"},
	{"id", "its number in certificates"},
};

static const struct field_spec charter_fields[] = {
	{"charter", "version of the new charter; rotate without --ca returns this host's name in "
		    "the field host instead"},
};

static const struct field_spec store_fields[] = {
	{"store", "\"local\", or an object with the array etcd of URLs"},
};

static const struct field_spec migrate_fields[] = {
	{"vport", "its name"},
	{"role", "role of the host for the vport: active, handover, released, replica, prepared, "
		 "staged, pulling, none"},
	{"phase",
	 "where the move stands: none; on the source preparing, precopy, pausing, offered, "
	 "handed-over, rolling-back; on the destination arriving, staged, pulling"},
	{"peer", "the other host of the move; \"\": none"},
	{"safe", "true: the VM could be paused now"},
	{"flows", "number of the vport's flows on that host"},
	{"behind", "number of changes that the other host does not have yet"},
	{"behind_ms", "age of the oldest of them"},
	{"took_us", "time that dfwsyncd needed"},
};

static const struct field_spec sync_status_fields[] = {
	{"vports", "array, the vports of this host"},
	{"vports[].vport", "its name"},
	{"vports[].role", "as in `migrate status`; so are phase, flows, peer, safe, behind"},
	{"vports[].epoch", "counts the vport's owners, so it grows with each move"},
	{"vports[].share", "its share group; \"\": none"},
	{"vports[].strict", "true: the move is refused if a flow would be lost"},
	{"vports[].held", "true: it denies everything"},
	{"vports[].peers", "array, the hosts that get its flows"},
	{"vports[].peers[].host", "its name"},
	{"vports[].peers[].changes", "changes that it does not have yet (BEHIND)"},
	{"vports[].peers[].ms", "age of the oldest of them"},
	{"vports[].peers[].safe", "true: a move to it could be paused now"},
	{"vports[].peers[].room", "false: it has no room for more flows"},
	{"vports[].peers[].shares", "true: a member of the vport's share group is there"},
	{"vports[].result", "how its last move ended, or why it waits, in words"},
	{"counters", "object: counters of drops, refusals and restarts, by name"},
};

static const struct field_spec sync_counters_fields[] = {
	{"network", "object: counters of sessions and messages between hosts"},
	{"core", "object: counters of members, vports, flows and policy, as in `sync status`"},
};

static const struct field_spec takeover_fields[] = {
	{"writer", "name of this host"},
	{"term", "the new term"},
	{"generation", "the generation in force"},
};

static const struct option_spec vport_apply_options[] = {
	{.name = "--prune", .help = "delete vports that are not in the file"},
	{.name = "--dry-run", .help = "only show the changes"},
	{.name = "--force", .help = "also accept devices that carry the host's own traffic"},
};

static const struct field_spec vport_apply_fields[] = {
	{"added", "names of the new vports"},
	{"changed", "names of the changed vports"},
	{"removed", "names of the vports that --prune deleted"},
	{"opened", "their devices, if they are no longer filtered"},
	{"unchanged", "number of vports that matched already"},
};

static const struct option_spec vport_adopt_options[] = {
	{.name = "--yes", .letter = 'y', .help = "add the vports without asking"},
	{.name = "--force", .help = "add them even without a policy, which cuts the machines off"},
};

static const struct field_spec vport_adopt_fields[] = {
	{"proposed", "array of the vports, each with name, macs, ips, tags and dev as given"},
	{"added", "names of the vports that were added; empty without --yes"},
};

static const struct field_spec vport_del_fields[] = {
	{"deleted", "name of the vport"},
	{"device", "its network device; null: it was not there"},
	{"open", "true: nothing filters the device any more; false: its bridge is guarded"},
};

static const struct field_spec uplink_change_fields[] = {
	{"name", "its network device"},
	{"mode", "the requested mode: auto, native or generic"},
	{"fast_path", "true: packets may bypass the bridge"},
	{"obstacle", "the name of the reason why they may not, see UPLINKS"},
	{"why", "that reason in words"},
	{"configured", "true: dfwd's configuration made it"},
	{"ifindex", "index of the device; 0: it is not there"},
};

static const struct field_spec uplink_fields[] = {
	{"name", "its network device"},
	{"attached", "true: the device is there"},
	{"hook",
	 "native (XDP at the driver, and tc), generic (XDP on skbs, and tc), tc (alone), or "
	 "none: no device"},
	{"cause", "why auto does not use XDP, see UPLINKS; with hook tc only"},
	{"shared", "true: other XDP programs can share the device"},
	{"fast_path", "true: packets may bypass the bridge"},
	{"obstacle", "the name of the reason why they may not, see UPLINKS"},
	{"why", "that reason in words"},
	{"table", "the table of nftables that is the obstacle"},
	{"excluded", "obstacle and why, by the name of each vport on its bridge that has one"},
	{"direct", "frames that came in here and went straight to a vport's device"},
	{"dropped", "frames that XDP dropped for their vport"},
	{"normal", "frames that came in here and took the bridge"},
};

static const struct field_spec uplink_stats_fields[] = {
	{"uplink", "name of the uplink where the frames came in; none: they came from vports"},
	{"hook", "the hook that counted: xdp or tc. Frames that XDP passes on also reach tc"},
	{"ways", "array of the ways that frames took"},
	{"ways[].way", "name of the way, see UPLINKS"},
	{"ways[].kind",
	 "taken: the frame bypassed the bridge; normal: the frame took the bridge, and the way's "
	 "name says why; learnt: the result of learning its path where it left the bridge"},
	{"ways[].frames", "number of frames; merged frames count once"},
};

static const struct field_spec uplink_del_fields[] = {
	{"deleted", "name of the uplink"},
};

static const struct field_spec group_fields[] = {
	{"name", "name of the group"},
	{"policy", "members that the policy names"},
	{"added", "members that `group add` has added"},
};

static const struct field_spec member_fields[] = {
	{"member", "an address, a prefix, or another member in the policy's language"},
	{"added", "true: `group add` added it; false: the policy names it"},
	{"left_s", "seconds until it expires; null: it stays"},
};

static const struct field_spec group_add_fields[] = {
	{"group", "name of the group"},
	{"added", "members that were not there before"},
	{"members", "current number of members added at run time"},
};

static const struct field_spec group_del_fields[] = {
	{"group", "name of the group"},
	{"removed", "members that are gone"},
	{"members", "current number of members added at run time"},
};

static const struct field_spec check_fields[] = {
	{"valid", "true or false"},
	{"errors", "array, empty when valid"},
	{"errors[].file", "name of the file"},
	{"errors[].line", "from 1; 0: no place"},
	{"errors[].column", "from 1, in bytes"},
	{"errors[].text", "the error, and how to correct it"},
	{"unreported", "number of further errors"},
};

static const struct field_spec apply_fields[] = {
	{"generation", "the new generation"},
	{"changed",
	 "false: this policy is in force already, as that generation; the rest is missing"},
	{"vports", "number of vports that follow it"},
	{"rules", "number of rules, of all rule sets"},
	{"took_us.all", "time that dfwd needed, in microseconds; its parts, in order:"},
	{"took_us.parse", "reading the texts"},
	{"took_us.compile", "compiling tables and rule sets"},
	{"took_us.make", "creating their maps"},
	{"took_us.put", "installing the maps, with a wait for packets in flight"},
	{"took_us.settle", "after the switch: another wait, counters, pins"},
	{"realised", "true: the policy is in force on this host, or with --wait on every living "
		     "host; only in a cluster"},
	{"hosts", "in a cluster: array of the hosts that were checked"},
	{"hosts[].host", "its name"},
	{"hosts[].active", "the generation it has in force"},
	{"hosts[].realised", "true: it has the new generation, or a later one"},
	{"hosts[].error", "why the host lacks the generation, if that is known"},
};

static const struct field_spec diff_fields[] = {
	{"changes", "array of sets of packets whose verdict changes; the sets do not overlap"},
	{"changes[].vports", "names of the vports"},
	{"changes[].direction", "\"in\": to the VM, \"out\": from it"},
	{"changes[].remote",
	 "addresses of the other end; if several prefixes contain an address, the longest decides"},
	{"changes[].local", "addresses of the vport's end, likewise"},
	{"changes[].own", "true: only the vport's own addresses, false: only other addresses"},
	{"changes[].service", "destination ports, ICMP types or protocols"},
	{"changes[].source_ports", "source ports"},
	{"changes[].before.rule", "name of the rule that decides them in A"},
	{"changes[].before.action", "action of that rule"},
	{"changes[].after", "rule and action in B"},
	{"complete", "false: the list is incomplete"},
	{"flows", "living flows that would end: objects of `flow list`, in a cluster with host; "
		  "missing unless A is in force"},
	{"flows[].after.rule", "name of the rule that would decide it"},
	{"flows[].after.action", "action of that rule"},
	{"flows[].after.killed", "true: it ends at any change, since its rule says on-change kill"},
	{"flows_complete", "false: a vport has more flows than its host reports"},
};

static const struct field_spec import_fields[] = {
	{"policy", "the policy as text"},
	{"remarks", "array of the rules that could not be translated exactly"},
	{"remarks[].place", "the file and line, or the chain and the rule's handle"},
	{"remarks[].text", "how the rule was treated"},
};

static const struct field_spec lint_fields[] = {
	{"findings", "array, in the order of the policy, groups first"},
	{"findings[].kind", "never, shadowed, redundant, conflict, wide or empty"},
	{"findings[].name", "\"tier/name\" of the rule, or the name of the group"},
	{"findings[].file", "the file that defines it"},
	{"findings[].line", "line in the file, from 1"},
	{"findings[].column", "byte in the line, from 1"},
	{"findings[].text", "the problem"},
	{"unsure", "number of rules that were not checked, because too many others overlap them"},
};

static const struct field_spec report_fields[] = {
	{"staged_at", "time when it was staged"},
	{"decided", "packets without a flow that were decided by both policies"},
	{"missed", "packets that were not counted, because more than 4096 pairs of rules disagree"},
	{"differences", "array, those with most packets first"},
	{"differences[].vport", "name of the vport"},
	{"differences[].direction", "\"in\": to the VM, \"out\": from it"},
	{"differences[].before", "object: rule, and allowed: whether it passes now"},
	{"differences[].after", "likewise, for the staged policy"},
	{"differences[].packets", "number of packets"},
	{"differences[].samples", "the last three reported packets, as in `watch`"},
	{"differences[].flows", "living flows that would end"},
	{"ends", "number of all living flows that would end"},
	{"flows", "up to 50 of them for each host, as in `policy diff`"},
};

static const struct field_spec history_fields[] = {
	{"generation", "its number"},
	{"applied_at", "time when it came into force"},
	{"cause", "its origin: apply, rollback, ..."},
	{"who", "the user that applied it, as USER@HOST; null: not known"},
	{"comment", "the comment given with it; null: none"},
	{"main", "name of the main file"},
	{"active", "true: this one is in force"},
	{"trial_s",
	 "seconds after which it is rolled back unless it is confirmed; null: it is not on trial"},
	{"went_back", "time when it was rolled back for lack of confirmation; null: it was not"},
};

static const struct field_spec rollback_fields[] = {
	{"generation", "the new generation"},
	{"from", "the generation whose policy it has"},
};

static const struct field_spec service_fields[] = {
	{"name", "name of the service"},
	{"means", "its protocols and ports, in the policy's language"},
};

static const struct field_spec rules_fields[] = {
	{"direction", "\"in\": to the VM, \"out\": from it"},
	{"slot", "place in the order of rules of that direction, from 0; the default is the last"},
	{"id", "stable id: it stays when rules around it come and go"},
	{"name", "\"tier/name\", or \"default in\", \"default out\""},
	{"action", "allow, drop, reject or pass"},
	{"text", "the rule in the language; null when dfwd's copy of the policy is not there"},
	{"packets", "packets that it decided, including all packets of its flows"},
	{"bytes", "their IP bytes"},
	{"flows", "flows it allowed"},
	{"last_hit_ms", "time since the last of these packets; null: never"},
	{"on_change", "revalidate, keep or kill"},
	{"log", "true: verdicts are logged"},
	{"stateless", "true: it makes no flows"},
	{"default", "true: it applies when no rule matches"},
	{"max_flows", "limit on its live flows, 0: none"},
	{"new_per_second", "limit on its new flows, 0: none"},
	{"vports", "with --hits: how many vports have it"},
	{"since_ms", "upper bound of the rule's age; without VPORT only"},
};

static const struct field_spec drop_fields[] = {
	{"time", "time, RFC 3339, UTC"},
	{"host", "the host, in a cluster"},
	{"vport", "name of the vport"},
	{"direction", "\"in\": to the VM, \"out\": from it"},
	{"mac", "source MAC of the packet"},
	{"ethertype", "its EtherType; the fields from proto to dport exist only for IPv4 and IPv6"},
	{"proto", "tcp, udp, icmp, icmp6, sctp, ... or the number of the protocol"},
	{"src", "source address"},
	{"sport", "source port; ICMP has icmp_type and icmp_id instead"},
	{"dst", "destination address"},
	{"dport", "destination port"},
	{"reason", "the reason, see REASONS"},
	{"rule", "\"tier/name\" of the rule that decided; \"\": no rule was consulted"},
	{"suppressed", "number of earlier drops that came too fast to be recorded"},
	{"harmless", "true: it is part of IPv6's start-up, and listed only by --all or --reason"},
	{"frame_bytes", "length of the frame"},
	{"frame", "its first bytes, in hexadecimal"},
};

static const struct field_spec trace_fields[] = {
	{"vport", "name of the vport"},
	{"host", "its host, in a cluster"},
	{"generation", "the policy generation in force there"},
	{"frames[].direction", "\"out\": from the VM, \"in\": to it"},
	{"frames[].packet", "its number in the file of --pcap, from 1"},
	{"frames[].verdict", "\"pass\", \"drop\" or \"reject\""},
	{"frames[].reason", "the reason, see REASONS"},
	{"frames[].rule", "\"tier/name\" of the rule that decides it, or its flow; null: none"},
	{"frames[].tier", "the rule's tier; null: a default"},
	{"frames[].file", "the file of the policy that has the rule"},
	{"frames[].line", "its line there"},
	{"frames[].text", "the rule in the language"},
	{"frames[].proto", "its protocol"},
	{"frames[].source", "the sender: address, port, vport (null: none), groups"},
	{"frames[].destination", "the receiver, likewise"},
	{"frames[].flow_before", "the packet's flow as it is: state, initiator, half_open, age_ms, "
				 "packets; null: it has none"},
	{"frames[].flow_after", "the flow as it would be after the packet"},
	{"frames[].steps", "array of the steps of the decision: step, said"},
};

static const struct field_spec flow_fields[] = {
	{"vport", "name of the vport"},
	{"proto", "tcp, udp, icmp, icmp6, sctp, ... or the number of the protocol"},
	{"initiator", "\"out\": the VM began the flow, \"in\": the other end began it"},
	{"src", "address of the end that began the flow"},
	{"sport", "port of that end; 0 for ICMP and protocols without ports"},
	{"dst", "address of the other end"},
	{"dport", "port of the other end; 0 for ICMP and protocols without ports"},
	{"state", "state of the connection, e.g. tcp-established, udp-new"},
	{"rule", "\"tier/name\" of the rule that allowed it; \"#\" and its id in hex if no stored "
		 "policy has the rule any more"},
	{"generation", "the policy generation that decided it"},
	{"packets.orig", "packets of the end that began the flow"},
	{"packets.reply", "packets of the other end"},
	{"bytes.orig", "IP bytes of the end that began the flow"},
	{"bytes.reply", "IP bytes of the other end"},
	{"age_ms", "time since its first packet"},
	{"idle_ms", "time since its last packet"},
	{"expires_ms", "time until it ends without further packets"},
	{"rate_bps",
	 "average bits a second, both directions together; only with --state, --rule, --older, "
	 "--younger, --min-rate, --host or --sort, or for another host's flow"},
	{"host", "its host, with --host"},
	{"icmp_id", "identifier of an ICMP query; only for ICMP and ICMPv6"},
	{"icmp_type", "type of the request; only for ICMP and ICMPv6"},
	{"vlan", "VLAN id; only for tagged frames"},
	{"helper", "the flow's helper, for a protocol that sends its data on another port: "
		   "\"tftp\", \"ftp\", \"ftp-active\", \"sip\", \"sip-stream\" or \"sip-answer\"; "
		   "missing for other flows"},
	{"asked_proto", "for a flow with a helper: the protocol of the request"},
	{"asked_port",
	 "the port of the request: the flow's own, or that of the flow that announced it"},
};

static const struct field_spec find_fields[] = {
	{"proto", "protocol, as in `flow list`"},
	{"src", "address of the end that began the flow"},
	{"sport", "its port"},
	{"dst", "address of the other end"},
	{"dport", "its port"},
	{"source",
	 "the flow at the vport that began it: an object of `flow list` with host; or null"},
	{"destination", "the flow at the vport of the other end, likewise; or null"},
};

static const struct field_spec kill_fields[] = {
	{"killed", "number of flows"},
	{"busy", "number of flows that could not be killed because other CPUs kept them locked; "
		 "these flows continue, and the exit status is 1"},
};

static const struct field_spec stats_fields[] = {
	{"vport", "name of the vport"},
	{"in", "packets to the VM"},
	{"in.passed.packets", "passed"},
	{"in.passed.bytes", "their IP bytes"},
	{"in.dropped.packets", "dropped, for all reasons"},
	{"in.dropped.bytes", "their IP bytes"},
	{"in.reasons", "array of the reasons that occurred"},
	{"in.reasons[].reason", "name of the reason, see REASONS"},
	{"in.reasons[].packets", "packets dropped for this reason"},
	{"in.reasons[].bytes", "their IP bytes"},
	{"out", "packets from the VM, with the same members"},
};

static const struct field_spec shutdown_fields[] = {
	{"detached", "true: nothing is enforced any more"},
};

#define OPTIONS(list) .options = (list), .nr_options = ARRAY_SIZE(list)
#define FIELDS(list)  .fields = (list), .nr_fields = ARRAY_SIZE(list)

const struct command commands[] = {
	{.name = "status",
	 OPTIONS(status_options),
	 .help = "whether dfwd is running, and which policy is in force",
	 .details = "The exit status is 1 if a vport of this host is open, and 3 if dfwd is not "
		    "running. Open vports are named in both cases. Guests' devices without a vport "
		    "are named, but do not change the exit status.\n"
		    "With --wait the command waits until dfwd is ready, and its exit status tells "
		    "only that: 0, or when the time is over 3 (not running) or 1 (not ready).",
	 .json = "An object with the fields below. With --drift, an array with one object per "
		 "host: host, generation, object (the policy's hash), vports, hash (of the rules "
		 "and tables in the kernel), wanted (the hash that the policy requires) and "
		 "drifted (an array of objects with the keys \"vport\" and \"what\").",
	 FIELDS(status_fields),
	 .run = run_status},
	{.name = "vport add",
	 .argument = {.name = "NAME", .help = "name of the new vport", .check = check_vport},
	 OPTIONS(vport_add_options),
	 .help = "add the vport of a VM",
	 .details = "Without --dev the vport finds the tap that libvirt makes for the VM. The tap "
		    "has the MAC of the VM, but with fe as its first byte. So its name, such as "
		    "vnet3, may change at each start of the VM. Other devices need --dev.\n"
		    "The device need not exist yet. dfwd filters it as soon as it "
		    "appears. Without a policy everything is dropped; at a terminal, dfwctl asks "
		    "before it cuts off a VM that runs. A vport with an IPv6 address also owns the "
		    "link-local address derived from its MAC, unless --ip names one.\n"
		    "In a cluster, names are unique on all hosts. --moved is for a VM that moved "
		    "here without `migrate`. The vport then denies everything until its flows have "
		    "arrived. They come from the host that had the vport, once the device is gone "
		    "there, or from a copy if that host is gone.\n"
		    "Vports on different hosts with the same --share stand for the same addresses, "
		    "such as two routers or next hops of equal cost. Give these addresses to each "
		    "by --ip. Up to eight vports report every flow to each other at once. So a "
		    "connection may leave through one host and return through another, and it "
		    "survives when a host dies. `flow kill` on one ends the flow on all. Each "
		    "vport follows its own policy. TCP sequence numbers may be 16 MiB ahead of "
		    "those that a host has seen.",
	 .json = "The object of `vport show`, with changed: false if the same vport existed "
		 "already.",
	 .run = run_vport_add},
	{.name = "vport set",
	 .argument = VPORT_ARGUMENT("name of the vport"),
	 OPTIONS(vport_set_options),
	 .help = "change a vport",
	 .details = "Only the given options change. --mac, --ip, --shared-ip, --vlan and --tag K=V "
		    "replace all values of their kind. With a + before the value they add one, and "
		    "with a - they remove one: --ip +10.0.0.7, --tag +K=V, --tag -K. The others "
		    "stay.",
	 .json = "The object of `vport show`, with changed: false if nothing had to change.",
	 .run = run_vport_set},
	{.name = "vport apply",
	 .argument = {.name = "FILE",
		      .help = "the file; - is the standard input",
		      .check = check_file,
		      .completion = COMPLETE_FILE},
	 OPTIONS(vport_apply_options),
	 .help = "make the vports of this host match a file",
	 .details = "Each line describes one vport, written as for `vport add`: \"web1 --dev tap1 "
		    "--mac 52:54:00:12:34:56 --ip 10.0.0.11 --tag app=web\". Omitted options get "
		    "their defaults. A # begins a comment. The array that `vport list -j` prints "
		    "is accepted, too. The whole file is checked before anything changes. Vports "
		    "that [vports] sections make are left alone.",
	 .json = "An object:",
	 FIELDS(vport_apply_fields),
	 .if_open = IF_OPEN_FAILS,
	 .run = run_vport_apply},
	{.name = "vport adopt",
	 OPTIONS(vport_adopt_options),
	 .help = "add vports for running VMs and containers that have none",
	 .details = "Asks libvirt, Proxmox VE, LXC and Incus, if they are installed. Names, tags "
		    "and addresses come from the machine's configuration. A missing address is "
		    "taken from this host's neighbour table. On a terminal the command shows the "
		    "vports and asks. Elsewhere, without --yes, it only prints them, as a file for "
		    "`vport apply`. Connections of the machines go on, see `vport add --adopt`.",
	 .json = "An object:",
	 FIELDS(vport_adopt_fields),
	 .if_open = IF_OPEN_FAILS,
	 .run = run_vport_adopt},
	{.name = "vport del",
	 .argument = VPORT_ARGUMENT("name of the vport"),
	 .help = "remove a vport and its flows",
	 .details = "Its device is not filtered any more. A vport that a [vports] section of the "
		    "configuration made stays while its device exists, see dfwd(8).",
	 .json = "An object:",
	 FIELDS(vport_del_fields),
	 .run = run_vport_del},
	{.name = "vport list",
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
	 .run = run_vport_list},
	{.name = "vport show",
	 .argument = VPORT_ARGUMENT("name of the vport"),
	 .help = "one vport",
	 .json = "An object:",
	 FIELDS(vport_show_fields),
	 .run = run_vport_show},
	{.name = "vport on",
	 .argument = {.name = "IF",
		      .help = "a device of this host",
		      .check = check_device,
		      .completion = COMPLETE_DEVICE,
		      .repeats = true},
	 OPTIONS(vport_on_options),
	 .help = "which vport is enforced on a device",
	 .details = "The kernel is asked, so this works without dfwd. Exits with 1 when a device "
		    "has no vport, or its vport is open or shut. A program that starts VMs can use "
		    "--wait before it lets a VM run, as the hooks in share/dfw do.",
	 .json = "An array of objects, in the order of the arguments:",
	 FIELDS(vport_on_fields),
	 .run = run_vport_on},
	{.name = "uplink add",
	 .argument = UPLINK_ARGUMENT("the device that leads to the wire"),
	 OPTIONS(uplink_options),
	 .help = "filter frames at the wire, and let packets bypass the bridge",
	 .details = "The device need not exist yet. An uplink enforces only the policy of the "
		    "vports, and never changes a verdict. It has no fast path where other software "
		    "would miss packets, and the command says so: see UPLINKS.",
	 .json = "An object:",
	 FIELDS(uplink_change_fields),
	 .run = run_uplink_add},
	{.name = "uplink set",
	 .argument = UPLINK_ARGUMENT("the uplink"),
	 OPTIONS(uplink_options),
	 .help = "change an uplink",
	 .details = "Options that are not given keep their values. If dfwd's configuration defines "
		    "the uplink, change it there.",
	 .json = "The object of `uplink add`.",
	 .run = run_uplink_set},
	{.name = "uplink del",
	 .argument = UPLINK_ARGUMENT("the uplink"),
	 .help = "let all packets take the bridge again",
	 .json = "An object:",
	 FIELDS(uplink_del_fields),
	 .run = run_uplink_del},
	{.name = "uplink list",
	 .help = "uplinks, and how much traffic bypasses the bridge, or why none does",
	 .json = "An array of objects:",
	 FIELDS(uplink_fields),
	 .run = run_uplink_list},
	{.name = "uplink stats",
	 .argument = {.name = "IF",
		      .help = "the uplink (all uplinks, and the frames from vports)",
		      .check = check_device,
		      .completion = COMPLETE_DEVICE,
		      .optional = true},
	 .help = "frames by the path that they took, and why",
	 .json = "An array of objects:",
	 FIELDS(uplink_stats_fields),
	 .run = run_uplink_stats},
	{.name = "bridge guard",
	 .argument = BRIDGE_ARGUMENT,
	 OPTIONS(bridge_options),
	 .help = "block bridge ports that are neither enforced nor trusted",
	 .details =
		 "The bridge forwards no frame from or to a bridge port until a vport filters it. "
		 "BR is a Linux bridge, or a bridge of Open vSwitch's kernel datapath. It need not "
		 "exist yet. Uplinks, the host itself and the devices of --trust are trusted. "
		 "Running the command again replaces the list of --trust.\n"
		 "The command refuses a guard that would have no effect, or that would shut a "
		 "network card, bond, VLAN device or tunnel of the host. dfwctl(8), GUARDS, says "
		 "how far each guard works without dfwd.",
	 .json = "An object, as in `guards` of `status`.",
	 .run = run_bridge_guard},
	{.name = "bridge open",
	 .argument = BRIDGE_ARGUMENT,
	 .help = "stop guarding a bridge",
	 .run = run_bridge_open},
	{.name = "routed guard",
	 .argument = ROUTED_ARGUMENT,
	 OPTIONS(bridge_options),
	 .help = "block routed devices that are neither enforced nor trusted",
	 .details = "The equal of `bridge guard` for guests' devices that are on no switch. The "
		    "host neither takes nor sends IP or ARP packets by a device of that name until "
		    "a vport filters it. See dfwctl(8), GUARDS.",
	 .json = "An object, as in `guards` of `status`.",
	 .run = run_routed_guard},
	{.name = "routed open",
	 .argument = ROUTED_ARGUMENT,
	 .help = "stop guarding routed devices",
	 .run = run_routed_open},
	{.name = "group list",
	 .help = "the groups of the policy in force",
	 .details = "POLICY counts the members that the policy names, ADDED the addresses and "
		    "prefixes that `group add` has added.",
	 .json = "An array of objects, in the order of the policy:",
	 FIELDS(group_fields),
	 .run = run_group_list},
	{.name = "group show",
	 .argument = GROUP_ARGUMENT,
	 .help = "the members of a group",
	 .json = "An array of objects:",
	 FIELDS(member_fields),
	 .run = run_group_show},
	{.name = "group add",
	 .argument = GROUP_ARGUMENT,
	 .more = MEMBER_ARGUMENTS("an address or a prefix"),
	 OPTIONS(group_add_options),
	 .help = "add addresses to a group",
	 .details = "The change is in force when the command returns. Existing flows are decided "
		    "again on their next packet. No packet sees half a change of an address. The "
		    "addresses stay in the group when a new policy has a group of that name, and "
		    "when dfwd starts again.",
	 .json = "An object:",
	 FIELDS(group_add_fields),
	 .if_open = IF_OPEN_WARNS,
	 .run = run_group_add},
	{.name = "group del",
	 .argument = GROUP_ARGUMENT,
	 .more = MEMBER_ARGUMENTS("an address or a prefix, as `group show` has it"),
	 OPTIONS(group_options),
	 .help = "remove addresses from a group",
	 .details = "Only addresses of `group add` can be removed. To remove a member that the "
		    "policy names, change the policy.",
	 .json = "An object:",
	 FIELDS(group_del_fields),
	 .if_open = IF_OPEN_WARNS,
	 .run = run_group_del},
	{.name = "block",
	 .argument = MEMBER_ARGUMENTS("an address or a prefix"),
	 OPTIONS(group_add_options),
	 .help = "drop all packets from or to an address",
	 .details = "A block comes before all rules, and stays when the policy changes. Living "
		    "connections end, too. Addresses in `management` of dfwd's configuration still "
		    "reach vports. `group show dfw-blocked` lists the blocked addresses. For "
		    "fail2ban there is an action in /usr/share/dfw/fail2ban.\n"
		    "In a cluster each host has its own list: a host that was broken into must not "
		    "block addresses for the others. --everywhere blocks on all hosts that live "
		    "now, and only operators' hosts may ask for it. To block an address on all "
		    "hosts for good, name it in the policy.\n"
		    "Each run takes some milliseconds. To block hundreds of addresses a second, "
		    "write them to one `block --follow`.",
	 .json = "An object:",
	 FIELDS(group_add_fields),
	 .if_open = IF_OPEN_WARNS,
	 .run = run_block},
	{.name = "unblock",
	 .argument = MEMBER_ARGUMENTS("an address or a prefix, as it was blocked"),
	 OPTIONS(group_options),
	 .help = "undo `block`",
	 .details = "It is not an error if the address is not blocked.",
	 .json = "An object:",
	 FIELDS(group_del_fields),
	 .run = run_unblock},
	{.name = "policy check",
	 .argument = POLICY_FILE,
	 OPTIONS(policy_check_options),
	 .help = "check a policy",
	 .details = "Needs neither dfwd nor privileges. Errors are printed on stderr as "
		    "file:line:column: followed by the error and how to correct it. Notes point "
		    "out text that is valid but probably unintended. `policy apply` also notes "
		    "tags and names that no vport has.",
	 .json = "An object:",
	 FIELDS(check_fields),
	 .run = run_policy_check},
	{.name = "policy apply",
	 .argument = POLICY_FILE,
	 OPTIONS(policy_new_options),
	 .help = "bring a policy into force",
	 .details = "The file and all that it includes are checked here, then sent to dfwd, which "
		    "brings them into force as a new generation. Every packet sees either the old "
		    "policy or the new one. After an error nothing has changed.\nIn a cluster run "
		    "the command on the writer. If the policy is stored in etcd, any operator's "
		    "host will do. All hosts stage the new generation first, and then bring it "
		    "into force together.",
	 .json = "An object; for an invalid policy that of `policy check`:",
	 FIELDS(apply_fields),
	 .if_open = IF_OPEN_WARNS,
	 .run = run_policy_apply},
	{.name = "policy diff",
	 .argument = POLICY_SIDE("A"),
	 .more = POLICY_SIDE("B"),
	 .help = "which packets, and which living flows, another policy decides differently",
	 .details =
		 "A and B are each a file, the number of a generation, or \"active\", the policy "
		 "in force. The command compares verdicts, so a difference in wording is not a "
		 "change. It covers the vports of all hosts, and group members added at run time.\n"
		 "When A is \"active\", all hosts are asked for living flows, and those that would "
		 "end are listed with the rule that allows them and the one that would not.\n"
		 "Logging and limits are not compared. Packets that SpoofGuard drops are left out.",
	 .json = "An object:",
	 FIELDS(diff_fields),
	 .run = run_policy_diff},
	{.name = "policy lint",
	 .argument = {.name = "POLICY",
		      .help = "a file, the number of a generation, or \"active\" (the policy in "
			      "force)",
		      .check = check_policy,
		      .completion = COMPLETE_FILE,
		      .optional = true},
	 .help = "rules that have no effect, or are probably mistakes",
	 .details = "Each rule is checked against the packets that reach it on any vport of any "
		    "host. never: no packet matches it. shadowed: rules before it decide all "
		    "packets that it matches. redundant: without it, later rules or the default "
		    "would decide the same; each rule is judged alone, so run the command again "
		    "after you remove one. conflict: a rule with another action decides a part of "
		    "it, and neither is an exception of the other. wide: it lets every address in "
		    "to every service. empty: a group without address or vport.",
	 .json = "An object:",
	 FIELDS(lint_fields),
	 .run = run_policy_lint},
	{.name = "policy show",
	 .argument =
		 {.name = "GENERATION",
		  .help = "a former generation, as `policy history` lists them (the one in force)",
		  .check = check_generation,
		  .optional = true},
	 OPTIONS(policy_show_options),
	 .help = "the policy in force, or a former one",
	 .details = "Prints the text as it was applied. A policy in several files is printed with "
		    "all includes resolved. The output can be applied again.",
	 .json = "The JSON form of the policy, see dfw-policy(5), which can be applied like a "
		 "text.",
	 .run = run_policy_show},
	{.name = "policy suggest",
	 OPTIONS(policy_suggest_options),
	 .help = "a policy that allows the observed flows",
	 .details = "Groups the vports by the first letters of their names. Prints a rule for each "
		    "service that the groups used or offered, with the evidence in comments. Only "
		    "flows with an answer count. All else is dropped, so `policy stage` should "
		    "come before `policy apply`.",
	 .run = run_policy_suggest},
	{.name = "policy stage",
	 .argument = POLICY_FILE,
	 OPTIONS(policy_check_options),
	 .help = "try a policy beside the one in force",
	 .details =
		 "The staged policy decides nothing. The kernel checks each packet that may begin "
		 "a flow against both policies, also after a restart. `stage report` shows the "
		 "differences, `stage promote` brings the policy into force, and `stage discard` "
		 "ends the trial. Without a staged policy, packets pay nothing for this. In a "
		 "cluster, an operator's host stages the policy on all living hosts.",
	 .run = run_policy_stage},
	{.name = "stage report",
	 .help = "packets that the staged policy decides differently",
	 .details = "Lists the pairs of rules that disagreed, with their packets. Also lists the "
		    "living flows of all hosts that would end.",
	 .json = "An object:",
	 FIELDS(report_fields),
	 .run = run_stage_report},
	{.name = "stage promote",
	 OPTIONS(stage_promote_options),
	 .help = "bring the staged policy into force",
	 .json = "An object:",
	 FIELDS(apply_fields),
	 .if_open = IF_OPEN_WARNS,
	 .run = run_stage_promote},
	{.name = "stage discard",
	 .help = "forget the staged policy",
	 .details = "In a cluster each host reports its result. It is not an error if no policy "
		    "was staged.",
	 .run = run_stage_discard},
	{.name = "policy confirm",
	 OPTIONS(policy_confirm_options),
	 .help = "keep the policy that was applied with --confirm",
	 .details = "The policy becomes a new generation, which is not rolled back.",
	 .json = "An object:",
	 FIELDS(apply_fields),
	 .if_open = IF_OPEN_WARNS,
	 .run = run_policy_confirm},
	{.name = "policy history",
	 .argument = {.name = "GENERATION",
		      .help = "show this generation and its changes (all, in a table)",
		      .check = check_generation,
		      .optional = true},
	 .help = "the generations that can be rolled back to",
	 .details = "The newest comes first; * marks the one in force. With GENERATION, its "
		    "changes are shown as by `policy diff`. `policy show GENERATION` prints its "
		    "text, which can be applied again.",
	 .json = "An array of objects:",
	 FIELDS(history_fields),
	 .run = run_policy_history},
	{.name = "policy rollback",
	 .argument = {.name = "GENERATION",
		      .help = "the generation to return to (the previous one)",
		      .check = check_generation,
		      .optional = true},
	 OPTIONS(policy_rollback_options),
	 .help = "bring the policy of a former generation into force",
	 .details = "The former policy becomes a new generation: numbers never go backwards. A "
		    "second rollback goes one policy further back.",
	 .json = "An object:",
	 FIELDS(rollback_fields),
	 .if_open = IF_OPEN_WARNS,
	 .run = run_policy_rollback},
	{.name = "import",
	 .argument = {.name = "FORMAT",
		      .help = "nft, iptables, ufw, proxmox or openstack",
		      .check = check_format,
		      .completion = COMPLETE_FORMAT},
	 .more = {.name = "FILE",
		  .help = "a file of that firewall",
		  .check = check_file,
		  .completion = COMPLETE_FILE,
		  .repeats = true},
	 OPTIONS(import_options),
	 .help = "translate another firewall's rules into a policy",
	 .details = "Needs neither dfwd nor privileges. FILE depends on FORMAT. nft: the output of "
		    "`nft -j list ruleset`, or a ruleset as text, which needs nft. iptables: the "
		    "output of iptables-save, ip6tables-save and `ipset save`, several files at "
		    "once. ufw: the folder /etc/ufw. proxmox: the folder /etc/pve; the policy uses "
		    "the vports that the hook for Proxmox VE makes. openstack: the output of "
		    "`openstack security group rule list --long -f json`; vports need a tag with "
		    "the name of their security group.\n"
		    "Without --vport, the first three formats describe a firewall between VMs, as "
		    "on a hypervisor or router. Rules for forwarded packets are imported, and "
		    "rules for the host itself are left out. With --vport it is the reverse.\n"
		    "The order of rules and the defaults are kept. If a rule cannot be translated, "
		    "it is left out if it allows, and widened if it drops. Each such rule is named "
		    "on stderr and at the head of the policy. Packets that dfw decides without a "
		    "rule are not named, see dfw-policy(5): for example, an ICMP error about an "
		    "allowed flow always passes. Two conditions let more packets pass than before. "
		    "A rate above which packets are dropped is counted separately for each later "
		    "rule and vport. `--dst-type BROADCAST` means 255.255.255.255 only.\n"
		    "Read the policy, then try it: `dfwctl policy apply --dry-run`.",
	 .json = "An object:",
	 FIELDS(import_fields),
	 .run = run_import},
	{.name = "service list",
	 .argument = {.name = "WORD",
		      .help = "only services whose name or ports contain the word (all)",
		      .optional = true},
	 .help = "the services that every policy knows by name",
	 .details =
		 "Needs neither dfwd nor privileges. A policy may define others, and hide these.",
	 .json = "An array of objects:",
	 FIELDS(service_fields),
	 .run = run_service_list},
	{.name = "rules",
	 .argument = {.name = "VPORT",
		      .help = "name of the vport (the whole policy)",
		      .check = check_vport,
		      .completion = COMPLETE_VPORT,
		      .optional = true},
	 OPTIONS(rules_options),
	 .help = "the rules in force, read back from the kernel, with hits",
	 .details =
		 "Rules are listed in the order of evaluation, the default last. Hits of former "
		 "generations of the same rule are included. A vport without a policy has no "
		 "rules. For a vport of another host, that host is asked.\n"
		 "Without VPORT each rule of the policy is shown once, with its hits on all "
		 "vports, in a cluster those of all hosts. VPORTS 0 means that no vport has the "
		 "rule. These hits are kept when vports are deleted or move, and across a reboot.",
	 .json = "An array of objects. Without VPORT, or with --hits, they have the field vports, "
		 "and lack slot, on_change, log, stateless and the limits:",
	 FIELDS(rules_fields),
	 .run = run_rules},
	{.name = "flow list",
	 OPTIONS(flow_options),
	 .help = "live flows",
	 .details = "PACKETS and BYTES show the end that began the flow first, then the other end.",
	 .json = "An array of objects:",
	 FIELDS(flow_fields),
	 .run = run_flow_list},
	{.name = "flow find",
	 OPTIONS(flow_find_options),
	 .help = "flows of the whole cluster, both ends in one line",
	 .details = "A flow between two vports is known to both: FROM is the vport and host that "
		    "began it, TO the other end. An end that is not a vport of the cluster, or "
		    "that has no such flow, is \"-\".",
	 .json = "An array of objects:",
	 FIELDS(find_fields),
	 .run = run_flow_find},
	{.name = "flow kill",
	 OPTIONS(flow_kill_options),
	 .help = "end flows",
	 .details = "The rules decide the next packet of such a flow. A TCP connection ends, "
		    "because that packet is not a SYN (unless the profile says `strict off`). "
		    "Without --vport, --proto, --addr and --port every connection of every VM "
		    "would end: that needs --force. --host and --everywhere end flows on other "
		    "hosts. They need a certificate with the operator's role.",
	 .json = "An object:",
	 FIELDS(kill_fields),
	 .if_open = IF_OPEN_WARNS,
	 .run = run_flow_kill},
	{.name = "stats",
	 .argument = {.name = "VPORT",
		      .help = "name of the vport (all)",
		      .check = check_vport,
		      .completion = COMPLETE_VPORT,
		      .optional = true},
	 .help = "packets passed, and dropped by reason",
	 .json = "An array of objects, even for one vport:",
	 FIELDS(stats_fields),
	 .run = run_stats},
	{.name = "drops",
	 OPTIONS(drops_options),
	 .help = "packets that were blocked, and why",
	 .details =
		 "In a cluster all hosts are asked. A host keeps the last 16384 drops, also across "
		 "a restart of dfwd. In a flood it keeps some drops and counts the others. "
		 "Every guest starts IPv6, even if its vport has no IPv6 address. These drops and "
		 "the neighbours' solicitations and MLD reports are hidden and counted, unless "
		 "--all "
		 "or --reason is given. A VM that claims another machine's address is never "
		 "hidden.",
	 .json = "An array of objects, the oldest first:",
	 FIELDS(drop_fields),
	 .run = run_drops},
	{.name = "top",
	 OPTIONS(top_options),
	 .help = "vports, flows, rules and drops by their rates, live",
	 .details = "Reads the kernel's maps, and needs no dfwd. In a cluster the key h switches "
		    "between this host and all hosts. The last line names hosts that do not "
		    "answer. Keys: 1 to 4 choose the view, < and > (or left and right) the column "
		    "to sort by, r reverses the order, / filters by text and Escape ends that, p "
		    "pauses, arrows and pages scroll, q quits.",
	 .run = run_top},
	{.name = "trace",
	 .argument = {.name = "SERVICE",
		      .help = "the packet's service, as in a rule: http, \"tcp 5432\", ping; a "
			      "number alone is a TCP port",
		      .optional = true,
		      .repeats = true},
	 OPTIONS(trace_options),
	 .help = "how a packet would be decided, and why",
	 .details = "Runs the programs in force on the current state. Nothing changes: no flow "
		    "begins and nothing is counted. If the other end is a vport too, its host "
		    "traces the packet as well.",
	 .json = "An array of objects, one for each vport on the way:",
	 FIELDS(trace_fields),
	 .run = run_trace},
	{.name = "cluster init",
	 OPTIONS(cluster_init_options),
	 .help = "make a cluster, with this host as its first member",
	 .details = "This host gets the cluster's CA, and a certificate as operator and writer of "
		    "the policy. dfwsyncd notices within a second.",
	 .json = "An object:",
	 FIELDS(cluster_init_fields),
	 .run = run_cluster_init},
	{.name = "cluster invite",
	 .argument = {.name = "NAME", .help = "name of the new host", .check = check_host_name},
	 OPTIONS(cluster_invite_options),
	 .help = "on the CA's host: make an invitation for a new host",
	 .details = "An invitation holds a certificate, the charter and the cluster's addresses. "
		    "Without --request it also holds the new host's secret key: keep it secret on "
		    "its way. For a host that is a member already, the invitation holds another "
		    "certificate: for its new key with --request, with the operator's role with "
		    "--operator.",
	 .run = run_cluster_invite},
	{.name = "cluster request",
	 .argument = {.name = "NAME", .help = "name of this host", .check = check_host_name},
	 .help = "on the new host: make its key, and ask for a certificate",
	 .details = "Prints the request for `cluster invite --request`. The secret key never "
		    "leaves the host.",
	 .run = run_cluster_request},
	{.name = "cluster join",
	 .argument = {.name = "FILE",
		      .help = "the invitation; - is the standard input",
		      .check = check_file,
		      .completion = COMPLETE_FILE},
	 OPTIONS(cluster_join_options),
	 .help = "join a cluster with an invitation",
	 .details = "A host that is a member already takes the new certificate; it needs no "
		    "--address.",
	 .json = "An object:",
	 FIELDS(cluster_join_fields),
	 .run = run_cluster_join},
	{.name = "cluster revoke",
	 .argument = {.name = "NAME", .help = "name of the host", .check = check_host_name},
	 OPTIONS(cluster_revoke_options),
	 .help = "on the CA's host: remove a host from the cluster",
	 .details = "The charter records the revocation, and spreads from host to host. Each host "
		    "ends its sessions with the revoked one at once. The revoked host's own vports "
		    "stay as they are.",
	 .json = "An object:",
	 FIELDS(charter_fields),
	 .run = run_cluster_revoke},
	{.name = "cluster rotate",
	 OPTIONS(cluster_rotate_options),
	 .help = "replace keys without downtime",
	 .details = "Without --ca this host gets a new key. If the CA is on another host, the "
		    "command prints the steps instead. With --ca, on the CA's host, the CA gets a "
		    "new key beside the old one. Each host gets a new certificate as soon as it is "
		    "reachable. When `cluster status` shows all new certificates, use --ca "
		    "--retire to stop trusting the old key.",
	 .json = "An object:",
	 FIELDS(charter_fields),
	 .run = run_cluster_rotate},
	{.name = "cluster status",
	 .help = "the hosts of the cluster and its policy",
	 .details =
		 "STATE is as this host sees it. LAG counts the generations that a host is behind.",
	 .json = "An object:",
	 FIELDS(cluster_status_fields),
	 .run = run_cluster_status},
	{.name = "sync status",
	 .help = "state of the copies of this host's flows",
	 .details = "TO MOVE is \"safe\" when the vport could be paused for a move to PEER now: "
		    "copying the rest takes some milliseconds. SHARE is the vport's share group, "
		    "if PEER has another member of it.",
	 .json = "An object:",
	 FIELDS(sync_status_fields),
	 .run = run_sync_status},
	{.name = "sync counters",
	 .help = "counters of dfwsyncd",
	 .details = "Shows the counters that are not 0, or all with -j. They count since dfwsyncd "
		    "became a member. Messages from outside the cluster are dropped and counted "
		    "here: see dfwsyncd(8).",
	 .json = "An object:",
	 FIELDS(sync_counters_fields),
	 .run = run_sync_counters},
	{.name = "migrate prepare",
	 .argument = VPORT_ARGUMENT("name of the vport"),
	 OPTIONS(migrate_prepare_options),
	 .help = "begin to move a vport, while its VM runs",
	 .details = "The destination makes the vport, and the flows are copied there. The new "
		    "vport denies everything until it is activated. The command works on every "
		    "host of the cluster. It fails if the destination still lacks the cluster's "
		    "policy after 10 seconds.",
	 .json = "An object:",
	 FIELDS(migrate_fields),
	 .run = run_migrate_prepare},
	{.name = "migrate start",
	 .argument = VPORT_ARGUMENT("name of the vport"),
	 .help = "hand the vport over, while its VM is paused",
	 .details = "From now on the source denies everything. It copies the last changes. Both "
		    "hosts then compare number and hash of all flows.",
	 .json = "An object, as in `migrate prepare`.",
	 .run = run_migrate_start},
	{.name = "migrate activate",
	 .argument = VPORT_ARGUMENT("name of the vport"),
	 .help = "bring the vport into force on this host, where its VM runs",
	 .details = "Not needed when the VM announces itself (RARP, gratuitous ARP, neighbour "
		    "advertisement) or sends anything else: that activates it. If the vport was "
		    "not prepared, its flows are pulled from the host that had it, or from a copy.",
	 .json = "An object, as in `migrate prepare`.",
	 .run = run_migrate_activate},
	{.name = "migrate rollback",
	 .argument = VPORT_ARGUMENT("name of the vport"),
	 .help = "end a move: the vport stays where it was",
	 .details =
		 "Works after `migrate start` too, until the destination has activated the vport.",
	 .json = "An object, as in `migrate prepare`.",
	 .run = run_migrate_rollback},
	{.name = "migrate status",
	 .argument = VPORT_ARGUMENT("name of the vport"),
	 .help = "state of a move",
	 .json = "An object, as one of the vports of `sync status`.",
	 .run = run_migrate_status},
	{.name = "cluster takeover",
	 .help = "make this host the writer of the policy",
	 .details = "Use it when the writer is lost, or when this host shall write the policy from "
		    "now on. Changes that the former writer has not sent to any host are lost.",
	 .json = "An object:",
	 FIELDS(takeover_fields),
	 .run = run_cluster_takeover},
	{.name = "cluster store",
	 .argument = {.name = "STORE",
		      .help = "local, or etcd=URL[,URL].. (shows it)",
		      .check = check_store,
		      .optional = true},
	 OPTIONS(cluster_store_options),
	 .help = "show or change where the policy is kept",
	 .details = "dfwsyncd switches to the new store within a second, and takes the policy "
		    "along. Run the same command on every host of the cluster. The given files are "
		    "copied into the cluster folder, and files that are not given stay. A switch "
		    "to the local store deletes them. See dfw-etcd(7).",
	 .json = "An object:",
	 FIELDS(store_fields),
	 .run = run_cluster_store},
	{.name = "cluster leave",
	 .help = "leave the cluster",
	 .details = "The other hosts are told. Key and certificate are deleted. The policy stays "
		    "in force, but its groups contain only the vports of this host.",
	 .json = "An empty object.",
	 .run = run_cluster_leave},
	{.name = "watch",
	 OPTIONS(watch_options),
	 .help = "events as they come, until interrupted",
	 .details = "Without --flows, --verdicts and --drops all events are shown, among them "
		    "learned addresses and those of dfwd itself. When dfwd ends, watch waits until "
		    "it starts again.",
	 .json = "One object a line; see EVENTS.",
	 .run = run_watch},
	{.name = "web",
	 .argument = {.name = "ADDRESS",
		      .help = "a loopback address and a port (127.0.0.1:9480)",
		      .optional = true},
	 .help = "serve a page that shows the firewall, until interrupted",
	 .details =
		 "The page shows hosts, groups and vports, flows and drops between them, and "
		 "traces packets. It changes nothing. See dfw-export(8), whose package it needs.",
	 .run = run_web},
	{.name = "shutdown",
	 OPTIONS(shutdown_options),
	 .help = "end dfwd; enforcement goes on",
	 .details = "Returns when dfwd has ended. With --detach everything is taken out of the "
		    "kernel: flows are lost, and nothing is filtered any more. Since Linux 6.6 "
		    "that takes about 30 ms a device, because the kernel removes one link at a "
		    "time. dfwctl waits until dfwd has finished.",
	 .json = "An object:",
	 FIELDS(shutdown_fields),
	 .run = run_shutdown},
	{.name = "version", .help = "the version of dfwctl", .run = run_version},
	{.name = "help",
	 .argument = {.name = "COMMAND",
		      .help = "the command (all)",
		      .completion = COMPLETE_COMMAND,
		      .optional = true,
		      .repeats = true},
	 .help = "usage of a command",
	 .run = NULL /* it reads this table: see main.c */},
};
const size_t nr_commands = ARRAY_SIZE(commands);

const struct command *command_find(const char *name)
{
	for (size_t i = 0; i < nr_commands; i++)
		if (strcmp(commands[i].name, name) == 0)
			return &commands[i];
	return NULL;
}

bool is_command_group(const char *word)
{
	size_t len = strlen(word);

	for (size_t i = 0; i < nr_commands; i++)
		if (strncmp(commands[i].name, word, len) == 0 && commands[i].name[len] == ' ')
			return true;
	return false;
}
