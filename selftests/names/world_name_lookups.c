// SPDX-License-Identifier: GPL-2.0
/* A VM that has cached an address and never asks again keeps its right, because dfwd asks for it:
 * through changes of its rules, an outage of its resolver, restarts, a move and a failover. */
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_dns.h"
#include "selftests/support/world/world.h"

#define TIMEOUT 16 /* seconds after which an unused address expires */
#define NO_NAMES                                                                                   \
	"default drop\nprofile default { timeout other-replied 16s; max-flows 256; max-half-open " \
	"256 }\n"                                                                                  \
	"ask: allow out to 10.77.0.53 service dns\n"
#define NAMES                                                                  \
	NO_NAMES "a: allow out to fqdn a.test service tcp 7000\n"              \
		 "b: allow out from tag b=1 to fqdn b.test service tcp 7000\n" \
		 "w: allow out to fqdn \"*.wild.test\" service tcp 7000\n"
#define VM1	 "vm1 --dev tap1 --mac 02:00:00:00:77:01 --ip 10.77.0.1"
#define TWIN	 2
#define RESOLVER 53

/* Offsets in dfwd's frames, which are untagged IPv4. */
enum { PROTOCOL_AT = 23, SOURCE_AT = 26, DESTINATION_AT = 30, PORT_AT = 34, DNS_AT = 42 };
enum { QUESTION_AT = DNS_AT + 12, EDNS_BYTES = 11 };

static struct {
	int host;
	struct frame frame;
} sent[64];
static size_t nr_sent;
static int nr_queries;
static bool resolver_is_down;
static char removed_name; /* the first letter of a name that has no address */

static void note_frame(const void *frame, size_t bytes)
{
	if (nr_sent == ARRAY_SIZE(sent))
		return;
	for (int i = 0; i < HOSTS; i++)
		if (streq(hosts[i].folder, process_variable(self, KERNEL_FOLDER)))
			sent[nr_sent].host = i;
	sent[nr_sent].frame.len = bytes;
	memcpy(sent[nr_sent++].frame.bytes, frame, bytes);
}

/* A name has the address 10.77.0.N, where N is the code of its first letter. */
static void answer_query(const struct frame *query)
{
	const uint8_t letter = query->bytes[QUESTION_AT + 1];
	const uint8_t record[] = {0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 10, 77, 0, letter};
	const uint16_t port = (uint16_t)(query->bytes[PORT_AT] << 8 | query->bytes[PORT_AT + 1]);
	const size_t question_end = query->len - EDNS_BYTES;
	const bool is_type_a = query->bytes[question_end - 3] == 1;
	struct conversation c = {.vm = query->bytes[SOURCE_AT + 3], .peer = RESOLVER};
	struct frame f = conversation_frame(&c, true, IPPROTO_UDP);

	nr_queries++;
	CHECK(device_passes(host->taps[VM], false, query));
	if (resolver_is_down || !is_type_a || (char)letter == removed_name)
		return;
	frame_udp(&f, 53, port, question_end - DNS_AT + sizeof(record));
	memcpy(f.bytes + DNS_AT, query->bytes + DNS_AT, question_end - DNS_AT);
	memcpy(f.bytes + question_end, record, sizeof(record));
	f.bytes[DNS_AT + 2] |= 0x80; /* a response */
	f.bytes[DNS_AT + 7] = 1;     /* with one record */
	f.bytes[DNS_AT + 11] = 0;    /* and without EDNS */
	CHECK(frame_passes(VM, true, &f));
}

static void answer_echo(const struct frame *request)
{
	struct conversation c = {.vm = request->bytes[DESTINATION_AT + 3], .peer = RESOLVER};
	struct frame f = conversation_frame(&c, false, IPPROTO_ICMP);

	frame_icmp(&f, 0, 0, 1, 0);
	CHECK(!frame_passes(VM, false, &f));
}

static void answer_frame(const struct frame *frame)
{
	const bool is_ip4 = frame->bytes[12] == 8 && frame->bytes[13] == 0;

	if (is_ip4 && frame->bytes[PROTOCOL_AT] == IPPROTO_UDP)
		answer_query(frame);
	else if (is_ip4)
		answer_echo(frame);
}

/* Lets simulated time pass, while the VMs and the resolver answer. */
static void idle(int seconds)
{
	for (int step = 0; step < 2 * seconds; step++) {
		poll(NULL, 0, 500);
		for (size_t i = 0; i < nr_sent; i++) {
			on(sent[i].host);
			if (host->taps[VM])
				answer_frame(&sent[i].frame);
		}
		nr_sent = 0;
	}
	on(home);
}

/* Whether a SYN passes. It makes no established flow, which would keep the address alive. */
static bool may_connect(int vm, char letter)
{
	struct conversation c = {.vm = vm, .peer = letter};
	struct frame f = conversation_frame(&c, false, IPPROTO_TCP);

	frame_tcp(&f,
		  &(struct tcp_fields){.source = c.vm_port, .destination = 7000, .flags = TH_SYN});
	return frame_passes(VM, false, &f);
}

static bool applies_all(const char *policy)
{
	return writes(POLICY_FILE, policy) && does("policy apply --force --wait 30 " POLICY_FILE);
}

static void test_unseen_answers(void)
{
	TEST("a new rule causes no query for a VM that has never asked")
	{
		CHECK(applies_all(NO_NAMES));
		idle(1);
		CHECK(applies_all(NAMES));
		idle(2);
		CHECK(nr_queries == 0 && !may_connect(VM, 'a'));
	}
	TEST("the rule comes after the VM's query")
	{
		CHECK(applies_all(NO_NAMES) && resolves(VM, "a.test", "10.77.0.97"));
		idle(1);
		CHECK(applies_all(NAMES));
		idle(4);
		CHECK(may_connect(VM, 'a') && !may_connect(VM, 'b'));
	}
	TEST("a tag brings another name")
	{
		CHECK(does("vport set vm1 --tag b=1"));
		idle(4);
		CHECK(may_connect(VM, 'b'));
	}
	TEST("a new vport of a VM that has just started, and an unrelated rule, cause no query")
	{
		CHECK(does("vport del vm1") && does("vport add " VM1 " --adopt 0"));
		nr_queries = nr_sent = 0;
		idle(2);
		CHECK(applies_all(NAMES "ssh: allow in service ssh\n"));
		idle(2);
		CHECK(nr_queries == 0 && !may_connect(VM, 'a'));
	}
	TEST("the resolver is down when a running VM gets its vport, and dfwd restarts")
	{
		resolver_is_down = true;
		CHECK(does("vport del vm1") && does("vport add " VM1 " --adopt 60"));
		idle(2);
		CHECK(dfwd_restarts());
		idle(4);
		CHECK(!may_connect(VM, 'a'));
		resolver_is_down = false;
		idle(8);
		CHECK(may_connect(VM, 'a'));
	}
	TEST("an address that has expired in an outage of the resolver comes back")
	{
		resolver_is_down = true;
		idle(TIMEOUT + 2);
		CHECK(!may_connect(VM, 'a'));
		resolver_is_down = false;
		idle(TIMEOUT);
		CHECK(may_connect(VM, 'a'));
	}
}

/* Only a refresh can keep a name below a wildcard. */
static void test_refresh(void)
{
	TEST("an address is refreshed after a restart of dfwd, unless its name has lost it")
	{
		dns_ttl = 0;
		removed_name = 'x';
		CHECK(resolves(VM, "w.wild.test", "10.77.0.119") &&
		      resolves(VM, "x.wild.test", "10.77.0.120"));
		CHECK(may_connect(VM, 'x') && dfwd_restarts());
		idle(TIMEOUT + 4);
		CHECK(may_connect(VM, 'w') && !may_connect(VM, 'x'));
	}
	TEST("...and after a live migration")
	{
		CHECK(say(move()));
		idle(TIMEOUT + 4);
		CHECK(may_connect(VM, 'w') && may_connect(VM, 'a'));
	}
	TEST("...and for the other member of a share group")
	{
		/* Polling is costly, so it begins only here, and only on this host. */
		kernel_polls_changes = true;
		syncd_end(home, SIGTERM);
		syncd_start(home);
		CHECK(until(sees_all) && does("vport set vm1 --share pair"));
		on(0);
		host->taps[VM] = kernel_add_device("tap1");
		CHECK(does("vport add twin --dev tap1 --share pair --mac 02:00:00:00:77:02 "
			   "--ip 10.77.0.2 --adopt 0"));
		idle(2 * TIMEOUT);
		on(0);
		CHECK(may_connect(TWIN, 'w') && may_connect(TWIN, 'a'));
	}
	TEST("...also when the member that has asked is gone")
	{
		on(home);
		unplug();
		home = 0;
		idle(TIMEOUT + 4);
		CHECK(may_connect(TWIN, 'a'));
		CHECK(may_connect(TWIN, 'w') && !may_connect(TWIN, 'x'));
	}
}

int main(void)
{
	cluster_begin();
	world_sends_frame = note_frame;
	test_unseen_answers();
	test_refresh();
	return cluster_end();
}
