// SPDX-License-Identifier: GPL-2.0
/* Lists the device names that are guarded because a vport or a pattern names them. */
#include "loader/guards/named_guard.h"
#include "loader/kernel/nft.h"

#define LIBVIRT_PREFIX "vnet"

static bool has_guarded_prefix(const struct named_guard *guard, const char *name)
{
	dict_for_each_key (prefix, &guard->prefixes)
		if (strncmp(name, prefix, strlen(prefix)) == 0)
			return true;
	return false;
}

static void guard_name(struct named_guard *guard, const char *name)
{
	if (device_name_valid(name) && nft_can_quote(name))
		string_set_add(&guard->names, name);
}

/* nftables needs room for an asterisk behind the prefix. */
static void guard_pattern(struct named_guard *guard, const char *pattern)
{
	const size_t length = strcspn(pattern, "*?[%\\\"");
	char prefix[IF_NAMESIZE - 1];

	snprintf(prefix, sizeof(prefix), "%.*s", (int)length, pattern);
	if (!pattern[length])
		guard_name(guard, pattern);
	else if (length)
		string_set_add(&guard->prefixes, prefix);
}

static void guard_device_key(struct named_guard *guard, const struct device_key *key)
{
	if (key->stable)
		guard_name(guard, key->name);
	else
		string_set_add(&guard->prefixes, LIBVIRT_PREFIX);
}

void named_guard_fill(struct named_guard *guard, const struct guest_devices *devices,
		      const struct vports *vports, bool skips_followed)
{
	for (size_t i = 0; i < CONFIG_PATTERNS; i++)
		guard_pattern(guard, devices->names.patterns[i]);
	list_for_each (key, &devices->keys)
		if (!skips_followed || !key->is_followed)
			guard_device_key(guard, key);
	for (size_t i = 0; i < vports->nr; i++) {
		const struct vport_spec *spec = vports->list[i]->spec;

		if (spec->found && !(skips_followed && spec_follower(spec)) &&
		    !has_guarded_prefix(guard, spec->dev))
			guard_name(guard, spec->dev);
	}
}

void named_guard_free(struct named_guard *guard)
{
	dict_clear(&guard->names);
	dict_clear(&guard->prefixes);
}

bool named_guard_is_empty(const struct named_guard *guard)
{
	return !dict_size(&guard->names) && !dict_size(&guard->prefixes);
}

bool named_guards_equal(const struct named_guard *a, const struct named_guard *b)
{
	return dict_same_keys(&a->names, &b->names) && dict_same_keys(&a->prefixes, &b->prefixes);
}

bool named_guard_covers(const struct named_guard *guard, const struct link_event *link)
{
	const bool has_guarded_kind = streq(link->kind, "tun") || streq(link->kind, "veth");

	return dict_has(&guard->names, link->name) ||
	       (has_guarded_kind && has_guarded_prefix(guard, link->name));
}
