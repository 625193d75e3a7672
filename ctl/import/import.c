// SPDX-License-Identifier: GPL-2.0
/* import */
#include <errno.h>
#include <string.h>

#include "ctl/cli/output.h"
#include "file.h"
#include "firewall.h"
#include "json.h"
#include "util.h"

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
	struct import_interface *interface = push(&firewall->arena, &firewall->interfaces);
	char *rest = text, *word = strsep(&rest, "=");

	interface->name = import_text(firewall, "%s", word);
	interface->own = !rest;
	while ((word = strsep(&rest, ","))) {
		struct number_range range;
		uint8_t family;

		if (addresses_parse(word, &family, &range) < 0) {
			complain("--interface: '%s' is neither an address nor a prefix", word);
			return -EINVAL;
		}
		ranges_add(&firewall->arena, &interface->addresses[family == FAMILY_V6], range.low,
			   range.high);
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

enum exit_status run_import(const struct invocation *call)
{
	struct firewall firewall = {.vport = given_value(call, "--vport")};
	enum exit_status status = EXIT_INPUT;
	_cleanup_free_ char *policy = NULL, *error = NULL;

	if (read_files(&firewall, call) == 0) {
		policy = write_policy(&firewall, &error);
		if (policy) {
			status = write_result(call, &firewall, policy);
		} else {
			write_remarks(&firewall, "", stderr);
			complain("%s: %s", call->arguments[1],
				 error ? error : "nothing in it filters VMs");
		}
	}
	firewall_free(&firewall);
	return status;
}
