/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_HELPERS_TWIN_H
#define SELFTESTS_HELPERS_TWIN_H

/*
 * A slow twin of the payload readers. It finds the ports and addresses that a payload names, a line
 * or record at a time, and compares them with the datapath's expectations. Include it after
 * talks.h.
 *
 *	named_begin();                    loads a policy with all helpers
 *	named_wrong(kind, data, bytes);   describes a difference, or returns NULL
 */

#include <arpa/nameser.h>
#include <ctype.h>
#include <regex.h>

enum named_kind {
	NAMED_FTP_COMMAND, /* sent by the client, which is the VM */
	NAMED_FTP_ANSWER,
	NAMED_SIP_REQUEST,
	NAMED_SIP_ANSWER,
	NAMED_DNS, /* a query for `guard-dns`, and then an answer to it */
	NAMED_KINDS,
};

#define NAMED_MAX	320
#define NAMED_TCP_BYTES 900 /* fits into the window */
#define NAMED_UDP_BYTES 4000

static struct {
	struct dfw_flow_key wanted[NAMED_MAX];
	bool found[NAMED_MAX];
	size_t nr;
	uint64_t ttl_ns;
	char name[300];	   /* the name that is asked for, with a dot before each label */
	bool passed;	   /* the message is a query that `guard-dns` must pass */
	bool vague;	   /* the message is malformed, so its meaning is undefined */
	const char *wrong; /* describes a wrong expectation of the datapath */
} named;

static void named_want(struct dfw_flow_key key)
{
	for (size_t i = 0; i < named.nr; i++)
		if (memcmp(&named.wanted[i], &key, sizeof(key)) == 0)
			return;
	if (named.nr == NAMED_MAX)
		abort();
	named.wanted[named.nr++] = key;
}

static void named_want_port(uint32_t port, bool of_vm, uint8_t protocol)
{
	named_want((struct dfw_flow_key){
		.local = {{[10] = 0xff, 0xff, 10, 0, 0, 2}},
		.remote = {{[10] = 0xff, 0xff, 10, 1, 0, 1}},
		.local_port = of_vm ? (uint16_t)port : 0,
		.remote_port = of_vm ? 0 : (uint16_t)port,
		.vlan = DFW_KEY_EXPECTED,
		.protocol = protocol,
	});
}

/* ---- Texts ----------------------------------------------------------------------------------- */

static bool is_digit(char c)
{
	return c >= '0' && c <= '9';
}

/* Returns the number at the start of `text`, at most 100,000. *behind gets the rest. */
static uint32_t text_number(const char *text, const char **behind)
{
	uint32_t number = 0;

	for (; is_digit(*text); text++)
		number = number > 65535 ? 100000 : number * 10 + (uint32_t)(*text - '0');
	*behind = text;
	return number;
}

/* Finds h1,h2,h3,h4,p1,p2 followed by more text. Returns the port, or 0 if there is none or a
 * number above 255 comes first. */
static uint32_t ftp_numbers(const char *line)
{
	for (const char *at = line; *at; at++) {
		uint32_t numbers[6] = {0};
		const char *next = at;
		int nr = 0;

		if (!is_digit(*at) || (at > line && is_digit(at[-1])))
			continue;
		while (nr < 6 && is_digit(*next)) {
			numbers[nr++] = text_number(next, &next);
			if (numbers[nr - 1] > 255)
				return 0;
			if (nr < 6 && *next++ != ',')
				break;
		}
		if (nr == 6 && *next)
			return numbers[4] << 8 | numbers[5];
	}
	return 0;
}

/* Parses <d>protocol<d>address<d>port<d>. A server puts it after a bracket. */
static uint32_t ftp_fields(const char *line, bool client)
{
	const char *at = client ? line : strchr(line, '('), *end;
	uint32_t port;
	char delimiter;

	if (!at)
		return 0;
	at += !client;
	while (*at && (uint8_t)*at <= ' ')
		at++;
	delimiter = *at;
	for (int field = 0; field < 2 && at && *at; field++)
		at = strchr(at + 1, delimiter);
	if (!at || !*at)
		return 0;
	/* A digit may be the delimiter. */
	end = strchr(at + 1, delimiter);
	if (!end || strspn(at + 1, "0123456789") < (size_t)(end - at - 1))
		return 0;
	port = 0;
	for (at++; at < end; at++)
		port = port > 65535 ? port : port * 10 + (uint32_t)(*at - '0');
	return port;
}

static uint32_t ftp_line(const char *line, bool client)
{
	if (client ? strncasecmp(line, "PORT", 4) == 0 : strncmp(line, "227 ", 4) == 0)
		return ftp_numbers(line + 4);
	if (client ? strncasecmp(line, "EPRT", 4) == 0 : strncmp(line, "229 ", 4) == 0)
		return ftp_fields(line + 4, client);
	return 0;
}

/* m=<media> <port>. A medium has more than one letter. */
static uint32_t sip_line(const char *line)
{
	const char *at =
		strncmp(line, "m=", 2) == 0 && strlen(line) > 4 ? strchr(line + 4, ' ') : NULL;
	uint32_t port = at ? text_number(at + 1, &at) : 0;

	return at && *at ? port : 0;
}

/* Reads each line in the first parts of a text. */
static void read_lines(enum named_kind kind, const uint8_t *data, size_t bytes)
{
	bool sip = kind == NAMED_SIP_REQUEST || kind == NAMED_SIP_ANSWER;
	bool of_vm = kind == NAMED_FTP_COMMAND || kind == NAMED_SIP_REQUEST;
	size_t max = sip ? SIP_PARTS * TEXT_PART : FTP_PARTS * TEXT_PART, end;
	uint32_t named_ports[4096] = {0};
	size_t nr = 0;

	if (bytes > max)
		bytes = max;
	for (size_t at = 0; at < bytes; at = end) {
		char line[4096];
		uint32_t port;

		for (end = at + 1; end < bytes && data[end - 1] != '\n';)
			end++;
		memcpy(line, data + at, end - at);
		line[end - at] = '\0';
		/* A string ends at its first zero, a line does not. */
		for (size_t i = 0; i < end - at; i++)
			if (!line[i])
				line[i] = 1;
		port = sip ? sip_line(line) : ftp_line(line, kind == NAMED_FTP_COMMAND);
		if (port >= 1024 && port + sip <= 65535)
			named_ports[nr++] = port;
	}
	/* If there are too many ports, the last ones count. */
	for (size_t back = 1; back <= nr && back <= (sip ? SIP_STREAMS : 1); back++)
		for (uint32_t more = 0; more <= sip; more++)
			named_want_port(named_ports[nr - back] + more, of_vm, sip ? 17 : 6);
}

/* ---- Names of hosts -------------------------------------------------------------------------- */

#define NAMED_HOSTS                                                                    \
	"fqdn \"*.example.org\", fqdn example.net, fqdn \"a*a.b\", fqdn \"*.a.*.b\", " \
	"fqdn \"*ab.a.b\", fqdn \"a*.b.*b.b\", fqdn \"b*.*.*b.a*.b\""
/* The same names, as a regular expression. */
#define NAMED_REGEX                                                                          \
	"^(.+\\.example\\.org|example\\.net|a[^.]*a\\.b|.+\\.a\\.[^.]+\\.b|[^.]*ab\\.a\\.b|" \
	"a[^.]*\\.b\\.[^.]*b\\.b|b[^.]*\\.[^.]+\\.[^.]*b\\.a[^.]*\\.b)$"
static regex_t named_hosts;

/* Returns the length of the one name that the message asks for, or 0. Sets named.name. */
static size_t asks_for_host(const uint8_t *data, size_t bytes)
{
	char *name = named.name;
	size_t at = 12, nr = 0;

	if (bytes < 12 || get16(data + 4) != 1)
		return 0;
	while (at < bytes && data[at]) {
		size_t label = data[at++];

		if (label > 63 || at + label > bytes || nr + label + 2 > 255 ||
		    memchr(data + at, '.', label))
			return 0;
		name[nr++] = '.';
		memcpy(name + nr, data + at, label);
		nr += label;
		at += label;
	}
	/* A label may have a zero byte, which no pattern has. */
	for (size_t i = 0; i < nr; i++)
		name[i] = name[i] ?: '?';
	name[nr] = '\0';
	return at < bytes ? nr : 0;
}

static bool host_is_wanted(void)
{
	return regexec(&named_hosts, named.name + 1, 0, NULL, 0) == 0;
}

static void want_host(const uint8_t *address, size_t bytes)
{
	struct dfw_flow_key key = {
		.remote_port = host_is_wanted() ? 0 : DFW_NAME_SLOTS,
		.vlan = DFW_KEY_EXPECTED,
		.protocol = 255,
	};

	if (bytes == 4)
		key.remote.bytes[10] = key.remote.bytes[11] = 0xff;
	memcpy(key.remote.bytes + 16 - bytes, address, bytes);
	if (dfw_address_is_name(&key.remote) || addr_equal(&key.remote, &(struct dfw_addr){}))
		return;
	if (named.nr < DNS_ADDRESSES)
		named_want(key);
	else
		named.vague = true;
}

/* RFC 9460 2.2: priority, target, parameters. */
static void read_hints(const uint8_t *data, size_t bytes)
{
	size_t at = 2;

	while (at < bytes && data[at])
		at += 1 + data[at];
	for (at++; at + 4 <= bytes;) {
		uint32_t key = get16(data + at), length = get16(data + at + 2);
		size_t address = key == 4 ? 4 : key == 6 ? 16 : 0;

		at += 4;
		for (size_t i = 0; address && i + address <= length && at + i + address <= bytes;
		     i += address)
			want_host(data + at + i, address);
		at += length;
	}
}

/* Wants the referral to the name that begins `skip` bytes into the record's data. */
static void want_target(const ns_msg *message, const ns_rr *record, size_t skip)
{
	struct dfw_flow_key key = {.remote_port = host_is_wanted() ? 0 : DFW_NAME_SLOTS,
				   .vlan = DFW_KEY_EXPECTED,
				   .protocol = 255};
	uint8_t text[NS_MAXCDNAME];
	struct dfw_name hash;
	size_t at = 0;

	if (ns_rr_rdlen(*record) <= skip)
		return;
	/* The test of referrals covers the additional section and the names of services. */
	if (skip && (ns_msg_count(*message, ns_s_ar) || named.name[1] == '_'))
		named.vague = true;
	if (ns_msg_count(*message, ns_s_an) > DNS_TARGETS || named.nr >= DNS_ADDRESSES) {
		named.vague = true;
		return;
	}
	if (ns_name_unpack(ns_msg_base(*message), ns_msg_end(*message), ns_rr_rdata(*record) + skip,
			   text, sizeof(text)) < 0 ||
	    !text[0])
		return;
	for (size_t label; (label = text[at]); at += 1 + label) {
		if (memchr(text + at + 1, '.', label))
			return;
		text[at] = '.';
	}
	dfw_name_begin(&hash);
	while (at--)
		dfw_name_take(&hash, text[at] == '*' ? 'X' : (uint8_t)tolower(text[at]));
	dfw_name_address(&hash, DFW_NAME_WHOLE, &key.remote);
	named_want(key);
}

static void read_answers(const uint8_t *data, size_t bytes)
{
	ns_msg message;
	ns_rr record;

	/* The opcode must be QUERY, and the result NOERROR. */
	if (!asks_for_host(data, bytes) || get16(data + 2) & 0x780f)
		return;
	named.vague = ns_initparse(data, (int)bytes, &message) < 0;
	for (int i = 0; !named.vague && i < ns_msg_count(message, ns_s_an); i++) {
		uint64_t ttl;

		if (ns_parserr(&message, ns_s_an, i, &record) < 0) {
			named.vague = true;
			return;
		}
		if (ns_rr_type(record) == ns_t_cname)
			want_target(&message, &record, 0);
		else if (ns_rr_type(record) == ns_t_srv)
			want_target(&message, &record, 6);
		else if (ns_rr_type(record) == ns_t_mx || ns_rr_type(record) == 64 ||
			 ns_rr_type(record) == 65)
			want_target(&message, &record, 2);
		if (ns_rr_type(record) == 64 || ns_rr_type(record) == 65)
			read_hints(ns_rr_rdata(record), ns_rr_rdlen(record));
		else if ((ns_rr_type(record) == ns_t_a && ns_rr_rdlen(record) == 4) ||
			 (ns_rr_type(record) == ns_t_aaaa && ns_rr_rdlen(record) == 16))
			want_host(ns_rr_rdata(record), ns_rr_rdlen(record));
		else
			continue;
		ttl = (ns_rr_ttl(record) < 86400 ? ns_rr_ttl(record) : 86400) * NS_PER_SECOND;
		named.ttl_ns = ttl > named.ttl_ns ? ttl : named.ttl_ns;
	}
}

/* Are these at most six EDNS options of the allowed kinds? */
static bool are_plain_options(const uint8_t *data, size_t bytes)
{
	size_t at = 0;

	for (int nr = 0; nr < 6 && at + 4 <= bytes; nr++) {
		const uint32_t code = get16(data + at), length = get16(data + at + 2);

		if (code < 5 || code == 9 || code > 11 || length > 40)
			return false;
		at += 4 + length;
	}
	return at == bytes && bytes <= 96;
}

/* Is it a query with one question, and at most an OPT record with plain options? `name` is the
 * length of its name. */
static bool is_plain_query(const uint8_t *data, size_t bytes, size_t name)
{
	ns_msg message;
	ns_rr record;

	if (!name || ns_initparse(data, (int)bytes, &message) < 0 || get16(data + 2) & ~0x0130 ||
	    ns_msg_count(message, ns_s_an) || ns_msg_count(message, ns_s_ns) ||
	    ns_msg_count(message, ns_s_ar) > 1 || get16(data + 12 + name + 3) != ns_c_in)
		return false;
	if (!ns_msg_count(message, ns_s_ar))
		return true;
	if (data[12 + name + 5] || ns_parserr(&message, ns_s_ar, 0, &record) < 0 ||
	    ns_rr_type(record) != ns_t_opt || ns_rr_ttl(record) & ~0x8000U)
		return false;
	return are_plain_options(ns_rr_rdata(record), ns_rr_rdlen(record));
}

/* Overwrites a name of so many bytes with x.x.invalid, or as much of that as fits. */
static void mask_name(uint8_t *name, size_t bytes)
{
	memset(name, 'x', bytes);
	if (bytes >= 10) {
		bytes -= 8;
		memcpy(name + bytes, "\7invalid", 8);
	}
	for (; bytes > 3; bytes -= 2)
		name[bytes - 2] = 1;
	name[0] = (uint8_t)(bytes - 1);
}

/* Sends a message under `guard-dns`, by UDP and by TCP. Describes a wrong verdict, or returns
 * NULL. Sets named.passed. */
static const char *query_wrong(const uint8_t *data, size_t bytes)
{
	static uint8_t stream[2 + NAMED_TCP_BYTES];
	struct connection c = call(&vm, 4001, &peer, 53, false);
	const size_t name = asks_for_host(data, bytes);
	const bool plain = is_plain_query(data, bytes, name);
	const char *wrong = NULL;
	struct dfw_revision now;
	struct dfw_vport_config *config = read_active(&now) ? vport_config(0, now.bank) : NULL;

	if (!config)
		abort();
	named.passed = plain && host_is_wanted();
	config->flags |= DFW_VPORT_GUARDS_DNS;
	if (sends_bytes(&vm, 4001, &peer, 53, false, data, bytes) != named.passed)
		wrong = "the guard errs about a datagram";
	if (bytes <= NAMED_TCP_BYTES) {
		put16(stream, (uint32_t)bytes);
		memcpy(stream + 2, data, bytes);
		if (!opens(&c) || says_bytes(&c, 0, stream, 2 + bytes) != plain)
			wrong = "the guard errs about a segment";
		if (plain && !named.passed)
			mask_name(stream + 14, name);
		if (plain && !passed_as(stream, 2 + bytes))
			wrong = "the guard masks a segment wrongly";
	}
	config->flags &= ~(uint32_t)DFW_VPORT_GUARDS_DNS;
	host_forget(0);
	return wrong;
}

/* ---- Both ------------------------------------------------------------------------------------ */

static void named_compare(const struct dfw_flow_key *key, struct dfw_flow *flow, void *data)
{
	(void)data;
	if (!(key->vlan & DFW_KEY_EXPECTED) || (key->protocol == 255 && !dfw_key_is_resolved(key)))
		return;
	for (size_t i = 0; i < named.nr; i++) {
		if (memcmp(&named.wanted[i], key, sizeof(*key)) != 0)
			continue;
		named.found[i] = true;
		if (key->protocol == 255 && !named.vague && !dfw_address_is_name(&key->remote) &&
		    flow->last_seen_ns != host_now_ns + named.ttl_ns)
			named.wrong = "an address is known for another time";
		return;
	}
	if (!named.vague)
		named.wrong = "something is expected that was not named";
}

static inline void named_begin(void)
{
	if (regcomp(&named_hosts, NAMED_REGEX, REG_EXTENDED | REG_ICASE | REG_NOSUB))
		abort();
	enforce("group hosts { " NAMED_HOSTS " }\ntier t {\n helped: allow out to 10.1.0.1 service "
		"ftp, sip, dns\n named: allow out to hosts\n}\n");
}

/* Runs a conversation up to the payload, and sends that. Returns false if it did not pass. */
static bool named_say(enum named_kind kind, const uint8_t *data, size_t bytes)
{
	static uint8_t copy[NAMED_UDP_BYTES];
	struct connection c = call(&vm, 30000, &peer, 21, false);

	switch (kind) {
	case NAMED_FTP_COMMAND:
	case NAMED_FTP_ANSWER: {
		int from = kind == NAMED_FTP_ANSWER;

		return opens(&c) &&
		       passes_bytes(&c, from, c.seq[from], TH_ACK | TH_PSH, data, bytes);
	}
	case NAMED_SIP_REQUEST:
		return sends_bytes(&vm, 5060, &peer, 5060, false, data, bytes);
	case NAMED_SIP_ANSWER:
		return sends(&vm, 5060, &peer, 5060, false, "OPTIONS") &&
		       sends_bytes(&peer, 5060, &vm, 5060, false, data, bytes);
	default:
		memcpy(copy, data, bytes);
		copy[2] &= 0x7f;
		if (!sends_bytes(&vm, 4000, &peer, 53, false, copy, bytes))
			return false;
		copy[2] |= 0x80;
		return sends_bytes(&peer, 53, &vm, 4000, false, copy, bytes);
	}
}

static inline const char *named_wrong(enum named_kind kind, const uint8_t *data, size_t bytes)
{
	size_t max = kind <= NAMED_FTP_ANSWER ? NAMED_TCP_BYTES : NAMED_UDP_BYTES;

	if (bytes > max)
		bytes = max;
	if (bytes < 3)
		return NULL;
	memset(&named, 0, sizeof(named));
	host_forget(0);
	if (kind == NAMED_DNS) {
		named.wrong = query_wrong(data, bytes);
		read_answers(data, bytes);
	} else {
		read_lines(kind, data, bytes);
	}
	if (!named_say(kind, data, bytes))
		return "a payload was dropped";
	host_flows_each(0, true, named_compare, NULL);
	for (size_t i = 0; i < named.nr && !named.vague; i++)
		if (!named.found[i])
			return "a named port or address is not expected";
	return named.wrong;
}

#endif
