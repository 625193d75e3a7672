// SPDX-License-Identifier: GPL-2.0
/* Tests how `dfwctl import` translates the rules of other firewalls. Packets are sent by
 * selftests/netns/import.sh. */
#include "check.h"
#include "ctl/import/firewall.h"
#include "json.h"

static struct firewall firewall;

static void begin(const char *vport)
{
	firewall = (struct firewall){.vport = vport};
}

/* Returns whether the policy contains `text`, and frees the firewall. */
static bool gives(const char *text)
{
	_cleanup_free_ char *error = NULL;
	_cleanup_free_ char *policy = write_policy(&firewall, &error);
	bool right = policy && strstr(policy, text);

	if (!right)
		printf("# is:\n%s\n# wanted:\n%s\n",
		       policy  ? policy
		       : error ? error
			       : "nothing",
		       text);
	firewall_free(&firewall);
	return right;
}

static bool remarks(const char *place, const char *text)
{
	for (size_t i = 0; i < firewall.remarks.nr; i++)
		if (strcmp(firewall.remarks.items[i].place, place) == 0 &&
		    strstr(firewall.remarks.items[i].text, text))
			return true;
	return false;
}

#define FOLLOWS "-A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT\n"
#define CLOSED	"*filter\n:INPUT DROP [0:0]\n:FORWARD DROP [0:0]\n:OUTPUT ACCEPT [0:0]\n"

static void read_v4(const char *rules)
{
	_cleanup_free_ char *text = strdup(rules);

	begin("*");
	read_iptables_text(&firewall, "v4", FAMILY_V4, text);
}

static void test_host_bits(void)
{
	static const struct {
		const char *given, *meant;
	} cases[] = {
		{"192.168.1.10/24", "from 192.168.1.0/24 "},
		{"192.168.1.10/255.255.255.0", "from 192.168.1.0/24 "},
		{"10.1.2.3/31", "from 10.1.2.2/31 "},
	};

	TEST("a prefix with host bits means its network, and no more")
	{
		uint8_t family;
		struct number_range with, without;

		for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
			char rules[256];

			snprintf(rules, sizeof(rules),
				 CLOSED FOLLOWS "-A INPUT -s %s -p tcp --dport 22 -j ACCEPT\n",
				 cases[i].given);
			read_v4(rules);
			CHECK(gives(cases[i].meant));
		}
		CHECK(addresses_parse("2001:db8::/64", &family, &without) == 0);
		CHECK(addresses_parse("2001:db8::10/64", &family, &with) == 0);
		CHECK(family == FAMILY_V6 && with.low == without.low && with.high == without.high);
	}
}

static void test_limits(void)
{
	TEST("a limit on accepted packets stays with the rule")
	{
		read_v4(CLOSED FOLLOWS "-A INPUT -p tcp --dport 22 -m limit --limit 10/min "
				       "--limit-burst 7 -j ACCEPT\n");
		CHECK(gives("service tcp 22 limit 10/minute burst 7"));
	}
	TEST("a rule that drops above a limit limits the later rules")
	{
		read_v4(CLOSED FOLLOWS
			"-A INPUT -p tcp --dport 22 -m hashlimit --hashlimit-above 5/sec "
			"--hashlimit-mode srcip --hashlimit-name x -j DROP\n"
			"-A INPUT -p tcp -m multiport --dports 22,80 -j ACCEPT\n");
		CHECK(gives("service tcp 22 limit 5/second burst 5 per source"));
	}
	TEST("ufw's limit lets no more through than it did")
	{
		read_v4(CLOSED ":stop -\n" FOLLOWS "-A INPUT -p tcp --dport 22 -m recent --set\n"
			       "-A INPUT -p tcp --dport 22 -m recent --update --seconds 30 "
			       "--hitcount 6 -j stop\n"
			       "-A INPUT -p tcp --dport 22 -j ACCEPT\n-A stop -j REJECT\n");
		CHECK(gives("service tcp 22 limit 6/minute burst 2 per source"));
	}
	TEST("a chain that returns within a limit limits its callers' allow rules")
	{
		read_v4(CLOSED ":flood -\n" FOLLOWS "-A INPUT -p tcp --syn -j flood\n"
			       "-A INPUT -p tcp --dport 80 -j ACCEPT\n"
			       "-A flood -m limit --limit 50/sec --limit-burst 100 -j RETURN\n"
			       "-A flood -j DROP\n");
		CHECK(gives("service tcp 80 limit 50/second burst 100"));
	}
}

static void test_states(void)
{
	TEST("a firewall that follows no connections becomes stateless rules")
	{
		read_v4(CLOSED "-A INPUT -p tcp --dport 22 -j ACCEPT\n");
		CHECK(gives("service tcp 22 stateless"));
	}
	TEST("a connection whose answers would be dropped does not begin")
	{
		read_v4(CLOSED "-A INPUT -s 10.9.0.0/16 -j DROP\n" FOLLOWS);
		CHECK(gives("drop out from 0.0.0.0/0 to 10.9.0.0/16"));
	}
}

static void test_unsaid(void)
{
	TEST("an untranslatable rule is left out if it allows, and widened if it drops")
	{
		_cleanup_free_ char *error = NULL;
		_cleanup_free_ char *policy = NULL;

		read_v4(CLOSED FOLLOWS "-A INPUT -m ttl --ttl-gt 9 -p udp --dport 53 -j ACCEPT\n"
				       "-A INPUT -m ttl --ttl-gt 9 -p tcp --dport 25 -j DROP\n"
				       "-A INPUT -p tcp -j ACCEPT\n");
		policy = write_policy(&firewall, &error);
		CHECK(policy && !strstr(policy, "udp 53") && strstr(policy, "service tcp 25"));
		CHECK(remarks("v4:6", "left out") && remarks("v4:7", "drops more"));
		firewall_free(&firewall);
	}
	TEST("rules for a hypervisor itself are not those of its VMs")
	{
		_cleanup_free_ char *text =
			strdup(CLOSED FOLLOWS "-A INPUT -p tcp --dport 8006 -j ACCEPT\n"
					      "-A FORWARD -p tcp --dport 80 -j ACCEPT\n");
		_cleanup_free_ char *error = NULL;
		_cleanup_free_ char *policy = NULL;

		begin(NULL);
		read_iptables_text(&firewall, "v4", FAMILY_V4, text);
		policy = write_policy(&firewall, &error);
		CHECK(policy && !strstr(policy, "8006") && strstr(policy, "tcp 80"));
		CHECK(remarks("v4:2", "filters the host itself"));
		firewall_free(&firewall);
	}
}

/* Returns whether the policy drops SSH from all addresses and lacks the rule for port 80. */
static bool distrusts(const char *set)
{
	_cleanup_free_ char *error = NULL, *policy = NULL;
	char text[512];
	bool right;

	snprintf(text, sizeof(text),
		 "%s" CLOSED FOLLOWS "-A INPUT -p tcp --dport 22 -m set --match-set s src -j DROP\n"
		 "-A INPUT -p tcp --dport 80 -m set ! --match-set s src -j ACCEPT\n"
		 "-A INPUT -p tcp --dport 20:30 -j ACCEPT\n",
		 set);
	read_v4(text);
	policy = write_policy(&firewall, &error);
	right = policy && !strstr(policy, "tcp 80") && remarks("v4:8", "drops more");
	firewall_free(&firewall);
	return right;
}

static void test_sets(void)
{
	TEST("the narrowest entry of an ipset decides, and nomatch excludes")
	{
		read_v4("create s hash:net\nadd s 10.0.0.1\nadd s 10.0.0.0/9 timeout 5 nomatch\n"
			"add s 10.0.0.0/8 comment \"nomatch\"\n" CLOSED FOLLOWS
			"-A INPUT -m set --match-set s src -j ACCEPT\n");
		CHECK(gives("{\n\t10.0.0.1\n\t10.128.0.0/9\n}"));
	}
	TEST("the narrowest entry of a set of Proxmox VE decides")
	{
		begin(NULL);
		read_proxmox_machine(
			&firewall, "[IPSET blacklist]\n10.0.0.1\n!10.0.0.0/9\n10.0.0.0/8\n",
			"[OPTIONS]\nenable: 1\n[RULES]\nIN SSH(ACCEPT)\n", NULL, "100");
		CHECK(gives("{\n\t10.0.0.1\n\t10.128.0.0/9\n}"));
	}
	TEST("a set that no group can express never allows more")
	{
		CHECK(distrusts("create s list:set\nadd s other\n"));
		CHECK(distrusts("create s hash:ip netmask 24\nadd s 10.0.0.0\n"));
	}
}

static void read_json(const char *text,
		      int (*read)(struct firewall *, const char *, const json_t *))
{
	_cleanup_json_ json_t *root = json_loads(text, 0, NULL);

	CHECK(root && read(&firewall, "f", root) == 0);
}

static int read_nft_handles(struct firewall *into, const char *file, const json_t *root)
{
	return read_nft_json(into, file, root, false);
}

#define NFT_INPUT                                                                                 \
	"{\"nftables\": [{\"chain\": {\"family\": \"inet\", \"table\": \"t\", \"name\": \"in\", " \
	"\"hook\": \"input\", \"type\": \"filter\", \"prio\": 0, \"policy\": \"drop\"}},"         \
	"{\"rule\": {\"family\": \"inet\", \"table\": \"t\", \"chain\": \"in\", \"handle\": 4, "  \
	"\"expr\": [{\"match\": {\"op\": \"in\", \"left\": {\"ct\": {\"key\": \"state\"}}, "      \
	"\"right\": \"established\"}}, {\"accept\": null}]}},"

/* The beginning of a rule for TCP port 22. */
#define NFT_SSH                                                                              \
	"{\"rule\": {\"family\": \"inet\", \"table\": \"t\", \"chain\": \"in\", \"expr\": [" \
	"{\"match\": {\"op\": \"==\", \"right\": 22, "                                       \
	"\"left\": {\"payload\": {\"protocol\": \"tcp\", \"field\": \"dport\"}}}}, "

static void test_nft(void)
{
	TEST("a set that changes at run time stays a group, also an empty one")
	{
		begin("*");
		read_json(
			NFT_INPUT
			"{\"set\": {\"family\": \"inet\", \"table\": \"t\", \"name\": \"blocked\", "
			"\"type\": \"ipv4_addr\"}},"
			"{\"rule\": {\"family\": \"inet\", \"table\": \"t\", \"chain\": \"in\", "
			"\"handle\": 5, \"expr\": [{\"match\": {\"op\": \"==\", \"left\": "
			"{\"payload\": "
			"{\"protocol\": \"ip\", \"field\": \"saddr\"}}, \"right\": \"@blocked\"}}, "
			"{\"reject\": null}]}}]}",
			read_nft_handles);
		CHECK(gives("reject in from blocked"));
	}
	TEST("a rule of nftables that drops above a limit limits the later rules")
	{
		begin("*");
		read_json(NFT_INPUT NFT_SSH
			  "{\"limit\": {\"rate\": 9, \"burst\": 3, \"per\": \"minute\", "
			  "\"inv\": true}}, {\"drop\": null}]}}," NFT_SSH "{\"accept\": null}]}}]}",
			  read_nft_handles);
		CHECK(gives("service tcp 22 limit 9/minute burst 3"));
	}
	TEST("an expression that is not known is named by the rule's handle")
	{
		_cleanup_free_ char *error = NULL;
		_cleanup_free_ char *policy = NULL;

		begin("*");
		read_json(NFT_INPUT
			  "{\"rule\": {\"family\": \"inet\", \"table\": \"t\", \"chain\": "
			  "\"in\", \"handle\": 7, \"expr\": [{\"osf\": {}}, "
			  "{\"accept\": null}]}}]}",
			  read_nft_handles);
		policy = write_policy(&firewall, &error);
		CHECK(policy && remarks("f: inet t in, handle 7", "osf"));
		firewall_free(&firewall);
	}
}

static void test_clouds(void)
{
	TEST("the API's security groups have their names, and tags for members")
	{
		begin(NULL);
		read_json("{\"security_groups\": [{\"id\": \"77\", \"name\": \"web servers\", "
			  "\"stateful\": true, \"security_group_rules\": [{\"id\": \"8\", "
			  "\"direction\": \"ingress\", \"ethertype\": \"IPv6\", \"protocol\": "
			  "\"tcp\", "
			  "\"port_range_min\": 80, \"port_range_max\": 81, "
			  "\"remote_group_id\": \"77\"}]}]}",
			  read_openstack_json);
		CHECK(gives("from sg-web-servers service tcp 80-81 applied-to sg-web-servers"));
	}
	TEST("each network card of Proxmox VE is a vport, and a rule may be for one")
	{
		begin(NULL);
		read_proxmox_machine(&firewall, "",
				     "[OPTIONS]\nenable: 1\n[RULES]\nIN SSH(ACCEPT) -i net1\n",
				     "name: a\nnet0: x,firewall=1\nnet1: x,firewall=1\n", "100");
		CHECK(gives(
			"tier input {\n\t100-4: allow in service tcp 22 applied-to vport a:1\n}"));
	}
}

int main(void)
{
	test_host_bits();
	test_limits();
	test_states();
	test_unsaid();
	test_sets();
	test_nft();
	test_clouds();
	return check_done();
}
