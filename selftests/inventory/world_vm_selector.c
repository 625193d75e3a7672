// SPDX-License-Identifier: GPL-2.0
/* The selectors `vm` and `nocase`, and the problem of a tag that only resembles a tested one. */
#define PER_PROCESS thread_local
#include "selftests/support/dfwd_forge.h"
#include "selftests/support/world/world.h"

#define RULES                                                       \
	"default in drop\ndefault out allow\n"                      \
	"group vm { 10.77.0.60 }\n"                                 \
	"whole: allow in from vm pay.corp.example service tcp 80\n" \
	"pattern: allow in from vm PAY* nocase service tcp 81\n"    \
	"exact: allow in from vm PAY* service tcp 82\n"             \
	"old: allow in from vm service tcp 83\n"                    \
	"any-case: allow in from tag Env=PROD nocase service tcp 84\n"

int main(void)
{
	world_is_sleepy = true;
	TEST("a host has a VM with two NICs, and a machine outside")
	{
		host = &hosts[0];
		host_begin();
		CHECK(dfwd_start() && adds_vport(1, ""));
		CHECK(adds_vport(2, "--vm pay.corp.example --tag env=prod"));
		CHECK(does("vport add nic --dev nic --mac 02:00:00:00:77:03 --ip 10.77.0.3 --vm "
			   "pay.corp.example"));
		CHECK(does("machine add pay2 --ip 10.77.0.50 --tag env=test"));
		CHECK(enforces(RULES));
	}
	TEST("`vm` selects all NICs of the VM, and nothing else")
	{
		CHECK(reaches(2, 1, 80) && reaches(3, 1, 80));
		CHECK(!reaches(50, 1, 80) && !reaches(51, 1, 80));
	}
	TEST("a pattern also selects a machine outside, and case counts without `nocase`")
	{
		CHECK(reaches(3, 1, 81) && reaches(50, 1, 81) && !reaches(51, 1, 81));
		CHECK(!reaches(3, 1, 82) && !reaches(50, 1, 82));
		CHECK(reaches(2, 1, 84) && !reaches(50, 1, 84));
	}
	TEST("a group may still be called vm")
	{
		CHECK(reaches(60, 1, 83) && !reaches(2, 1, 83));
	}
	TEST("a NIC that leaves its VM leaves its rules")
	{
		CHECK(does("vport set nic --vm other"));
		CHECK(!reaches(3, 1, 80) && reaches(2, 1, 80));
	}
	TEST("commands take the name with its dots, and without")
	{
		CHECK(shows("vm show pay.corp.example", "vm2"));
		CHECK(shows("vm show pay_corp_example", "vm2"));
		CHECK(does("quarantine pay.corp.example") &&
		      shows("vport list", "vm2*quarantined"));
		CHECK(does("unquarantine pay.corp.example") && does("vport list"));
		CHECK(!has_words(printed, "quarantined"));
	}
	TEST("a tag that only resembles the policy's fails status")
	{
		CHECK(enforces(RULES "apart: drop from tag env=prod\n"));
		CHECK(dfwctl("-j status") >= 0 && !has_words(printed, "tag-look-alike"));
		CHECK(enforces(RULES "apart: drop from tag env=prod, tag env=Test\n"));
		CHECK(fails("status", 1, "\"env=test\" does not match env=Test"));
	}
	return cluster_end();
}
