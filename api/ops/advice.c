// SPDX-License-Identifier: GPL-2.0
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "addr.h"
#include "advice.h"
#include "json.h"
#include "policy/policy.h"
#include "api/model/reasons.h"
#include "util.h"

#define TEXT_LEN 64

/* Values from the packet for the placeholders within `..`. Empty: unknown. */
struct seen {
	char vport[TEXT_LEN];
	char mac[TEXT_LEN];
	char address[TEXT_LEN];
	char vlan[TEXT_LEN];
	char ethertype[TEXT_LEN];
	char rule[4 * TEXT_LEN];
};

static const struct {
	const char *word;
	size_t at; /* offset in struct seen */
} words[] = {
	{"VPORT", offsetof(struct seen, vport)},    {"MAC", offsetof(struct seen, mac)},
	{"ADDR", offsetof(struct seen, address)},   {"VLAN", offsetof(struct seen, vlan)},
	{"TYPE", offsetof(struct seen, ethertype)}, {"RULE", offsetof(struct seen, rule)},
};

/* ---- Reading the packet ---------------------------------------------------------------------- */

#define HEAD_BYTES 80 /* tagged Ethernet, IPv6 and a neighbour discovery message */

/* Reads the first bytes of the frame. A shorter frame is padded with zeros. */
static void read_head(const json_t *drop, uint8_t head[HEAD_BYTES])
{
	const char *hex = json_text(drop, "frame");

	memset(head, 0, HEAD_BYTES);
	for (size_t i = 0; hex && i < HEAD_BYTES && hex[2 * i]; i++)
		sscanf(hex + 2 * i, "%2hhx", &head[i]);
}

static void set_seen_text(char *to, const char *text)
{
	snprintf(to, TEXT_LEN, "%s", text ? text : "");
}

/* Reads the sender's address from an ARP message, and its MAC if that differs from the frame's. */
static uint32_t read_arp(const uint8_t *head, const uint8_t *arp, uint32_t reason,
			 struct seen *seen)
{
	const uint8_t *mac = arp + 8, *ip = arp + 14;

	snprintf(seen->address, TEXT_LEN, "%u.%u.%u.%u", ip[0], ip[1], ip[2], ip[3]);
	if (memcmp(head + 6, mac, 6) == 0)
		return reason;
	mac_format(mac, seen->mac);
	return DFW_REASON_SOURCE_MAC;
}

/* Reads the address that a neighbour discovery message claims. That is the target in an
 * advertisement, or if the sender has no address yet (RFC 4861 4.3, 4.4; RFC 4862 5.4.2). Otherwise
 * it is the source. */
static void read_nd(const json_t *drop, const uint8_t *ipv6, struct seen *seen)
{
	const char *source = json_text(drop, "src");
	struct dfw_addr target;

	if (ipv6[40] != 136 && source && strcmp(source, "::") != 0)
		return;
	memcpy(&target, ipv6 + 48, sizeof(target));
	addr_format(&target, seen->address);
}

static void write_advised_rule(const json_t *drop, bool in, struct seen *seen)
{
	const char *proto = json_text(drop, "proto"), *vport = json_text(drop, "vport");
	json_int_t port = json_number(drop, "dport");
	char number[16] = "";

	if (!proto || !vport || !seen->address[0])
		return;
	if (port &&
	    (strcmp(proto, "tcp") == 0 || strcmp(proto, "udp") == 0 || strcmp(proto, "sctp") == 0))
		snprintf(number, sizeof(number), " %d", (int)port);
	snprintf(seen->rule, sizeof(seen->rule),
		 in ? "allow in from %s to vport %s service %s%s%s"
		    : "allow out to %s from vport %s service %s%s%s",
		 seen->address, vport, isdigit((unsigned char)proto[0]) ? "protocol " : "", proto,
		 number);
}

/* Fills in `seen`. Returns the reason whose advice fits the packet. */
static uint32_t examine_drop(const json_t *drop, uint32_t reason, struct seen *seen)
{
	const char *direction = json_text(drop, "direction");
	bool in = direction && strcmp(direction, "in") == 0;
	bool by_source = in || (reason != DFW_REASON_RULE && reason != DFW_REASON_DEFAULT);
	uint8_t head[HEAD_BYTES];
	const uint8_t *type = head + 12;

	read_head(drop, head);
	set_seen_text(seen->vport, json_text(drop, "vport"));
	set_seen_text(seen->mac, json_text(drop, "mac"));
	set_seen_text(seen->address, json_text(drop, by_source ? "src" : "dst"));
	if (type[0] == 0x81 && type[1] == 0) {
		snprintf(seen->vlan, TEXT_LEN, "%u", (type[2] & 0xfU) << 8 | type[3]);
		type += 4;
	}
	if (type[0] >= 6)
		snprintf(seen->ethertype, TEXT_LEN, "0x%02x%02x", type[0], type[1]);
	write_advised_rule(drop, in, seen);
	if (reason == DFW_REASON_ARP_SPOOF && type[0] == 8 && type[1] == 6)
		return read_arp(head, type + 2, reason, seen);
	if (reason == DFW_REASON_ND_SPOOF && type[0] == 0x86)
		read_nd(drop, type + 2, seen);
	return reason;
}

/* ---- The advice ------------------------------------------------------------------------------ */

/* Returns the value for the word at `text`, or NULL if it has none. Sets the word's *length. */
static const char *word_meaning(const struct seen *seen, const char *text, size_t *length)
{
	while (isupper((unsigned char)text[*length]))
		++*length;
	for (size_t i = 0; i < ARRAY_SIZE(words); i++) {
		const char *value = (const char *)seen + words[i].at;

		if (strlen(words[i].word) == *length &&
		    strncmp(text, words[i].word, *length) == 0 && value[0])
			return value;
	}
	return NULL;
}

static char *fill_in(const char *advice, const struct seen *seen)
{
	char *text = NULL;
	size_t bytes;
	FILE *out = open_memstream(&text, &bytes);
	bool quoted = false;

	while (out && *advice) {
		size_t length = 0;
		const char *value = quoted ? word_meaning(seen, advice, &length) : NULL;

		quoted ^= *advice == '`';
		if (value)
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
	struct seen seen = {};
	uint32_t reason = examine_drop(drop, reason_parse(json_text(drop, "reason")), &seen);

	if (rule && strstr(rule, POLICY_FIRST_TIER "/quarantine-") == rule)
		return fill_in("the vport is in quarantine: `dfwctl unquarantine VPORT` ends it",
			       &seen);
	if (rule && strstr(rule, POLICY_FIRST_TIER "/blocked-vm-") == rule)
		set_seen_text(seen.address, json_text(drop, strstr(rule, "-in") ? "dst" : "src"));
	/* The other drops of the built-in tier are those of `block`. */
	if (rule && strncmp(rule, POLICY_FIRST_TIER "/", strlen(POLICY_FIRST_TIER "/")) == 0)
		return fill_in("the address is blocked: `dfwctl unblock ADDR` removes the block",
			       &seen);
	return fill_in(reason_texts[reason].advice, &seen);
}
