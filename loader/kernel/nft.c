// SPDX-License-Identifier: GPL-2.0
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <spawn.h>
#include <sys/wait.h>

#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>

#include "file.h"
#include "log.h"
#include "netlink.h"
#include "nft.h"
#include "util.h"

static int spawn_nft(char *path, bool quiet)
{
	char *arguments[] = {"nft", "-f", path, NULL};
	posix_spawn_file_actions_t actions;
	int r, status = 0;
	pid_t child;

	posix_spawn_file_actions_init(&actions);
	if (quiet)
		posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
	r = -posix_spawnp(&child, arguments[0], &actions, NULL, arguments, environ);
	posix_spawn_file_actions_destroy(&actions);
	if (r == 0 && waitpid(child, &status, 0) < 0)
		r = -errno;
	return r == 0 && status ? -EIO : r;
}

int nft_run(const char *run_dir, const char *text, bool quiet)
{
	char path[PATH_MAX];
	int r;

	snprintf(path, sizeof(path), "%s/commands.nft", run_dir);
	r = file_replace(path, text, strlen(text));
	if (r < 0)
		return fail_errno(r, "%s", path);
	r = spawn_nft(path, quiet);
	unlink(path);
	if (r == -ENOENT)
		return fail(r, "nft(8) is missing: install nftables");
	if (r == -EIO)
		return quiet ? r : fail(r, "nft refuses dfw's table; dfwd's log has the reason");
	return r < 0 ? fail_errno(r, "cannot run nft") : 0;
}

/* nft has no escape for a quote. An asterisk is a wildcard, and a backslash may escape one. */
static size_t nft_literal_length(const char *name)
{
	return strcspn(name, "\"*\\");
}

bool nft_can_quote(const char *name)
{
	return !name[nft_literal_length(name)];
}

bool nft_can_match(const char *pattern)
{
	const size_t length = nft_literal_length(pattern);

	return length && (!pattern[length] || strcmp(pattern + length, "*") == 0);
}

/* The first attribute of tables, rules and objects alike is the table's name. */
static struct nlmsghdr *begin_nft_request(char *buffer, uint16_t type, uint8_t family,
					  const char *table)
{
	struct nlmsghdr *request = mnl_nlmsg_put_header(buffer);
	struct nfgenmsg *message = mnl_nlmsg_put_extra_header(request, sizeof(*message));

	request->nlmsg_type = (uint16_t)(NFNL_SUBSYS_NFTABLES << 8 | type);
	message->nfgen_family = family;
	mnl_attr_put_strz(request, NFTA_TABLE_NAME, table);
	return request;
}

static int note_nft_answer(const struct nlmsghdr *header, void *data)
{
	(void)header;
	*(bool *)data = true;
	return MNL_CB_OK;
}

bool nft_has_table(uint8_t family, const char *table)
{
	char buffer[256] = {};
	bool found = false;

	netlink_ask(NETLINK_NETFILTER, begin_nft_request(buffer, NFT_MSG_GETTABLE, family, table),
		    note_nft_answer, &found);
	return found;
}

bool nft_has_rules(uint8_t family, const char *table)
{
	char buffer[256] = {};
	bool found = false;

	netlink_dump(NETLINK_NETFILTER, begin_nft_request(buffer, NFT_MSG_GETRULE, family, table),
		     note_nft_answer, &found);
	return found;
}

static int read_nft_counter(const struct nlmsghdr *header, void *data)
{
	struct nlattr *attribute, *inner;

	mnl_attr_for_each(attribute, header, sizeof(struct nfgenmsg))
	{
		if (mnl_attr_get_type(attribute) != NFTA_OBJ_DATA)
			continue;
		mnl_attr_for_each_nested(inner, attribute)
		{
			if (mnl_attr_get_type(inner) == NFTA_COUNTER_PACKETS)
				*(uint64_t *)data = be64toh(mnl_attr_get_u64(inner));
		}
	}
	return MNL_CB_OK;
}

uint64_t nft_packets(uint8_t family, const char *table, const char *counter)
{
	char buffer[256] = {};
	struct nlmsghdr *request = begin_nft_request(buffer, NFT_MSG_GETOBJ, family, table);
	uint64_t packets = 0;

	mnl_attr_put_strz(request, NFTA_OBJ_NAME, counter);
	mnl_attr_put_u32(request, NFTA_OBJ_TYPE, htobe32(NFT_OBJECT_COUNTER));
	netlink_ask(NETLINK_NETFILTER, request, read_nft_counter, &packets);
	return packets;
}
