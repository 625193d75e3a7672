// SPDX-License-Identifier: GPL-2.0
/* Keeps the tc filters that block unfiltered macvtaps at their lower devices. */
#include <errno.h>
#include <linux/if_ether.h>
#include <linux/pkt_cls.h>

#include "common/base/addr.h"
#include "common/base/log.h"
#include "loader/guards/macvtap_guard.h"
#include "loader/hooks/filters.h"
#include "loader/hooks/hooks.h"
#include "loader/hooks/instructions.h"
#include "loader/kernel/maps.h"

#define MAX_MACS (4 * DFW_MAX_VPORTS) /* also those of vports that have migrated away */

/* Loads the program that judges a frame by the MAC at `offset`. */
static int load_filter(const struct macvtap_guard *guard, int offset)
{
	const struct bpf_insn program[] = {
		INSN_SET(BPF_REG_2, offset),
		INSN_SET_STACK(BPF_REG_3, -8),
		INSN_SET(BPF_REG_4, ETH_ALEN),
		INSN_CALL(BPF_FUNC_skb_load_bytes),
		INSN_SET_MAP(BPF_REG_1, BPF_PSEUDO_MAP_FD, guard->macs),
		INSN_SET_STACK(BPF_REG_2, -8),
		INSN_CALL(BPF_FUNC_map_lookup_elem),
		INSN_SKIP(BPF_JEQ, BPF_REG_0, 0, 7),
		INSN_COPY(BPF_REG_2, BPF_REG_0),
		INSN_SET_MAP(BPF_REG_1, BPF_PSEUDO_MAP_FD, guard->living),
		INSN_CALL(BPF_FUNC_map_lookup_elem),
		INSN_SKIP(BPF_JNE, BPF_REG_0, 0, 2),
		INSN_SET(BPF_REG_0, TC_ACT_SHOT),
		INSN_EXIT,
		INSN_SET(BPF_REG_0, TC_ACT_UNSPEC),
		INSN_EXIT,
	};

	return LOAD_INSTRUCTIONS("dfw_macvtaps", program);
}

static void close_maps(struct macvtap_guard *guard)
{
	cleanup_close(&guard->macs);
	cleanup_close(&guard->living);
	cleanup_close(&guard->programs[0]);
	cleanup_close(&guard->programs[1]);
	guard->has_maps = false;
}

/* Each dfwd has maps of its own. Those of the previous one work until its filters are replaced. */
static int make_maps(struct macvtap_guard *guard)
{
	LIBBPF_OPTS(bpf_map_create_opts, sparse, .map_flags = BPF_F_NO_PREALLOC);
	int r;

	if (guard->has_maps)
		return 0;
	guard->living = guard->programs[0] = guard->programs[1] = -1;
	r = guard->macs = bpf_map_create(BPF_MAP_TYPE_HASH, "macvtap_macs", ETH_ALEN,
					 sizeof(uint32_t), MAX_MACS, &sparse);
	if (r >= 0)
		r = guard->living =
			bpf_map_create(BPF_MAP_TYPE_DEVMAP_HASH, "macvtaps", sizeof(uint32_t),
				       sizeof(uint32_t), MAX_MACS, NULL);
	if (r >= 0)
		r = guard->programs[0] = load_filter(guard, offsetof(struct ethhdr, h_dest));
	if (r >= 0)
		r = guard->programs[1] = load_filter(guard, offsetof(struct ethhdr, h_source));
	if (r < 0) {
		close_maps(guard);
		return r;
	}
	guard->has_maps = true;
	return 0;
}

/* `ifindex` is the filtered device with this MAC, or 0. */
static int put_mac(const struct macvtap_guard *guard, const uint8_t *mac, uint32_t ifindex)
{
	uint32_t present;
	int r = 0;

	if (ifindex && map_get(guard->living, &ifindex, &present) < 0)
		r = map_put(guard->living, &ifindex, &ifindex);
	if (r == -EINVAL) /* the device has just gone */
		r = 0;
	if (r == 0 && (map_get(guard->macs, mac, &present) < 0 || present != ifindex))
		r = map_put(guard->macs, mac, &ifindex);
	return r;
}

void macvtap_guard_admit(const struct macvtap_guard *guard, const struct link_event *link)
{
	if (guard->has_maps && link->reversed)
		put_mac(guard, link->mac, link->ifindex);
}

struct guarded_macs {
	DICT_OF(uint32_t); /* as the map `macs`, by the text of the MAC */
};

static void list_macs(struct guarded_macs *wanted, const struct device_places *places,
		      const struct guard_scan *scan)
{
	char text[MAC_TEXT_LEN];

	list_for_each (place, &places->list)
		if (place->is_macvtap)
			dict_ensure(wanted, place->mac, free);
	for (size_t i = 0; i < scan->table.nr; i++) {
		const struct link_event *link = &scan->table.links[i];
		uint32_t *ifindex;

		if (!link->reversed || !scan->devices[i].filtered)
			continue;
		ifindex = dict_get(wanted, mac_format(link->mac, text));
		if (ifindex)
			*ifindex = link->ifindex;
	}
}

static int write_macs(const struct macvtap_guard *guard, const struct guarded_macs *wanted)
{
	uint8_t mac[ETH_ALEN], next[ETH_ALEN];
	bool has_next = bpf_map_get_next_key(guard->macs, NULL, next) == 0;
	char text[MAC_TEXT_LEN];
	int r = 0;

	while (has_next && r == 0) {
		memcpy(mac, next, sizeof(mac));
		has_next = bpf_map_get_next_key(guard->macs, mac, next) == 0;
		if (!dict_has(wanted, mac_format(mac, text)))
			r = map_remove(guard->macs, mac);
	}
	dict_for_each (ifindex, wanted)
		if (r == 0 && mac_parse(dict_key(ifindex), mac) == 0)
			r = put_mac(guard, mac, *ifindex);
	return r;
}

static bool has_ifindex(const struct ifindex_list *list, uint32_t ifindex)
{
	list_for_each (one, list)
		if (*one == ifindex)
			return true;
	return false;
}

/* Lists the places' lower devices that exist. The caller frees the items. */
static struct ifindex_list find_lowers(const struct device_places *places)
{
	struct ifindex_list lowers = {};
	struct string_set names = {};

	list_for_each (place, &places->list)
		if (place->is_macvtap)
			string_set_add(&names, place->on);
	dict_for_each_key (name, &names) {
		const uint32_t ifindex = links_index(name);

		if (ifindex)
			*list_push(NULL, &lowers) = ifindex;
	}
	dict_clear(&names);
	return lowers;
}

static bool has_filters(uint32_t ifindex)
{
	return tc_filter_exists(ifindex, false, FILTER_MACVTAPS) &&
	       tc_filter_exists(ifindex, true, FILTER_MACVTAPS);
}

/* A device that fails does not hold up the others. */
static int move_filters(struct macvtap_guard *guard, const struct device_places *places,
			const char *run_dir)
{
	struct ifindex_list lowers = find_lowers(places);
	int r = 0;

	list_for_each (ifindex, &guard->lowers)
		if (!has_ifindex(&lowers, *ifindex))
			hooks_guard_macvtaps_end(run_dir, *ifindex);
	list_for_each (ifindex, &lowers) {
		int one = 0;

		if (!guard->has_attached || !has_filters(*ifindex))
			one = hooks_guard_macvtaps(run_dir, *ifindex, guard->programs);
		if (one < 0)
			r = one;
	}
	free(guard->lowers.items);
	guard->lowers = lowers;
	guard->has_attached = r == 0 && lowers.nr;
	return r;
}

int macvtap_guard_update(struct macvtap_guard *guard, const struct device_places *places,
			 const struct guard_scan *scan, const char *run_dir)
{
	struct guarded_macs wanted = {};
	int r = 0;

	list_macs(&wanted, places, scan);
	if (dict_size(&wanted))
		r = make_maps(guard);
	if (r == 0 && guard->has_maps)
		r = write_macs(guard, &wanted);
	dict_clear(&wanted);
	if (r == 0)
		r = move_filters(guard, places, run_dir);
	snprintf(guard->fault, sizeof(guard->fault), "%s", r < 0 ? hooks_strerror(r) : "");
	if (r < 0)
		return fail(r, "cannot guard the macvtaps: %s", guard->fault);
	return 0;
}

void macvtap_guard_inherit(struct macvtap_guard *guard, const struct device_places *places)
{
	guard->lowers = find_lowers(places);
}

bool macvtap_guard_is_missing(const struct device_places *places)
{
	struct ifindex_list lowers = find_lowers(places);
	bool is_missing = false;

	list_for_each (ifindex, &lowers)
		is_missing |= !has_filters(*ifindex);
	free(lowers.items);
	return is_missing;
}

int macvtap_guard_end(const char *run_dir)
{
	_cleanup_link_table_ struct link_table table = {};
	int r = link_table_read(&table);

	for (size_t i = 0; i < table.nr && r == 0; i++)
		if (tc_filter_exists(table.links[i].ifindex, false, FILTER_MACVTAPS))
			r = hooks_guard_macvtaps_end(run_dir, table.links[i].ifindex);
	return r;
}

void macvtap_guard_close(struct macvtap_guard *guard)
{
	if (guard->has_maps)
		close_maps(guard);
	free(guard->lowers.items);
	*guard = (struct macvtap_guard){};
}
