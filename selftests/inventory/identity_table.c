// SPDX-License-Identifier: GPL-2.0
/* The table by which dfw decides who a guest is. */
#include "libdfw/model/vports/identity.h"
#include "libdfw/model/vports/settings.h"
#include "selftests/support/check.h"

#define UUID	   "4214aaaa-0000-4000-8000-000000000001"
#define OTHER_UUID "4214aaaa-0000-4000-8000-000000000002"
#define MAC	   "bc:24:11:00:00:01"
#define OTHER_MAC  "bc:24:11:00:00:02"
#define VRRP_MAC   "00:00:5e:00:01:07"

static struct arena arena;

struct vm {
	const char *id, *uuid, *macs, *name, *owners;
};

static struct identity identity_of(struct vm vm)
{
	return (struct identity){.id = vm.id,
				 .id_lasts = begins_with(vm.id, "libvirt/"),
				 .uuid = vm.uuid,
				 .macs = list_items(&arena, vm.macs),
				 .name = vm.name,
				 .owners = vm.owners};
}

/* Returns a letter for the verdict if the known VM is gone, on a lost host, defined, and runs. */
static const char *verdicts(struct vm known, struct vm seen)
{
	const struct identity first = identity_of(known), second = identity_of(seen);
	char *letters = arena_alloc(&arena, PRESENCE_RUNS_TOO + 2);

	for (enum presence presence = 0; presence <= PRESENCE_RUNS_TOO; presence++)
		letters[presence] = "-?cS"[identity_judge(&first, presence, &second)];
	return letters;
}

#define JUDGED(known, ...) verdicts(known, (struct vm){.id = __VA_ARGS__})

int main(void)
{
	const struct vm guest = {"proxmox/101", UUID, MAC "," VRRP_MAC, "lab", nullptr};
	const struct vm tenants = {"proxmox/101", UUID, MAC, "lab", "ann"};
	const struct vm domain = {"libvirt/" UUID, UUID, MAC, "lab", nullptr};
	const struct vm machine = {nullptr, UUID, MAC, "lab", nullptr};

	TEST("a number with its UUID, or with one of its MACs, is the same VM")
	{
		CHECK_TEXT(JUDGED(guest, "proxmox/101", UUID, OTHER_MAC, "new"), "SSSc");
		CHECK_TEXT(JUDGED(guest, "proxmox/101", OTHER_UUID, "BC:24:11:00:00:01"), "SSSc");
		CHECK_TEXT(JUDGED(domain, "libvirt/" UUID, UUID, OTHER_MAC, "new"), "SSSc");
	}
	TEST("a number with a new UUID and new MACs is a stranger; without a UUID it is doubtful")
	{
		CHECK_TEXT(JUDGED(guest, "proxmox/101", OTHER_UUID, OTHER_MAC, "lab"), "---c");
		CHECK_TEXT(JUDGED(guest, "proxmox/101", nullptr, OTHER_MAC, "lab"), "???c");
		CHECK_TEXT(JUDGED(guest, "proxmox/101", nullptr, OTHER_MAC, "new"), "-??c");
	}
	TEST("under another id, the UUID makes an heir of a VM that is gone, and a MAC a doubt")
	{
		CHECK_TEXT(JUDGED(guest, "proxmox/102", UUID, OTHER_MAC, "new"), "S?cc");
		CHECK_TEXT(JUDGED(domain, "libvirt/" OTHER_UUID, OTHER_UUID, MAC, "lab"), "??cc");
		CHECK_TEXT(JUDGED(guest, "proxmox/102", OTHER_UUID, VRRP_MAC, "lab"), "----");
	}
	TEST("what a tenant chooses neither gives it another's record, nor frees it of its own")
	{
		CHECK_TEXT(JUDGED(guest, "proxmox/102", UUID, MAC, "lab", "bob"), "??cc");
		CHECK_TEXT(JUDGED(tenants, "proxmox/101", UUID, MAC, "lab", "bob"), "?SSc");
		CHECK_TEXT(JUDGED(tenants, "proxmox/101", UUID, OTHER_MAC, "lab", "ann"), "SSSc");
		CHECK_TEXT(JUDGED(tenants, "proxmox/101", OTHER_UUID, OTHER_MAC, "x", "ann"),
			   "???c");
	}
	TEST("a row of an import is known by its UUID, then by a MAC, then by its name")
	{
		CHECK_TEXT(JUDGED(machine, nullptr, UUID, OTHER_MAC, "new"), "SSSS");
		CHECK_TEXT(JUDGED(machine, nullptr, nullptr, MAC, "new"), "SSSS");
		CHECK_TEXT(JUDGED(machine, nullptr, nullptr, nullptr, "lab"), "SSSS");
		CHECK_TEXT(JUDGED(machine, nullptr, OTHER_UUID, MAC, "lab"), "????");
		CHECK_TEXT(JUDGED(machine, nullptr, nullptr, OTHER_MAC, "lab"), "????");
		CHECK_TEXT(JUDGED(machine, nullptr, OTHER_UUID, OTHER_MAC, "lab"), "----");
	}
	TEST("a UUID has one spelling, and those that firmware leaves unset are none")
	{
		CHECK_TEXT(identity_uuid(&arena, "4214AAAA-0000-4000-8000-000000000001"), UUID);
		CHECK(!identity_uuid(&arena, "00000000-0000-0000-0000-000000000000"));
		CHECK(!identity_uuid(&arena, "FFFFFFFF-FFFF-FFFF-FFFF-FFFFFFFFFFFF"));
		CHECK(!identity_uuid(&arena, "none") && !identity_uuid(&arena, nullptr));
	}
	arena_free(&arena);
	return check_done();
}
