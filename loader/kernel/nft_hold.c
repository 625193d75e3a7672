// SPDX-License-Identifier: GPL-2.0
/* Copies a table of nftables, by netlink, into one that only this process can change. */
#include <endian.h>
#include <errno.h>
#include <pthread.h>
#include <string.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>

#include "common/base/arena.h"
#include "common/base/dict.h"
#include "common/base/util.h"
#include "common/system/netlink.h"
#include "loader/kernel/nft_hold.h"

#define HELD_INFIX "/held"

constexpr int COPY_TRIES = 5;
constexpr size_t ELEMENTS_BYTES = 32 << 10; /* in one message */

/* The kernel knows an owner by its socket, so this one is never closed. */
static struct mnl_socket *owner;

static void open_owner(void)
{
	netlink_watch(NETLINK_NETFILTER, 0, &owner);
}

/* ---- Failed copies --------------------------------------------------------------------------- */

/* The errors by "FAMILY TABLE". dfwd's first thread makes copies too. */
static DICT_OF(int) failures;
static pthread_mutex_t failures_lock = PTHREAD_MUTEX_INITIALIZER;

/* Returns `result`. */
static int note_result(uint8_t family, const char *table, int result)
{
	char key[NAME_MAX + 8];

	snprintf(key, sizeof(key), "%u %s", family, table);
	pthread_mutex_lock(&failures_lock);
	if (result < 0)
		*dict_ensure(&failures, key, free) = result;
	else
		dict_remove(&failures, key);
	pthread_mutex_unlock(&failures_lock);
	return result;
}

const char *nft_hold_fault(struct arena *arena)
{
	const char *fault = nullptr;

	pthread_mutex_lock(&failures_lock);
	dict_for_each (error, &failures)
		fault = arena_printf(arena,
				     "a flush of nftables would open devices, since the table %s "
				     "cannot be copied: %s",
				     strchr(dict_key(error), ' ') + 1, strerror(-*error));
	pthread_mutex_unlock(&failures_lock);
	return fault;
}

/* ---- The copy's table ------------------------------------------------------------------------ */

bool nft_is_held_copy(const char *table)
{
	return strstr(table, HELD_INFIX);
}

static struct nlmsghdr *dump_request(void *buffer, uint8_t type, uint8_t family)
{
	const struct nfgenmsg header = {.nfgen_family = family};

	return netlink_request(buffer, NFNL_SUBSYS_NFTABLES << 8 | type, &header, sizeof(header));
}

struct sweep {
	uint8_t family;
	char prefix[NAME_MAX];
	bool takes_own;
};

static int sweep_table(const struct nlmsghdr *message, void *data)
{
	const struct attributes all = netlink_attributes(message, sizeof(struct nfgenmsg));
	const bool is_owned = be32toh(netlink_number(all, NFTA_TABLE_FLAGS)) & NFT_TABLE_F_OWNER;
	const char *name = netlink_text(all, NFTA_TABLE_NAME);
	const struct sweep *sweep = data;
	struct nft_batch batch;

	if (!begins_with(name, sweep->prefix) || (is_owned && !sweep->takes_own))
		return MNL_CB_OK;
	nft_batch_open(&batch, sweep->family, name, is_owned ? owner : nullptr);
	nft_batch_put(&batch, NFT_MSG_DELTABLE, 0);
	(void)nft_batch_commit(&batch); /* it fails for the copy of another process */
	return MNL_CB_OK;
}

/* Deletes the copies without an owner, and on request our own. */
static void sweep_copies(uint8_t family, const char *table, bool takes_own)
{
	struct sweep sweep = {.family = family, .takes_own = takes_own};

	snprintf(sweep.prefix, sizeof(sweep.prefix), "%s" HELD_INFIX, table);
	for (int tries = 0; tries < COPY_TRIES; tries++)
		if (netlink_dump(NETLINK_NETFILTER,
				 dump_request((uint32_t[16]){}, NFT_MSG_GETTABLE, family),
				 sweep_table, &sweep) != -EINTR)
			break;
}

void nft_sweep_copies(uint8_t family, const char *table)
{
	sweep_copies(family, table, false);
}

void nft_release(uint8_t family, const char *table)
{
	sweep_copies(family, table, owner != nullptr);
	note_result(family, table, 0);
}

static void put_owned_table(struct nft_batch *batch)
{
	mnl_attr_put_u32(nft_batch_put(batch, NFT_MSG_NEWTABLE, NLM_F_CREATE), NFTA_TABLE_FLAGS,
			 htobe32(NFT_TABLE_F_OWNER));
}

static int begin_copy(struct nft_batch *batch, uint8_t family, const char *table)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	char name[NAME_MAX];

	pthread_once(&once, open_owner);
	if (!owner)
		return -EPROTONOSUPPORT;
	snprintf(name, sizeof(name), "%s" HELD_INFIX "%u ", table, mnl_socket_get_portid(owner));
	nft_batch_open(batch, family, name, owner);
	put_owned_table(batch);
	nft_batch_put(batch, NFT_MSG_DELTABLE, 0);
	put_owned_table(batch);
	return 0;
}

int nft_hold_written(uint8_t family, const char *table, nft_table_writer *write, void *data)
{
	struct nft_batch batch;
	int r = begin_copy(&batch, family, table);

	if (r == 0)
		r = write(&batch, data);
	if (r == -ENODEV) /* nothing is left to protect */
		return r;
	return note_result(family, table, r);
}

/* ---- Its contents ---------------------------------------------------------------------------- */

struct copier {
	struct nft_batch batch;
	const char *table; /* the original */
	struct arena arena;
	LIST_OF(const char *) sets;
	LIST_OF(const struct nlattr *) elements; /* of one set */
};

/* The attributes to copy. A dump has others, such as handles, that a request must not have. */
static const uint32_t copied_attributes[NFT_MSG_MAX] = {
	[NFT_MSG_NEWCHAIN] =
		1U << NFTA_CHAIN_NAME | 1U << NFTA_CHAIN_POLICY | 1U << NFTA_CHAIN_TYPE,
	[NFT_MSG_NEWOBJ] = 1U << NFTA_OBJ_NAME | 1U << NFTA_OBJ_TYPE | 1U << NFTA_OBJ_DATA,
	[NFT_MSG_NEWSET] = 1U << NFTA_SET_NAME | 1U << NFTA_SET_FLAGS | 1U << NFTA_SET_KEY_TYPE |
			   1U << NFTA_SET_KEY_LEN | 1U << NFTA_SET_DESC | 1U << NFTA_SET_USERDATA,
	[NFT_MSG_NEWRULE] = 1U << NFTA_RULE_CHAIN | 1U << NFTA_RULE_EXPRESSIONS,
};

static void copy_attribute(struct nlmsghdr *to, const struct nlattr *attribute)
{
	mnl_attr_put(to, attribute->nla_type, mnl_attr_get_payload_len(attribute),
		     mnl_attr_get_payload(attribute));
}

/* The original's chain comes first, and so counts the drops. */
static void copy_hook(struct nlmsghdr *chain, const struct nlattr *hook)
{
	struct nlattr *nest = mnl_attr_nest_start(chain, NFTA_CHAIN_HOOK);
	const struct nlattr *one;

	mnl_attr_for_each_nested (one, hook)
		if (mnl_attr_get_type(one) == NFTA_HOOK_PRIORITY)
			mnl_attr_put_u32(chain, NFTA_HOOK_PRIORITY,
					 htobe32(be32toh(mnl_attr_get_u32(one)) + 1));
		else
			copy_attribute(chain, one);
	mnl_attr_nest_end(chain, nest);
}

static int copy_part(const struct nlmsghdr *message, void *data)
{
	const struct attributes all = netlink_attributes(message, sizeof(struct nfgenmsg));
	const uint16_t type = NFNL_MSG_TYPE(message->nlmsg_type);
	struct copier *copier = data;
	struct nlmsghdr *copy;

	if (type >= NFT_MSG_MAX || !streq(netlink_text(all, NFTA_TABLE_NAME), copier->table))
		return MNL_CB_OK;
	copy = nft_batch_put(&copier->batch, type, NLM_F_CREATE | NLM_F_APPEND);
	for (uint16_t attribute = 0; attribute < 32; attribute++)
		if (copied_attributes[type] & 1U << attribute && netlink_find(all, attribute))
			copy_attribute(copy, netlink_find(all, attribute));
	if (type == NFT_MSG_NEWCHAIN && netlink_find(all, NFTA_CHAIN_HOOK))
		copy_hook(copy, netlink_find(all, NFTA_CHAIN_HOOK));
	if (type == NFT_MSG_NEWSET) {
		*list_push(&copier->arena, &copier->sets) =
			arena_strdup(&copier->arena, netlink_text(all, NFTA_SET_NAME));
		mnl_attr_put_u32(copy, NFTA_SET_ID, htobe32((uint32_t)copier->sets.nr));
	}
	return MNL_CB_OK;
}

static int copy_parts(struct copier *copier, uint8_t type)
{
	struct nlmsghdr *request = dump_request((uint32_t[128]){}, type, copier->batch.family);

	mnl_attr_put_strz(request, NFTA_TABLE_NAME, copier->table);
	return netlink_dump(NETLINK_NETFILTER, request, copy_part, copier);
}

static int collect_elements(const struct nlmsghdr *message, void *data)
{
	const struct attributes all = netlink_attributes(message, sizeof(struct nfgenmsg));
	const struct nlattr *list = netlink_find(all, NFTA_SET_ELEM_LIST_ELEMENTS), *element;
	struct copier *copier = data;

	if (!list)
		return MNL_CB_OK;
	mnl_attr_for_each_nested (element, list)
		*list_push(&copier->arena, &copier->elements) =
			arena_copy(&copier->arena, element, element->nla_len);
	return MNL_CB_OK;
}

static struct attributes inside(const struct nlattr *nest)
{
	return (struct attributes){mnl_attr_get_payload(nest), (const char *)nest + nest->nla_len};
}

static bool ends_interval(const struct nlattr *element)
{
	return be32toh(netlink_number(inside(element), NFTA_SET_ELEM_FLAGS)) &
	       NFT_SET_ELEM_INTERVAL_END;
}

/* The kernel takes intervals in ascending order, and dumps them in another. */
static int compare_elements(const void *left, const void *right)
{
	const struct nlattr *a = *(const struct nlattr *const *)left;
	const struct nlattr *b = *(const struct nlattr *const *)right;
	const struct attributes a_key = netlink_nest(inside(a), NFTA_SET_ELEM_KEY);
	const struct attributes b_key = netlink_nest(inside(b), NFTA_SET_ELEM_KEY);
	const int order = memcmp(a_key.start, b_key.start, (size_t)(a_key.end - a_key.start));

	if (order)
		return order;
	return COMPARE(ends_interval(b), ends_interval(a));
}

/* Puts the elements from *next on into one message, and never splits an interval. */
static void put_elements(struct copier *copier, const char *set, size_t *next)
{
	struct nlmsghdr *message = nft_batch_put(&copier->batch, NFT_MSG_NEWSETELEM, NLM_F_CREATE);
	struct nlattr *list;

	mnl_attr_put_strz(message, NFTA_SET_ELEM_LIST_SET, set);
	list = mnl_attr_nest_start(message, NFTA_SET_ELEM_LIST_ELEMENTS);
	for (; *next < copier->elements.nr; ++*next) {
		const struct nlattr *element = copier->elements.items[*next];

		if (message->nlmsg_len > ELEMENTS_BYTES && !ends_interval(element))
			break;
		copy_attribute(message, element);
	}
	mnl_attr_nest_end(message, list);
}

static int copy_elements(struct copier *copier, const char *set)
{
	struct nlmsghdr *request =
		dump_request((uint32_t[256]){}, NFT_MSG_GETSETELEM, copier->batch.family);
	int r;

	mnl_attr_put_strz(request, NFTA_SET_ELEM_LIST_TABLE, copier->table);
	mnl_attr_put_strz(request, NFTA_SET_ELEM_LIST_SET, set);
	copier->elements.nr = 0;
	r = netlink_dump(NETLINK_NETFILTER, request, collect_elements, copier);
	if (r < 0)
		return r;
	list_sort(&copier->elements, compare_elements);
	for (size_t next = 0; next < copier->elements.nr;)
		put_elements(copier, set, &next);
	return 0;
}

static int copy_contents(struct copier *copier)
{
	int r = copy_parts(copier, NFT_MSG_GETCHAIN);

	if (r == 0)
		r = copy_parts(copier, NFT_MSG_GETOBJ);
	if (r == 0)
		r = copy_parts(copier, NFT_MSG_GETSET);
	for (size_t i = 0; i < copier->sets.nr && r == 0; i++)
		r = copy_elements(copier, copier->sets.items[i]);
	if (r == 0)
		r = copy_parts(copier, NFT_MSG_GETRULE);
	return r;
}

static int hold_once(uint8_t family, const char *table)
{
	struct copier copier = {.table = table};
	uint64_t before, after;
	int r;

	if (nft_rules_version(family, table, &before) < 0 || !before)
		return -EAGAIN;
	r = begin_copy(&copier.batch, family, table);
	if (r < 0)
		return r;
	r = copy_contents(&copier);
	arena_free(&copier.arena);
	/* A flush between two of the dumps would leave a copy without rules. */
	if (nft_rules_version(family, table, &after) < 0 || after != before || r == -EINTR)
		r = -EAGAIN;
	if (r == 0)
		return nft_batch_commit(&copier.batch);
	nft_batch_abort(&copier.batch);
	return r;
}

int nft_hold(uint8_t family, const char *table)
{
	int r = -EAGAIN;

	for (int tries = 0; tries < COPY_TRIES && r == -EAGAIN; tries++)
		r = hold_once(family, table);
	if (r == -EAGAIN)
		return r;
	/* An outdated copy could block what the original has opened. */
	if (r < 0)
		sweep_copies(family, table, owner != nullptr);
	return note_result(family, table, r);
}
