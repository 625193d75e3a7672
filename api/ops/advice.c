// SPDX-License-Identifier: GPL-2.0
#include <ctype.h>

#include "addr.h"
#include "advice.h"
#include "api/model/reasons.h"
#include "json.h"
#include "policy/policy.h"

/* Advice has placeholders within `..`: VPORT, MAC, ADDR, VLAN, TYPE and RULE. The object `seen` has
 * the values that the packet tells, by these words. */

/* ---- Reading the packet ---------------------------------------------------------------------- */

#define HEAD_BYTES 80 /* tagged Ethernet, IPv6 and a neighbour discovery message */

/* Reads the sender's address from an ARP message, and its MAC if that differs from the frame's. */
static uint32_t read_arp(const uint8_t *head, const uint8_t *arp, uint32_t reason, json_t *seen)
{
	const uint8_t *mac = arp + 8, *ip = arp + 14;
	char text[MAC_TEXT_LEN];

	json_object_set_new(seen, "ADDR", json_sprintf("%u.%u.%u.%u", ip[0], ip[1], ip[2], ip[3]));
	if (memcmp(head + 6, mac, 6) == 0)
		return reason;
	json_object_set_new(seen, "MAC", json_string(mac_format(mac, text)));
	return DFW_REASON_SOURCE_MAC;
}

/* Reads the address that a neighbour discovery message claims. That is the target in an
 * advertisement, or if the sender has no address yet (RFC 4861 4.3, 4.4; RFC 4862 5.4.2). Otherwise
 * it is the source. */
static void read_nd(const json_t *drop, const uint8_t *ipv6, json_t *seen)
{
	struct dfw_addr target;
	char text[ADDR_TEXT_LEN];

	if (ipv6[40] != 136 && strcmp(json_text_or(drop, "src", "::"), "::") != 0)
		return;
	memcpy(&target, ipv6 + 48, sizeof(target));
	json_object_set_new(seen, "ADDR", json_string(addr_format(&target, text)));
}

/* Returns a rule that allows the packet from or to `address`, or NULL if too little is known. */
static json_t *advised_rule(const json_t *drop, bool in, const char *address)
{
	const char *proto = json_text(drop, "proto"), *vport = json_text(drop, "vport");
	json_int_t port = json_number(drop, "dport");
	char number[16] = "";

	if (!proto || !vport || !address)
		return NULL;
	if (port &&
	    (strcmp(proto, "tcp") == 0 || strcmp(proto, "udp") == 0 || strcmp(proto, "sctp") == 0))
		snprintf(number, sizeof(number), " %d", (int)port);
	return json_sprintf(in ? "allow in from %s to vport %s service %s%s%s"
			       : "allow out to %s from vport %s service %s%s%s",
			    address, vport, isdigit((unsigned char)proto[0]) ? "protocol " : "",
			    proto, number);
}

/* Fills in `seen`. Returns the reason whose advice fits the packet. */
static uint32_t examine_drop(const json_t *drop, uint32_t reason, json_t *seen)
{
	const bool in = strcmp(json_text_or(drop, "direction", ""), "in") == 0;
	const bool by_source = in || (reason != DFW_REASON_RULE && reason != DFW_REASON_DEFAULT);
	uint8_t head[HEAD_BYTES] = {};
	const uint8_t *type = head + 12;

	hex_parse(json_text(drop, "frame"), head, sizeof(head));
	json_object_set(seen, "VPORT", json_object_get(drop, "vport"));
	json_object_set(seen, "MAC", json_object_get(drop, "mac"));
	json_object_set(seen, "ADDR", json_object_get(drop, by_source ? "src" : "dst"));
	if (type[0] == 0x81 && type[1] == 0) {
		json_object_set_new(seen, "VLAN",
				    json_sprintf("%u", (type[2] & 0xfU) << 8 | type[3]));
		type += 4;
	}
	if (type[0] >= 6)
		json_object_set_new(seen, "TYPE", json_sprintf("0x%02x%02x", type[0], type[1]));
	json_object_set_new(seen, "RULE", advised_rule(drop, in, json_text(seen, "ADDR")));
	if (reason == DFW_REASON_ARP_SPOOF && type[0] == 8 && type[1] == 6)
		return read_arp(head, type + 2, reason, seen);
	if (reason == DFW_REASON_ND_SPOOF && type[0] == 0x86)
		read_nd(drop, type + 2, seen);
	return reason;
}

/* ---- The advice ------------------------------------------------------------------------------ */

/* Returns the advice with the known placeholders replaced: malloc'd, or NULL. */
static char *fill_in(const char *advice, const json_t *seen)
{
	char *text = NULL;
	size_t bytes;
	FILE *out = open_memstream(&text, &bytes);
	bool quoted = false;

	while (out && *advice) {
		const size_t length = quoted ? strspn(advice, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") : 0;
		const char *value = json_string_value(json_object_getn(seen, advice, length));

		quoted ^= *advice == '`';
		if (value && value[0])
			fputs(value, out);
		else
			fwrite(advice, 1, length ? length : 1, out);
		advice += length ? length : 1;
	}
	if (out)
		fclose(out);
	return text;
}

char *drop_advice(const json_t *drop)
{
	const char *rule = json_text(drop, "rule");
	_cleanup_json_ json_t *seen = json_object();
	uint32_t reason = examine_drop(drop, reason_parse(json_text(drop, "reason")), seen);

	if (rule && strstr(rule, POLICY_FIRST_TIER "/quarantine-") == rule)
		return fill_in("the vport is in quarantine: `dfwctl unquarantine VPORT` ends it",
			       seen);
	if (rule && strstr(rule, POLICY_FIRST_TIER "/blocked-vm-") == rule)
		json_object_set(seen, "ADDR",
				json_object_get(drop, strstr(rule, "-in") ? "dst" : "src"));
	/* The other drops of the built-in tier are those of `block`. */
	if (rule && strncmp(rule, POLICY_FIRST_TIER "/", strlen(POLICY_FIRST_TIER "/")) == 0)
		return fill_in("the address is blocked: `dfwctl unblock ADDR` removes the block",
			       seen);
	return fill_in(reason_texts[reason].advice, seen);
}
