// SPDX-License-Identifier: GPL-2.0
/* Looks up ports and protocols by name. A sandboxed child process cannot open /etc/services or
 * /etc/protocols, so it asks its parent to do the lookup. */
#include <netdb.h>

#include "common/system/sandbox.h"
#include "import/netdb_names.h"
#include "common/base/util.h"

#define MAX_NAME 63

struct netdb_entry {
	enum netdb_query query;
	const char *name;
	int value;
};

static void code_netdb_question(struct codec *codec, void *data)
{
	struct netdb_entry *entry = data;

	codec_number(codec, entry->query, NETDB_PROTOCOL_NUMBER);
	codec_string(codec, &entry->name);
}

static void code_netdb_answer(struct codec *codec, void *data)
{
	struct netdb_entry *entry = data;

	codec_plain(codec, entry->value);
}

static int find_port(const char *name)
{
	const struct servent *service = getservbyname(name, NULL);

	return service ? ntohs((uint16_t)service->s_port) : -1;
}

int netdb_lookup(enum netdb_query query, const char *name)
{
	struct netdb_entry entry = {query, name, -1};
	const struct protoent *protocol;

	if (strlen(name) > MAX_NAME)
		return -1;
	if (sandbox_is_child()) {
		sandbox_ask(code_netdb_question, code_netdb_answer, &entry, NULL);
		return entry.value;
	}
	if (query == NETDB_PORT)
		return find_port(name);
	if (query == NETDB_PROTOCOL)
		protocol = getprotobyname(name);
	else
		protocol = getprotobynumber((int)strtol(name, NULL, 10));
	return protocol ? protocol->p_proto : -1;
}

void netdb_answer(struct codec *question, struct codec *answer, void *unused)
{
	struct netdb_entry entry = {};

	(void)unused;
	code_netdb_question(question, &entry);
	entry.value = netdb_lookup(entry.query, entry.name);
	code_netdb_answer(answer, &entry);
}
