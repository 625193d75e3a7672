// SPDX-License-Identifier: GPL-2.0
/* Weighs a platform's id, the SMBIOS UUID, the MACs and the name of two VMs against each other. */
#include <strings.h>

#include <dfw/mac.h>

#include "common/base/addr.h"
#include "common/base/uuid.h"
#include "libdfw/model/vports/identity.h"

struct evidence {
	bool same_uuid;
	bool other_uuid; /* both have one, and they differ */
	bool same_mac;
	bool same_name;
	bool same_tenants;
	bool other_tenants; /* a tenant can edit the guest who could not edit the known VM */
};

static bool is_given(const char *text)
{
	return text && text[0];
}

/* A virtual MAC, such as VRRP's, belongs to no single VM. */
static bool have_common_mac(const struct string_list *known, const struct string_list *seen)
{
	list_for_each (mac, seen) {
		uint8_t bytes[6];

		if (mac_parse(*mac, bytes) < 0 || mac_shared(bytes))
			continue;
		list_for_each (other, known)
			if (strcasecmp(*mac, *other) == 0)
				return true;
	}
	return false;
}

static struct evidence compare(const struct identity *known, const struct identity *seen)
{
	const bool have_uuids = is_given(known->uuid) && is_given(seen->uuid);
	const bool same_uuid = have_uuids && strcasecmp(known->uuid, seen->uuid) == 0;
	const bool same_tenants = seen->owners && streq(known->owners, seen->owners);

	return (struct evidence){
		.same_uuid = same_uuid,
		.other_uuid = have_uuids && !same_uuid,
		.same_mac = have_common_mac(&known->macs, &seen->macs),
		.same_name = is_given(seen->name) && streq(known->name, seen->name),
		.same_tenants = same_tenants,
		.other_tenants = seen->owners && !same_tenants,
	};
}

/* A platform may give the number of a deleted guest to the next one. */
static enum identity_verdict judge_same_number(struct evidence evidence, enum presence presence)
{
	if (evidence.same_uuid || evidence.same_mac) {
		if (evidence.other_tenants && presence == PRESENCE_GONE)
			return IDENTITY_DOUBTFUL;
		return IDENTITY_SAME;
	}
	/* A tenant must not shed a denial by changing all that it can choose. */
	if (evidence.same_tenants)
		return IDENTITY_DOUBTFUL;
	if (evidence.other_uuid)
		return IDENTITY_STRANGER;
	if (evidence.same_name || presence != PRESENCE_GONE)
		return IDENTITY_DOUBTFUL;
	return IDENTITY_STRANGER;
}

static enum identity_verdict judge_other_id(struct evidence evidence, enum presence presence,
					    bool is_tenants)
{
	if (!evidence.same_uuid && !evidence.same_mac)
		return IDENTITY_STRANGER;
	if (presence >= PRESENCE_DEFINED)
		return IDENTITY_COPY;
	if (evidence.same_uuid && presence == PRESENCE_GONE && !is_tenants)
		return IDENTITY_SAME;
	return IDENTITY_DOUBTFUL;
}

/* An operator vouches for the rows of an import. `have_macs` says that both list some. */
static enum identity_verdict judge_row(struct evidence evidence, bool have_macs)
{
	if (evidence.same_uuid)
		return IDENTITY_SAME;
	if (evidence.other_uuid)
		return evidence.same_mac ? IDENTITY_DOUBTFUL : IDENTITY_STRANGER;
	if (evidence.same_mac)
		return IDENTITY_SAME;
	if (!evidence.same_name)
		return IDENTITY_STRANGER;
	return have_macs ? IDENTITY_DOUBTFUL : IDENTITY_SAME;
}

enum identity_verdict identity_judge(const struct identity *known, enum presence presence,
				     const struct identity *seen)
{
	const struct evidence evidence = compare(known, seen);

	if (!known->id && !seen->id)
		return judge_row(evidence, known->macs.nr && seen->macs.nr);
	if (!streq(known->id, seen->id))
		return judge_other_id(evidence, presence, seen->owners != nullptr);
	if (presence == PRESENCE_RUNS_TOO)
		return IDENTITY_COPY;
	if (seen->id_lasts)
		return IDENTITY_SAME;
	return judge_same_number(evidence, presence);
}

const char *identity_uuid(struct arena *arena, const char *text)
{
	static constexpr uint8_t unset[16] = {};
	uint8_t uuid[16];

	if (!text || uuid_parse(arena_lower(arena, text), uuid) < 0)
		return nullptr;
	/* SMBIOS 3.4, 7.2.1: all zeros and all ones say that there is none. */
	if (memcmp(uuid, unset, sizeof(uuid)) == 0 || !text[strspn(text, "fF-")])
		return nullptr;
	return uuid_format(uuid, arena_alloc(arena, UUID_TEXT_LEN));
}
