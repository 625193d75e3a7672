// SPDX-License-Identifier: GPL-2.0
/* import */
#include <errno.h>
#include <string.h>

#include "ctl/cli/output.h"
#include "file.h"
#include "firewall.h"
#include "json.h"
#include "util.h"
#include "ctl/cli/options.h"

static const struct {
	const char *name;
	int (*read)(struct firewall *firewall, const char *file);
} formats[] = {
	{"nft", read_nft},	   {"iptables", read_iptables},	  {"ufw", read_ufw},
	{"proxmox", read_proxmox}, {"openstack", read_openstack},
};

const char *check_format(const char *value)
{
	for (size_t i = 0; i < ARRAY_SIZE(formats); i++)
		if (strcmp(formats[i].name, value) == 0)
			return NULL;
	return "is not a format; the formats are nft, iptables, ufw, proxmox and openstack";
}

/* "eth0" is the vport's own interface; "virbr1=10.0.0.0/8,fd00::/8" leads to these addresses. */
static int add_interface(struct firewall *firewall, const char *value)
{
	_cleanup_free_ char *text = must_have(strdup(value));
	struct import_interface *interface = list_push(&firewall->arena, &firewall->interfaces);
	char *rest = text, *word = strsep(&rest, "=");

	interface->name = import_text(firewall, "%s", word);
	interface->own = !rest;
	while ((word = strsep(&rest, ",")))
		if (!addresses_add(&firewall->arena, interface->addresses, word)) {
			complain("--interface: '%s' is neither an address nor a prefix", word);
			return -EINVAL;
		}
	for (size_t i = 0; i < 2; i++)
		ranges_tidy(&interface->addresses[i]);
	return 0;
}

static int read_files(struct firewall *firewall, const struct invocation *call)
{
	for (size_t n = 0; given_nth(call, "--interface", n); n++)
		if (add_interface(firewall, given_nth(call, "--interface", n)) < 0)
			return -EINVAL;
	for (size_t i = 0; i < ARRAY_SIZE(formats); i++)
		for (size_t n = 1; n < call->nr_arguments; n++)
			if (strcmp(formats[i].name, call->arguments[0]) == 0 &&
			    formats[i].read(firewall, call->arguments[n]) < 0)
				return -EINVAL;
	return 0;
}

static void write_remarks(const struct firewall *firewall, const char *before, FILE *out)
{
	for (size_t i = 0; i < firewall->remarks.nr; i++)
		fprintf(out, "%s%s: %s\n", before, firewall->remarks.items[i].place,
			firewall->remarks.items[i].text);
}

static enum exit_status write_result(const struct invocation *call, const struct firewall *firewall,
				     const char *policy)
{
	const char *file = given_value(call, "--output");
	_cleanup_free_ char *text = NULL;
	size_t nr;
	FILE *out = open_memstream(&text, &nr);
	int r;

	must_have(out);
	fprintf(out, "# Imported from %s by dfwctl.\n", call->arguments[1]);
	if (firewall->remarks.nr)
		fputs("# Not exactly as it was:\n", out);
	write_remarks(firewall, "#   ", out);
	fprintf(out, "\n%s", policy);
	if (fclose(out) != 0)
		return no_memory();
	if (call->json) {
		json_t *remarks = json_array();

		for (size_t i = 0; i < firewall->remarks.nr; i++)
			json_array_append_new(remarks,
					      json_pack("{s:s, s:s}", "place",
							firewall->remarks.items[i].place, "text",
							firewall->remarks.items[i].text));
		return print_json(json_pack("{s:s, s:o}", "policy", text, "remarks", remarks));
	}
	write_remarks(firewall, "", stderr);
	if (!file) {
		fputs(text, stdout);
		return EXIT_DONE;
	}
	r = file_replace(file, text, nr);
	if (r < 0)
		complain("%s: %s", file, strerror(-r));
	return r < 0 ? EXIT_FAILED : EXIT_DONE;
}

static int import_files(void *data)
{
	const struct invocation *call = data;
	_cleanup_(firewall_free) struct firewall firewall = {.vport = given_value(call, "--vport")};
	_cleanup_free_ char *policy = NULL, *error = NULL;

	if (read_files(&firewall, call) < 0)
		return EXIT_INPUT;
	policy = write_policy(&firewall, &error);
	if (policy)
		return write_result(call, &firewall, policy);
	write_remarks(&firewall, "", stderr);
	complain("%s: %s", call->arguments[1], error ? error : "nothing in it filters VMs");
	return EXIT_INPUT;
}

static enum exit_status run_import(const struct invocation *call)
{
	int status = arena_try(import_files, (void *)call);

	return status < 0 ? no_memory() : (enum exit_status)status;
}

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

static const struct field import_fields[] = {
	{"policy", IS_STRING, "the policy as text"},
	{"remarks", IS_ARRAY, "array of the rules that could not be translated exactly"},
	{"remarks[].place", IS_STRING, "the file and line, or the chain and the rule's handle"},
	{"remarks[].text", IS_STRING, "how the rule was treated"},
};

const struct command import_command = {
	.name = "import",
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
	.run = run_import,
};
