// SPDX-License-Identifier: GPL-2.0
/* Changes nftables tables through nft(8), and reads them by netlink. */
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <spawn.h>
#include <sys/wait.h>

#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>

#include "common/base/file.h"
#include "common/base/hash.h"
#include "common/base/log.h"
#include "common/system/netlink.h"
#include "loader/kernel/nft.h"

/* SELinux runs nft in a domain that may read a pipe, but none of dfw's files. cat fills the pipe,
 * since nft would commit the first half of a transaction if dfwd died while writing it. For the
 * same reason a failure of cat leaves a syntax error. */
#define NFT_PIPELINE	  "{ cat \"$0\" || echo '!'; } | nft -f -"
#define COMMAND_NOT_FOUND 127

static int spawn_nft(char *path, bool quiet)
{
	char *arguments[] = {"/bin/sh", "-c", NFT_PIPELINE, path, NULL};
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
	if (r == 0 && WIFEXITED(status) && WEXITSTATUS(status) == COMMAND_NOT_FOUND)
		return -ENOENT;
	if (r == 0 && status)
		return -EIO;
	return r;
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
	if (r == -EIO) {
		if (quiet)
			return r;
		return fail(r, "nft refuses dfw's table; dfwd's log has the reason");
	}
	if (r < 0)
		return fail_errno(r, "cannot run nft");
	return 0;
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

struct nft_answer {
	int error;
	int found;	  /* the number of messages */
	bool dormant;	  /* the table is switched off */
	uint64_t packets; /* the value of a named counter */
};

static int read_nft_answer(const struct nlmsghdr *header, void *data)
{
	const struct attributes all = netlink_attributes(header, sizeof(struct nfgenmsg));
	const struct nlattr *packets =
		NFNL_MSG_TYPE(header->nlmsg_type) == NFT_MSG_NEWOBJ
			? netlink_find(netlink_nest(all, NFTA_OBJ_DATA), NFTA_COUNTER_PACKETS)
			: NULL;
	struct nft_answer *answer = data;

	answer->found++;
	if (packets)
		answer->packets = be64toh(mnl_attr_get_u64(packets));
	if (NFNL_MSG_TYPE(header->nlmsg_type) == NFT_MSG_NEWTABLE)
		answer->dormant =
			be32toh(netlink_number(all, NFTA_TABLE_FLAGS)) & NFT_TABLE_F_DORMANT;
	return MNL_CB_OK;
}

/* Asks for a table, for its rules, or for its `counter`. */
static struct nft_answer ask_nft(uint8_t type, uint8_t family, const char *table,
				 const char *counter)
{
	struct nlmsghdr *request = NETLINK_REQUEST(NFNL_SUBSYS_NFTABLES << 8 | type,
						   struct nfgenmsg, .nfgen_family = family);
	struct nft_answer answer = {};

	/* The first attribute of tables, rules and objects alike is the table's name. */
	mnl_attr_put_strz(request, NFTA_TABLE_NAME, table);
	if (counter) {
		mnl_attr_put_strz(request, NFTA_OBJ_NAME, counter);
		mnl_attr_put_u32(request, NFTA_OBJ_TYPE, htobe32(NFT_OBJECT_COUNTER));
	}
	if (type == NFT_MSG_GETRULE)
		answer.error = netlink_dump(NETLINK_NETFILTER, request, read_nft_answer, &answer);
	else
		answer.error = netlink_ask(NETLINK_NETFILTER, request, read_nft_answer, &answer);
	return answer;
}

bool nft_has_table(uint8_t family, const char *table)
{
	return ask_nft(NFT_MSG_GETTABLE, family, table, NULL).found;
}

int nft_count_rules(uint8_t family, const char *table)
{
	const struct nft_answer rules = ask_nft(NFT_MSG_GETRULE, family, table, NULL);

	if (ask_nft(NFT_MSG_GETTABLE, family, table, NULL).dormant)
		return 0;
	if (rules.error == -EINTR)
		return -EINTR;
	return rules.found;
}

static int sum_elements(const struct nlmsghdr *header, void *data)
{
	const struct attributes all = netlink_attributes(header, sizeof(struct nfgenmsg));
	const struct nlattr *list = netlink_find(all, NFTA_SET_ELEM_LIST_ELEMENTS), *element;
	uint64_t *sum = data;

	if (!list)
		return MNL_CB_OK;
	mnl_attr_for_each_nested(element, list)
	{
		*sum += hash_bytes(0, element, mnl_attr_get_len(element));
	}
	return MNL_CB_OK;
}

int nft_hash_set(uint8_t family, const char *table, const char *set, uint64_t *hash)
{
	struct nlmsghdr *request = NETLINK_REQUEST(NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_GETSETELEM,
						   struct nfgenmsg, .nfgen_family = family);

	mnl_attr_put_strz(request, NFTA_SET_ELEM_LIST_TABLE, table);
	mnl_attr_put_strz(request, NFTA_SET_ELEM_LIST_SET, set);
	*hash = hash_mix(*hash);
	return netlink_dump(NETLINK_NETFILTER, request, sum_elements, hash);
}

bool nft_has_counter(uint8_t family, const char *table, const char *counter)
{
	return ask_nft(NFT_MSG_GETOBJ, family, table, counter).found;
}

uint64_t nft_packets(uint8_t family, const char *table, const char *counter)
{
	return ask_nft(NFT_MSG_GETOBJ, family, table, counter).packets;
}
