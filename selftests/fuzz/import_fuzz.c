// SPDX-License-Identifier: GPL-2.0
/*
 * Fuzzes the importers. Each import must give a valid policy. The first letter selects the format:
 * 'i' iptables-save, 'n' nft's JSON, 'o' OpenStack's, 'x' NSX's, 'p' cluster.fw and, after a line
 * "---", the file of a VM. The firewall is inside a VM; with a capital letter it is between VMs.
 */
#include <ctype.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "import/firewall.h"
#include "common/base/json.h"
#include "selftests/support/proxmox_guest.h"

static void read_machine(struct firewall *firewall, char *text)
{
	char *second = strstr(text, "---\n");

	if (second)
		*second = '\0';
	read_proxmox_machine(firewall, text, second ? second + 4 : text,
			     "name: a\nnet0: firewall=1\nnet1: firewall=1\n", "100");
}

static void read_any(struct firewall *firewall, char kind, char *text)
{
	_cleanup_json_ json_t *root = strchr("nox", kind) ? json_loads(text, 0, NULL) : NULL;

	if (kind == 'i') {
		read_ipset_text(firewall, "f", text);
		read_iptables_text(firewall, "f", 0, text, false);
	} else if (kind == 'p') {
		read_machine(firewall, text);
	} else if (root && kind == 'n') {
		read_nft_json(firewall, "f", root, false);
	} else if (root && kind == 'x') {
		read_nsx_json(firewall, "f", root);
	} else if (root) {
		read_openstack_json(firewall, "f", root);
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
	struct firewall firewall = {};
	_cleanup_free_ char *text = NULL;
	_cleanup_free_ char *error = NULL;
	_cleanup_free_ char *policy = NULL;

	if (bytes < 2 || !data[0] || !strchr("inopxINOP", data[0]))
		return -1;
	firewall.vport = islower(data[0]) ? "*" : NULL;
	text = strndup((const char *)data + 1, bytes - 1);
	read_any(&firewall, (char)tolower(data[0]), text);
	policy = write_policy(&firewall, &error);
	if (error) {
		fprintf(stderr, "not valid: %s\n", error);
		abort();
	}
	firewall_free(&firewall);
	return 0;
}
