// SPDX-License-Identifier: GPL-2.0
/* Checks `guard-dns`, resolved names and `server-name` in a cluster: in diff, lint and staging,
 * after a restart and after a move. */
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_dns.h"

#define ASK		 "default drop\nask: allow out to 10.77.0.53 service dns\n"
#define GUARD		 "profile default { guard-dns on }\n" ASK
#define GET(rule, names) rule ": allow out to fqdn " names " service https\n"
#define REPO		 GET("repo", "\"*.repo.test\"")

static bool applies_all(const char *policy)
{
	on(0);
	return writes(POLICY_FILE, policy) && does("policy apply --wait 30 " POLICY_FILE);
}

static bool differs(const char *policy, const char *wanted)
{
	return writes(POLICY_FILE, policy) &&
	       shows(*wanted == '{' ? "-j policy apply --dry-run " POLICY_FILE
				    : "policy diff active " POLICY_FILE,
		     wanted);
}

static bool lints(const char *policy, const char *wanted)
{
	return writes(POLICY_FILE, policy) && shows("policy lint " POLICY_FILE, wanted);
}

static void test_diff(void)
{
	TEST("diff and dry run name the queries that a new guard refuses")
	{
		CHECK(applies_all(ASK REPO) && differs(ASK REPO, "{'queries':[]}"));
		CHECK(differs(GUARD REPO,
			      "{'queries':[{'vports':['vm1'],'names':['*'],"
			      "'except':['*.repo.test'],'refused':true,'when':null}]}"));
		CHECK(differs(GUARD REPO,
			      "vm1, DNS queries: for all names, but not for *.repo.test "
			      "may be asked; then refused by guard-dns"));
	}
	TEST("...and those of rules that come, go, narrow or get a schedule")
	{
		CHECK(applies_all(GUARD REPO));
		CHECK(differs(
			GUARD GET("repo", "a.repo.test, fqdn b.test"),
			"{'queries':[{'names':['*.repo.test'],'except':['a.repo.test'],"
			"'refused':true},{'names':['b.test'],'except':[],'refused':false}]}"));
		CHECK(differs(GUARD GET("repo", "\"*.repo.test\" schedule \"sat\""),
			      "{'queries':[{'refused':true,'when':'outside sat'}]}"));
		CHECK(differs(ASK REPO, "{'queries':[{'names':['*'],'refused':false}]}"));
	}
	TEST("a rule of another vport, a denial and a server name change no query")
	{
		CHECK(differs(
			GUARD REPO GET(
				"other",
				"b.test applied-to vport vm2") "no: drop out to fqdn c.test\n",
			"{'queries':[]}"));
		CHECK(differs(GUARD GET("repo", "\"*.repo.test\" server-name"), "{'queries':[]}"));
	}
	TEST("nor does a name in a confined tier, and the check says so")
	{
		CHECK(differs("profile default { guard-dns on }\ntier first {\n" REPO "}\n"
			      "tier t applied-to vport vm1 { r: allow out to fqdn b.test }\n",
			      "{'queries':[]}"));
		CHECK(shows("policy check " POLICY_FILE, "the names of tier 't' only if"));
	}
}

static void test_lint(void)
{
	TEST("lint names a vport that may ask for no name")
	{
		CHECK(lints(GUARD REPO, "nothing found") && lints(ASK, "nothing found"));
		CHECK(lints(GUARD, ":1:*dns: default: guard-dns refuses every query of vm1"));
	}
	TEST("lint names the ways past the guard")
	{
		CHECK(lints(GUARD REPO "dot: allow out to not 10.0.0.0/8 service tcp 853\n",
			    "dns: default/dot: *DNS over TLS"));
		CHECK(lints("profile default { guard-dns on }\ndefault out allow\n" REPO,
			    ":2:*dns: default out: *DNS over HTTPS"));
		CHECK(lints(GUARD REPO "own: allow out to 10.0.0.0/8 service tcp 853\n",
			    "nothing found"));
	}
	TEST("lint calls no rule useless that lets a name be asked")
	{
		CHECK(lints(ASK REPO "all: allow out service https\n", "redundant: default/repo"));
		CHECK(lints(GUARD REPO "all: allow out service https\n", "default/all") &&
		      !strstr(printed, "default/repo"));
		CHECK(lints(GUARD "all: allow out service https\n" REPO GET("again", "a.repo.test"),
			    "dns: default/repo: it decides no packet*shadowed: default/again"));
	}
}

static bool stages(const char *policy)
{
	on(0);
	return writes(POLICY_FILE, policy) && does("policy stage " POLICY_FILE);
}

/* Does the VM's SYN reach 10.77.0.PEER? */
static bool fetches(int peer)
{
	on(home);
	return segment(&(struct conversation){.vm = VM, .peer = peer, .peer_port = 443}, false,
		       TH_SYN, 0);
}

#define ASK_ANY "default drop\nany-dns: allow out service dns\n"
#define TRUST	"trust: allow out to 10.77.0.53 service dns\n"

static void test_resolvers(void)
{
	TEST("lint and check find a rule by name without a resolver")
	{
		CHECK(lints(ASK_ANY REPO,
			    "resolver: default/repo: *no rule names a resolver for vm1"));
		CHECK(shows("policy check " POLICY_FILE, "'repo' has host names, but no rule"));
		CHECK(lints(REPO "r: allow out to 10.77.0.53 service dns applied-to vport vm2\n",
			    "resolver: default/repo"));
	}
	TEST("a denial by name without a resolver is an error in the status of every host")
	{
		CHECK(applies_all("no: drop out to fqdn c.test\n" ASK_ANY));
		for (int i = 0; i < HOSTS; i++) {
			on(i);
			CHECK(soon_ends_with("status", 1, "no-resolver*vm1"));
		}
		CHECK(applies_all("no: drop out to fqdn c.test\n" ASK_ANY TRUST));
		CHECK(soon_shows("status", ""));
	}
	TEST("so is an allowance by name")
	{
		CHECK(applies_all(ASK_ANY REPO) && soon_ends_with("status", 1, "no-resolver*vm1"));
		CHECK(applies_all(ASK_ANY TRUST REPO) && soon_shows("status", ""));
	}
	TEST("a rule that only names the resolver is neither shadowed nor redundant")
	{
		CHECK(lints(ASK_ANY TRUST REPO, "nothing found"));
		CHECK(lints(TRUST ASK_ANY REPO, "nothing found"));
	}
	TEST("diff tells of other resolvers, although the same queries pass")
	{
		CHECK(applies_all(ASK_ANY TRUST REPO));
		CHECK(differs(TRUST ASK_ANY REPO, "no effect on traffic"));
		CHECK(differs(ASK_ANY REPO, "{'changes':[],'resolvers':['vm1']}"));
		CHECK(differs(ASK_ANY REPO, "vm1: other resolvers are trusted"));
	}
	TEST("trace assumes no answer for a VM without a resolver")
	{
		CHECK(shows("trace --from vm1 --to x.repo.test tcp 443", "default/repo"));
		CHECK(applies_all(ASK_ANY REPO));
		dfwctl("trace --from vm1 --to x.repo.test tcp 443");
		CHECK(has_words(printed, "no rule names a resolver*default out"));
	}
	TEST("a staged policy's resolver counts only while no active rule has names")
	{
		CHECK(stages(ASK REPO) && resolves(VM, "x.repo.test", "10.77.0.70"));
		CHECK(does("stage discard") && applies_all(ASK_ANY) && stages(ASK REPO));
		CHECK(resolves(VM, "x.repo.test", "10.77.0.71"));
		CHECK(does("stage discard") && applies_all(ASK REPO));
		CHECK(!fetches(70) && fetches(71) && does("flow kill --vport vm1"));
	}
}

static void test_staging(void)
{
	TEST("the stage report lists the asked names that a staged guard would refuse")
	{
		struct conversation c = {.vm = VM, .peer = 53};

		CHECK(applies_all(ASK REPO) && dns_passes(&c, "a.repo.test", NULL));
		CHECK(dns_passes(&c, "a.repo.test", "10.77.0.80") && stages(GUARD REPO));
		CHECK(asks(VM, "a.repo.test") && asks(VM, "Evil.test") && asks(VM, "other.test"));
		/* The fast path would pass this one, since it has a flow. */
		CHECK(dns_passes(&c, "evil.test", NULL) && dns_passes(&c, "evil.test", NULL));
		on(1);
		CHECK(shows("-j stage report",
			    "{'differences':[{'vport':'vm1','query':'evil.test','packets':3,"
			    "'before':{'allowed':true},'after':{'allowed':false,'rule':'dns-name'},"
			    "'samples':[{'name':'evil.test'}]},{'query':'other.test'}]}"));
		CHECK(shows("stage report", "vm1 out evil.test udp 53*dropped by dns-name 3"));
	}
	TEST("...also a packet that is no query, and by TCP nothing changes")
	{
		struct conversation c = {.vm = VM, .peer = 53, .peer_port = 53};

		CHECK(stages(GUARD REPO) && segment(&c, false, TH_SYN, 0));
		CHECK(segment(&c, true, TH_SYN | TH_ACK, 0) && segment(&c, false, TH_ACK, 5));
		CHECK(segment(&c, false, TH_ACK, 5));
		CHECK(shows("-j stage report", "{'differences':[{'peer':'10.77.0.53','packets':2,"
					       "'after':{'rule':'dns-unreadable'}}]}"));
	}
	TEST("...and the refused names that the staged policy would let pass")
	{
		CHECK(applies_all(GUARD REPO) && stages(GUARD GET("repo", "b.test")));
		CHECK(!asks(VM, "b.test") && !asks(VM, "b.test") && !asks(VM, "evil.test"));
		CHECK(asks(VM, "a.repo.test"));
		CHECK(shows("-j stage report",
			    "{'differences':[{'query':'b.test','before':{'allowed':false}},"
			    "{'query':'a.repo.test','before':{'allowed':true}}]}"));
		CHECK(does("stage discard"));
	}
}

static bool guards(void)
{
	on(home);
	return asks(VM, "a.repo.test") && !asks(VM, "evil.test");
}

static void test_lasting(void)
{
	TEST("the guard holds without dfwd, after its restart, and after a move")
	{
		CHECK(guards());
		dfwd_end(SIGKILL);
		CHECK(guards() && dfwd_start() && guards());
		CHECK(say(move()) && guards());
		CHECK(soon_shows("drops --local --reason dns-name", "evil.test"));
	}
	TEST("a name from before any rule outlasts a restart and a move, and keeps its connection")
	{
		struct conversation c = {.vm = VM, .peer = 81, .peer_port = 443};

		CHECK(applies_all(ASK "all: allow out\n"));
		on(home);
		CHECK(resolves(VM, "one.early.test", "10.77.0.81"));
		CHECK(resolves(VM, "two.early.test", "10.77.0.82"));
		CHECK(resolves(VM, "else.test", "10.77.0.83") && segment(&c, false, TH_SYN, 0));
		CHECK(segment(&c, true, TH_SYN | TH_ACK, 0) && segment(&c, false, TH_ACK, 0));
		CHECK(dfwd_restarts() && say(move()) && dfwd_restarts());
		CHECK(applies_all(GUARD GET("early", "one.early.test")));
		CHECK(fetches(81) && !fetches(82) && goes_on(&c));
		CHECK(applies_all(GUARD "group early { fqdn \"*.early.test\" }\n"
					"early: allow out to early service https\n"));
		CHECK(fetches(81) && fetches(82) && !fetches(83) && goes_on(&c));
		on(0);
		CHECK(shows("group show early", "10.77.0.82*two.early.test, learned by vm1"));
	}
}

/* The VM connects to 10.77.0.80, and sends a request for that Host. Returns whether it passes. */
static bool requests(const char *name)
{
	_cleanup_free_ char *text = host_text("GET / HTTP/1.1\r\nHost: %s\r\n\r\n", name);
	struct conversation c = {.vm = VM, .peer = 80, .peer_port = 443};
	struct frame f = conversation_frame(&c, false, IPPROTO_TCP);

	on(home);
	CHECK(segment(&c, false, TH_SYN, 0) && segment(&c, true, TH_SYN | TH_ACK, 0));
	frame_tcp(&f, &(struct tcp_fields){.source = c.vm_port,
					   .destination = c.peer_port,
					   .seq = 1,
					   .ack = 1,
					   .flags = TH_ACK,
					   .window = 1000,
					   .bytes = (uint16_t)strlen(text)});
	memcpy(f.bytes + f.len - strlen(text), text, strlen(text));
	frame_done(&f);
	/* A reset is redirected. */
	return device_verdict(host->taps[VM], false, &f) == PASSES_ON;
}

static void test_server_name(void)
{
	TEST("trace tells that a rule asks for the server name")
	{
		CHECK(applies_all(ASK GET("repo", "\"*.repo.test\" server-name")));
		on(home);
		CHECK(does("flow kill --vport vm1") && resolves(VM, "a.repo.test", "10.77.0.80"));
		CHECK(resolves(VM, "b.repo.test", "10.77.0.80"));
		on(0);
		CHECK(shows("trace --from vm1 --to 10.77.0.80 tcp 443",
			    "default/repo*only if the client asks for"));
	}
	TEST("a staged policy judges a connection by its server name")
	{
		CHECK(stages(ASK GET("repo", "a.repo.test server-name")));
		CHECK(requests("a.repo.test") && !requests("evil.test"));
		CHECK(shows("-j stage report", "{'differences':[],'ends':0}") &&
		      requests("b.repo.test"));
		CHECK(shows("-j stage report", "{'flows':[{'name':'b.repo.test'}]}"));
		CHECK(shows("stage report", "allowed by default/repo dropped by default out 1"));
	}
}

#define IMAGES	"\"images-*.s3.*.example.org\""
#define PRIVATE " private-addresses"
#define A21	"aaaaaaaaaaaaaaaaaaaaa"
#define A63	A21 A21 A21

/* Applies so many patterns that all fit a name of a's. */
static bool applies_overlapping(int nr)
{
	char policy[4096], *end = stpcpy(policy, GUARD "many: allow out to fqdn \"*.test\"");

	for (int i = 1; i <= nr; i++)
		end += sprintf(end, ", fqdn \"a*.%.*s*.test\"", i, A63);
	strcpy(end, "\n");
	return applies_all(policy);
}

/* Eight patterns cover ab.repo.test, and then comes `more`. */
static bool checks_tenants(const char *confinement, const char *more)
{
	_cleanup_free_ char *policy = host_text(
		"tier b %s { r: allow out to fqdn \"a*.repo.test\", fqdn \"ab*.repo.test\", "
		"fqdn \"*b.repo.test\", fqdn \"a*b.repo.test\", fqdn \"ab.r*.test\", "
		"fqdn \"a*.r*.test\", fqdn \"*.r*.test\", %s }\n"
		"tier a { r: drop out to fqdn \"*.repo.test\" }\n",
		confinement, more);

	return writes(POLICY_FILE, policy) && dfwctl("policy check " POLICY_FILE) == 0;
}

static void test_wildcards(void)
{
	TEST("two wildcards within a name: each stays in its label, for queries and answers")
	{
		CHECK(applies_all(GUARD GET("images", IMAGES PRIVATE)));
		on(home);
		CHECK(resolves(VM, "images-7.s3.eu.example.org", "10.77.0.90") && fetches(90));
		CHECK(asks(VM, "images-.s3.x.example.org") && !asks(VM, "images-7.s3.example.org"));
		CHECK(!asks(VM, "images-7.x.s3.eu.example.org") &&
		      !asks(VM, "images-7.s3.eu.x.example.org"));
		CHECK(!asks(VM, "x.images-7.s3.eu.example.org") &&
		      !asks(VM, "image-7.s3.eu.example.org"));
		on(0);
		CHECK(shows("trace --from vm1 --to 10.77.0.90 tcp 443", "default/images"));
	}
	TEST("diff, lint and trace know that a private address needs `private-addresses`")
	{
		CHECK(differs(GUARD GET("images", IMAGES),
			      "{'changes':[{'when':'at a private address'}]}"));
		CHECK(lints(ASK GET("all", "\"*.example.org\"") GET("images", IMAGES PRIVATE),
			    "nothing found"));
		CHECK(!applies_all(ASK "all: allow out" PRIVATE "\n"));
		CHECK(applies_all(GUARD GET("images", IMAGES)) && !fetches(90));
		dfwctl("trace --from vm1 --to 10.77.0.90 tcp 443");
		CHECK(has_words(printed, "default out*only with private-addresses"));
		on(0);
	}
	TEST("the diff names the overlap of two patterns")
	{
		CHECK(writes(POLICY_FILE,
			     GUARD "no: drop out to fqdn \"*7.s3.*.example.org\"\n" GET("images",
											IMAGES)));
		CHECK(shows("policy diff active " POLICY_FILE, "fqdn images-*7.s3.*.example.org"));
	}
	TEST("two wildcards in diff and lint")
	{
		CHECK(differs(GUARD GET("images", "\"images-*.s3.eu.example.org\""),
			      "{'queries':[{'names':['images-*.s3.*.example.org'],"
			      "'except':['images-*.s3.eu.example.org'],'refused':true}]}"));
		CHECK(lints(GUARD GET("images", IMAGES)
				    GET("one", "\"images-1*.s3.e*.example.org\""),
			    "shadowed: default/one"));
		CHECK(lints(GUARD GET("images", IMAGES) GET("one", "\"im*.s3.e*.example.org\""),
			    "nothing found"));
	}
	TEST("...and for server names")
	{
		CHECK(applies_all(ASK GET("images", IMAGES PRIVATE " server-name")));
		on(home);
		CHECK(resolves(VM, "images-7.s3.eu.example.org", "10.77.0.80"));
		CHECK(resolves(VM, "images-7.s4.eu.example.org", "10.77.0.80"));
		CHECK(requests("images-7.s3.eu.example.org") &&
		      !requests("images-7.s4.eu.example.org"));
	}
	TEST("four wildcards work; a fifth, two in a label and one in the last label are refused")
	{
		CHECK(!applies_all(GUARD GET("five", "\"a*.*.*.*.*.test\"")));
		CHECK(!applies_all(GUARD GET("two", "\"a*b*.test\"")));
		CHECK(!applies_all(GUARD GET("last", "\"a*.t*\"")));
		CHECK(applies_all(GUARD GET("four", "\"*.a*.*.*a.a*a.test\"")));
		on(home);
		CHECK(asks(VM, "x.y.a.b.a.aa.test") && !asks(VM, "x.y.a.b.a.a.test"));
		CHECK(asks(VM, "x." A63 "." A63 "." A63 "." A21 A21 ".test"));
	}
	TEST("patterns that could take too many steps for one name are refused")
	{
		CHECK(!applies_overlapping(40) && has_words(printed, "p.dfw:4:*end in '.test'"));
		CHECK(!applies_overlapping(13) && applies_overlapping(12));
		on(home);
		CHECK(asks(VM, A63 "." A63 ".test") && asks(VM, A63 "." A63 "." A63 ".test"));
	}
	TEST("beside a confined tier, so are more patterns than one name counts for")
	{
		static const char *const more[] = {"fqdn \"*ab.repo.test\"", "fqdn ab.repo.test",
						   "fqdn \"*.test\""};

		for (size_t i = 0; i < ARRAY_SIZE(more); i++) {
			CHECK(checks_tenants("applied-to tag b", "fqdn other.example"));
			CHECK(checks_tenants("", more[i]));
			CHECK(!checks_tenants("applied-to tag b", more[i]) &&
			      has_words(printed, "p.dfw:*more than 8 names"));
		}
	}
	TEST("the longer patterns of another vport's rules do not displace a VM's own")
	{
		on(home);
		CHECK(adds_vport(3, ""));
		CHECK(applies_all(GUARD REPO GET(
			"other",
			"\"a*.repo.test\", fqdn \"ab*.repo.test\", fqdn \"abc*.repo.test\", "
			"fqdn \"*c.repo.test\", fqdn \"*bc.repo.test\", fqdn \"*abc.repo.test\", "
			"fqdn \"a*c.repo.test\", fqdn abc.repo.test applied-to vport vm3")));
		on(home);
		CHECK(asks(VM, "abc.repo.test") && does("vport del vm3"));
	}
	TEST("many patterns that fit different names are accepted")
	{
		static char policy[65536];
		char *end = stpcpy(policy, GUARD "many: allow out to fqdn a.test");

		for (int i = 0; i < 500; i++)
			end += sprintf(end, ", fqdn \"s%d-*.*.test\", fqdn \"*-%d.*.test\"", i, i);
		strcpy(end, "\n");
		CHECK(writes(POLICY_FILE, policy) && does("policy check " POLICY_FILE));
	}
}

/* Does a datagram of the VM in that VLAN pass? With `answer`, one from the peer. */
static bool passes_tagged(int peer, uint16_t vlan, bool answer)
{
	struct frame f = conversation_frame(&(struct conversation){.vm = VM, .peer = peer}, answer,
					    IPPROTO_UDP);

	on(home);
	frame_udp(&f, answer ? 7000 : 4000, answer ? 4000 : 7000, 8);
	frame_done(&f);
	frame_tag(&f, 0x8100, vlan);
	return device_passes(host->taps[VM], answer, &f);
}

static void test_small_words(void)
{
	TEST("a range, an exception and a VLAN hold after a move, and their flow goes on")
	{
		CHECK(applies_all(
			"default drop\ngroup some { 10.77.0.100-10.77.0.110, not 10.77.0.105 }\n"
			"some: allow out to some service udp 7000 vlan 10\n"));
		on(home);
		CHECK(does("vport set vm1 --vlan 10,20"));
		CHECK(passes_tagged(100, 10, false) && passes_tagged(100, 10, true) && say(move()));
		CHECK(passes_tagged(100, 10, true) && !passes_tagged(101, 10, true));
		CHECK(passes_tagged(110, 10, false) && !passes_tagged(111, 10, false));
		CHECK(!passes_tagged(105, 10, false) && !passes_tagged(110, 20, false));
	}
}

int main(void)
{
	world_is_sleepy = check_quickly();
	cluster_begin();
	TEST("its connection ends")
	{
		CHECK(does("flow kill --vport vm1"));
	}
	test_diff();
	test_lint();
	test_resolvers();
	test_staging();
	test_lasting();
	test_server_name();
	test_wildcards();
	test_small_words();
	return cluster_end();
}
