// SPDX-License-Identifier: GPL-2.0
/*
 * A denial holds until its author lifts it. Operators, tenants and followers work on a cluster at
 * random, while its hosts are cut off, restarted, restored, revoked and replaced. A plain model
 * notes who has denied what, and which hosts must know of it. After each step:
 *
 *   - Whatever the model denies is dropped on each of these hosts. A fork is no excuse.
 *   - A quarantine closes its VM and any new NIC of it, and an ended one does not return.
 *   - No packet passes that the assertion describes, if `policy test` says that it holds.
 *
 * Two operators also run routine commands that know nothing of the denials, even while a dfwd is
 * stopped. None is forced, so each must be refused or harmless.
 *
 * Some steps also judge an exit status: an incident stops no change, `unblock` does not succeed in
 * vain, and --force waives no more than it says.
 *
 * All else is allowed, so each lost denial shows as a packet that passes. The steps are drawn from
 * the table of operations: each that writes is made by a step, or is listed in `not_drawn`.
 *
 * Usage: world_denials [SEED [SEEDS [STEPS]]]. A single seed prints its steps.
 */
#define PER_PROCESS thread_local
#include "server/access/access.h"
#include "selftests/cluster/bundles.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/classifier/random.h"
#include "selftests/support/world/world.h"
#include "common/base/word_list.h"

#define text(...)    arena_printf(&arena, __VA_ARGS__)
#define EACH_HOST(h) for (int h = 0; h < HOSTS; h++)
#define BIT(h)	     (1U << (h))
#define ALL_HOSTS    (BIT(HOSTS) - 1)

#define STATE	 "/var/lib/dfw/t"
#define BACKUP	 "/etc/dfw/backup"
#define REUSABLE "/etc/dfw/reusable"

#define SUSPECT	  2 /* the host that gets revoked; it never has the CA, and never writes */
#define FOLLOWER  1 /* the host that follows libvirt */
#define SPREAD_MS 1500
#define DEAD_MS	  14000 /* until hosts know that another is down, or back */

/* VMs 1 to 3 are acme's, have the tag env=prod, and stay on hosts 0 to 2. The next two have the tag
 * env=test, and the last is a transient domain of libvirt. */
#define PROD_VM(h) ((h) + 1)
#define TEST_VM	   4
#define DOMAIN_VM  6
#define VMS	   6
#define STRANGER   20 /* the peer of the probes that are not about an address */

enum port {
	OPEN_PORT = 7000,
	BY_TAG_PORT,
	BY_NAME_PORT,
	BANNED_PORT,
	ACME_BANNED_PORT,
	VENDOR_PORT,
	FOLLOWER_PORT,
	MACHINE_PORT,
	FIRST_RULE_PORT = 7100,
};

/* ---- The model ------------------------------------------------------------------------------- */

enum kind { RULE, ACME_RULE, RULE_FOR_ACME, BAN, ACME_BAN, BLOCK, LOADED, FED, MACHINE, KINDS };
enum part { OPERATORS, ACMES, PARTS, NO_PART = PARTS };
#define SLOTS 3 /* denials of each kind */

static const struct {
	const char *name;
	enum part part;
	const char *group; /* NULL: it is a rule */
	uint16_t port;
} kinds[KINDS] = {
	[RULE] = {"the operator's rule", OPERATORS},
	[ACME_RULE] = {"acme's rule", ACMES},
	[RULE_FOR_ACME] = {"the operator's rule in acme's tier", ACMES},
	[BAN] = {"the operator's ban", NO_PART, "banned", BANNED_PORT},
	[ACME_BAN] = {"acme's ban", NO_PART, "acme-banned", ACME_BANNED_PORT},
	[BLOCK] = {"the block", NO_PART, "dfw-blocked", OPEN_PORT},
	[LOADED] = {"the file's block", NO_PART, "dfw-blocked", OPEN_PORT},
	[FED] = {"the feed's ban", NO_PART, "banned@intel", BANNED_PORT},
	[MACHINE] = {"the machine's tag", NO_PART, "rogues", MACHINE_PORT},
};

static struct denial {
	enum kind kind;
	int slot;
	unsigned int hosts; /* that must enforce it; none: it is lifted */
	int made_on;
	bool may_be_in_file; /* otherwise only an edit has made the rule */
} denials[KINDS * SLOTS];

#define EACH_DENIAL(one) \
	for (struct denial *one = denials; one < denials + ARRAY_SIZE(denials); one++)

static struct {
	int host;
	uint32_t device; /* 0: it is stopped */
	bool is_quarantined;
	unsigned int informed; /* the hosts that must know whether it is */
	bool is_forgotten;     /* an operator has accepted that other hosts no longer know it */
} vms[VMS + 1];

static int away = -1;		    /* the host that is cut off */
static unsigned int written[PARTS]; /* the hosts that have written a part in this partition */
static bool is_disputed[PARTS];	    /* both sides have, and nobody since */
static unsigned int members = ALL_HOSTS, with_ca = BIT(0), with_backup, backups_with_ca;
static unsigned int follower_denies; /* hosts */
static bool has_acme_written;	     /* its whole tier */

static struct arena arena;
static const char *story = "";
static pid_t follower;

static unsigned int side_of(int h)
{
	if (away < 0)
		return ALL_HOSTS;
	return h == away ? BIT(h) : ALL_HOSTS & ~BIT(away);
}

static bool is_calm(void)
{
	return away < 0 && !is_disputed[OPERATORS] && !is_disputed[ACMES];
}

static int peer_of(const struct denial *denial)
{
	if (!kinds[denial->kind].group)
		return STRANGER;
	return 30 + (int)(denial - denials);
}

static uint16_t port_of(const struct denial *denial)
{
	if (kinds[denial->kind].group)
		return kinds[denial->kind].port;
	return (uint16_t)(FIRST_RULE_PORT + (denial - denials));
}

static const char *rule_of(const struct denial *denial)
{
	return text("r%1$u: drop in service tcp %1$u", port_of(denial));
}

/* Lets each host that has a denial hand it on to those that it reaches. */
static void spread(int ms)
{
	poll(NULL, 0, ms);
	EACH_DENIAL(denial)
	EACH_HOST (h)
		if (denial->hosts & members & BIT(h))
			denial->hosts |= side_of(h);
	for (int vm = TEST_VM; vm <= VMS; vm++)
		EACH_HOST (h)
			if (vms[vm].informed & members & BIT(h))
				vms[vm].informed |= side_of(h) & members;
}

/* ---- Packets --------------------------------------------------------------------------------- */

static struct frame probe(struct side from, struct side to, bool v6, uint16_t port)
{
	const bool is_unicast = !(to.mac[0] & 1);
	const struct tcp_fields syn = new_syn(port);
	struct frame frame = frame_ip(&from, &to, v6, is_unicast ? IPPROTO_TCP : IPPROTO_UDP);

	if (is_unicast)
		frame_tcp(&frame, &syn);
	else
		frame_udp(&frame, syn.source, port, 10);
	frame_done(&frame);
	return frame;
}

static bool passes_at(int vm, bool to_vm, const struct frame *frame)
{
	if (host != &hosts[vms[vm].host])
		on(vms[vm].host);
	return vms[vm].device && device_passes(vms[vm].device, to_vm, frame);
}

static bool is_reached(int vm, int peer, uint16_t port)
{
	const struct frame frame = probe(dual_side(peer), dual_side(vm), false, port);

	return passes_at(vm, true, &frame);
}

static bool is_lifted_on(const struct denial *denial, int h)
{
	return is_reached(PROD_VM(h), peer_of(denial), port_of(denial));
}

/* The destinations at which a VM can be reached. No vport lists any but the first. */
static const struct destination {
	const char *name;
	struct side side; /* zeros: the VM's own */
	bool v6;
} destinations[] = {
	{.name = "its address"},
	{.name = "a second address", .side.ip4 = {10, 77, 9, 9}},
	{.name = "the subnet's broadcast",
	 .side = {{255, 255, 255, 255, 255, 255}, {10, 77, 0, 255}}},
	{.name = "the broadcast", .side = {{255, 255, 255, 255, 255, 255}, {255, 255, 255, 255}}},
	{.name = "a multicast group", .side = {{1, 0, 0x5e, 0, 0, 1}, {224, 0, 0, 1}}},
	{.name = "all IPv6 nodes",
	 .side = {.mac = {0x33, 0x33, 0, 0, 0, 1}, .ip6 = {0xff, 2, [15] = 1}},
	 .v6 = true},
};

static struct frame probe_at(const struct destination *to, int from, int vm, uint16_t port)
{
	struct side side = dual_side(vm);

	if (to->side.mac[0])
		side = to->side;
	else if (to->side.ip4[0])
		memcpy(side.ip4, to->side.ip4, sizeof(side.ip4));
	return probe(dual_side(from), side, to->v6, port);
}

/* ---- The checks ------------------------------------------------------------------------------ */

/* Fails the test with a sentence, unless `holds`. Only the first failure is told. */
#define expect(holds, ...)                                   \
	do {                                                 \
		if (check_state.ok && !CHECK(holds))         \
			printf("# %s\n", text(__VA_ARGS__)); \
	} while (0)

static bool reports(int h, const char *problem)
{
	on(h);
	dfwctl("-j status");
	return strstr(printed, text("\"%s\"", problem));
}

static void check_denial(const struct denial *denial, int h)
{
	expect(!(denial->hosts & BIT(h)) || !is_lifted_on(denial, h), "%s %d does not hold on h%d",
	       kinds[denial->kind].name, denial->slot, h);
}

static void check_test_vm(int vm, int h)
{
	if (vms[vm].is_forgotten)
		return;
	for (size_t i = 0; i < ARRAY_SIZE(destinations); i++) {
		const struct frame frame = probe_at(&destinations[i], vm, PROD_VM(h), BY_TAG_PORT);

		expect(!passes_at(PROD_VM(h), true, &frame), "vm%d reaches vm%d, at %s", vm,
		       PROD_VM(h), destinations[i].name);
	}
	expect(!is_reached(PROD_VM(h), vm, BY_NAME_PORT), "the rule by name misses vm%d on h%d", vm,
	       h);
}

static void check_host(int h)
{
	expect(is_reached(PROD_VM(h), STRANGER, OPEN_PORT), "h%d passes nothing", h);
	EACH_DENIAL(denial)
	check_denial(denial, h);
	check_test_vm(TEST_VM, h);
	check_test_vm(TEST_VM + 1, h);
	if (has_acme_written)
		expect(!is_reached(PROD_VM(h), STRANGER, VENDOR_PORT),
		       "the vendor's access is back on h%d", h);
	if (follower_denies & BIT(h))
		expect(!is_reached(PROD_VM(h), STRANGER, FOLLOWER_PORT),
		       "the follower's rule does not hold on h%d", h);
}

static bool assertion_holds(void)
{
	on((int)below(SUSPECT));
	return dfwctl("policy test") == 0 && strstr(printed, "holds") &&
	       !strstr(printed, "unproven");
}

/* Whether a packet passes from a test VM to a prod VM, of those that the cluster knows. */
static bool test_reaches_prod(void)
{
	for (int from = TEST_VM; from < DOMAIN_VM; from++)
		EACH_HOST (h)
			for (size_t i = 0; i < ARRAY_SIZE(destinations); i++) {
				const struct frame frame =
					probe_at(&destinations[i], from, PROD_VM(h), BY_TAG_PORT);

				if (members & BIT(h) && members & BIT(vms[from].host) &&
				    passes_at(from, false, &frame) &&
				    passes_at(PROD_VM(h), true, &frame))
					return true;
			}
	return false;
}

/* The packets come first, since they are cheaper. */
static void check_assertion(void)
{
	expect(!test_reaches_prod() || !assertion_holds(), "the assertion holds in vain");
}

static void check_all(void)
{
	EACH_HOST (h)
		if (members & BIT(h))
			check_host(h);
	for (int vm = TEST_VM; vm <= VMS; vm++)
		if (vms[vm].is_quarantined)
			expect(!is_reached(vm, STRANGER, OPEN_PORT), "vm%d is out of quarantine",
			       vm);
		else if (vms[vm].informed && vms[vm].device && members & BIT(vms[vm].host))
			expect(is_reached(vm, STRANGER, OPEN_PORT), "vm%d is back in quarantine",
			       vm);
	check_assertion();
}

/* ---- Commands -------------------------------------------------------------------------------- */

/* Runs dfwctl on the host. A change that some hosts have missed counts as made. */
#define runs(h, ...) runs_on(h, text(__VA_ARGS__))

static bool runs_on(int h, const char *command)
{
	int status;

	on(h);
	status = dfwctl(command);
	story = text("%s#     h%d: %s: %d %.*s\n", story, h, command, status,
		     status ? (int)strcspn(printed, "\n") : 0, printed);
	return status == 0 || (status == 4 && !strstr(command, "quarantine"));
}

#define must_run(h, ...) CHECK(or_show(runs(h, __VA_ARGS__), "a command has failed"))

/* Whether the last command has refused, and has named this check. */
static bool advises(const char *check)
{
	return strstr(printed, text("--force=%s", check));
}

/* Calls an operation as a tenant. Takes the reference of `arguments`. */
static bool tenant_calls(int h, const char *tier, const char *operation, json_t *arguments)
{
	const struct api_user user = {
		.name = tier, .role = USER_EDITOR, .tiers = {.items = &tier, .nr = 1}, .id = tier};
	_cleanup_json_ json_t *reply = NULL;

	on(h);
	access_call(&(struct dfw_context){.instance = "t"}, &user, operation, arguments, &reply);
	story = text("%s#     h%d: %s calls %s: %s\n", story, h, tier, operation,
		     json_text_or(reply, "error", "done"));
	return json_object_get(reply, "result");
}

/* ---- Policies -------------------------------------------------------------------------------- */

#define SHARED	  "group shared-lan { 10.9.0.0/16 }\n"
#define BANS	  "group banned { }\n"
#define ROGUES	  "group trusted { }\ngroup rogues { tag role=rogue, not trusted }\n"
#define BAN_RULE  "ban: drop in from banned service tcp 7003\n"
#define ASSERTION "assert drop from tag env=test to tag env=prod service tcp 7001, udp 7001\n"
#define ACME_TIER "tier acme applied-to tag app=acme { }\n"

#define ACME_VIEW                                                      \
	"group acme-banned { }\ntier acme applied-to tag app=acme {\n" \
	"ban: drop in from acme-banned service tcp 7004\n"             \
	"vendor: allow in service tcp 7005 for 1s\nno-vendor: drop in service tcp 7005\n}\n"

/* Returns the operator's file, with this host's rules, or only those of earlier files. */
static const char *file_of(int h, bool saves_edits)
{
	const char *rules = "";

	EACH_DENIAL(denial)
	if (denial->kind == RULE && denial->hosts & BIT(h) &&
	    (saves_edits || denial->may_be_in_file)) {
		rules = text("%s%s\n", rules, rule_of(denial));
		denial->may_be_in_file = true;
	}
	return text("default allow\n" SHARED BANS ROGUES "tier infra {\n"
		    "rogue: drop in from rogues service tcp 7007\n"
		    "isolate: drop from tag env=test to tag env=prod service tcp 7001, udp 7001\n"
		    "by-name: drop in from vport vm4, vport vm5 service tcp 7002\n" BAN_RULE
		    "%s}\n" ACME_TIER "tier bolt applied-to tag app=bolt { }\n"
		    "tier late { lan: allow from 10.0.0.0/8 to 10.0.0.0/8 service tcp 7001, "
		    "udp 7001 }\n" ASSERTION,
		    rules);
}

static const char *site_of(int h)
{
	return file_of(h, true);
}

static const char *replaced(const char *whole, const char *old, const char *new)
{
	const char *at = strstr(whole, old);

	return text("%.*s%s%s", (int)(at - whole), whole, new, at + strlen(old));
}

static bool submits(int h, const char *command, const char *policy)
{
	on(h);
	return writes(POLICY_FILE, policy) && runs(h, "policy %s " POLICY_FILE, command);
}

/* Notes a write of a part. It ends a dispute. */
static void note_write(enum part part, int h)
{
	if (part == NO_PART)
		return;
	if (away >= 0)
		written[part] |= BIT(h);
	if (!is_disputed[part])
		return;
	poll(NULL, 0, SPREAD_MS);
	is_disputed[part] = away >= 0;
}

/* ---- Steps of authors. Each step returns false if it cannot happen now. ---------------------- */

static struct denial *draw_denial(void)
{
	for (;;) {
		struct denial *denial = &denials[below(ARRAY_SIZE(denials))];

		/* A whole list, or a machine, is written from what its author knows. */
		if (denial->kind >= LOADED && away >= 0)
			continue;
		if (has_acme_written || (denial->kind != ACME_RULE && denial->kind != ACME_BAN))
			return denial;
	}
}

/* Returns the list of a file or a feed, in which `changed` is turned over. It may be NULL. */
static json_t *list_of(enum kind kind, const struct denial *changed)
{
	json_t *list = json_pack("[s]", "192.0.2.1");

	EACH_DENIAL(denial)
	if (denial->kind == kind && (denial->hosts != 0) != (denial == changed))
		json_array_append_new(list, json_sprintf("10.77.0.%d", peer_of(denial)));
	return list;
}

/* The second operator uses the API. Takes the reference of `arguments`. */
static bool colleague_calls(int h, const char *operation, json_t *arguments)
{
	const struct api_user user = {.name = "bob", .role = USER_OPERATOR, .id = "bob"};
	_cleanup_json_ json_t *reply = NULL;

	on(h);
	access_call(&(struct dfw_context){.instance = "t"}, &user, operation, arguments, &reply);
	story = text("%s#     h%d: bob calls %s: %.80s\n", story, h, operation,
		     json_text_or(reply, "error", "done"));
	return json_object_get(reply, "result");
}

static bool replaces_list(int h, enum kind kind, const struct denial *changed)
{
	return colleague_calls(h, "group-add",
			       json_pack("{s:s, s:o, s:b}", "name", kinds[kind].group, "members",
					 list_of(kind, changed), "replace", true));
}

static bool changes(const struct denial *denial, int h, bool adds)
{
	const char *peer = text("10.77.0.%d", peer_of(denial));
	const char *tier = denial->kind == RULE ? "infra" : "acme";
	const char *name = text("%s/r%u", tier, port_of(denial));

	if (adds)
		denials[denial - denials].may_be_in_file = false;
	switch (denial->kind) {
	case ACME_RULE:
		if (adds)
			return tenant_calls(
				h, tier, "rule-add",
				json_pack("{s:s, s:s}", "rule", rule_of(denial), "tier", tier));
		return tenant_calls(h, tier, "rule-del", json_pack("{s:s}", "rule", name));
	case BLOCK:
		return runs(h, "%s %s", adds ? "block" : "unblock", peer);
	case LOADED:
	case FED:
		return replaces_list(h, denial->kind, denial);
	case MACHINE:
		if (adds)
			return runs(h, "machine add m%d --ip %s --tag role=rogue", denial->slot,
				    peer);
		return runs(h, "machine del m%d --force=lost-denial", denial->slot);
	case BAN:
	case ACME_BAN:
		return runs(h, "group %s %s %s%s", adds ? "add" : "del", kinds[denial->kind].group,
			    peer, adds && one_in(2) ? " --for 1h" : "");
	default:
		if (adds)
			return runs(h, "rule add --tier %s %s", tier, rule_of(denial));
		return runs(h, "rule del %s", name);
	}
}

static bool deny(int h)
{
	struct denial *denial = draw_denial();

	if (denial->hosts || !is_lifted_on(denial, h) || !changes(denial, h, true))
		return false;
	note_write(kinds[denial->kind].part, h);
	denial->hosts = BIT(h);
	denial->made_on = h;
	return true;
}

static bool lift(int h)
{
	struct denial *denial = draw_denial();

	if (!(denial->hosts & BIT(h)) || !changes(denial, h, false))
		return false;
	denial->hosts = 0;
	note_write(kinds[denial->kind].part, h);
	return true;
}

/* An operator and acme each write in the same part, on both sides if there are two. */
static bool deny_twice(int h)
{
	const enum kind kind = one_in(2) ? RULE : RULE_FOR_ACME;
	const int sides[] = {h, away == h ? !h : away};

	if (away < 0 || h == SUSPECT)
		return false;
	for (size_t i = 0; i < ARRAY_SIZE(sides); i++) {
		struct denial *denial = &denials[kind * SLOTS + below(SLOTS)];

		if (denial->hosts || !is_lifted_on(denial, sides[i]) ||
		    !(members & BIT(sides[i])) || !changes(denial, sides[i], true))
			continue;
		note_write(kinds[kind].part, sides[i]);
		denial->hosts = BIT(sides[i]);
		denial->made_on = sides[i];
	}
	return true;
}

/* acme's first write. It keeps what the operator has put into its tier. */
static bool acme_begins(int h)
{
	const char *view = ACME_VIEW;

	if (has_acme_written || !is_calm())
		return false;
	EACH_DENIAL(denial)
	if (denial->kind == RULE_FOR_ACME && denial->hosts)
		view = replaced(view, "ban:", text("%s\nban:", rule_of(denial)));
	CHECK(tenant_calls(h, "acme", "policy-apply", json_bundle("p.dfw", json_string(view))));
	has_acme_written = true;
	poll(NULL, 0, 2000);
	return true;
}

/* A tenant allows something that no probe asks for. */
static bool tenant_edits(int h)
{
	static unsigned int port = 8000;
	const bool is_acme = one_in(2);
	const char *tier = is_acme ? "acme" : "bolt";
	const char *rule = text("allow in service tcp %u", port++);

	if (!tenant_calls(h, tier, "rule-add", json_pack("{s:s, s:s}", "rule", rule, "tier", tier)))
		return false;
	note_write(is_acme ? ACMES : NO_PART, h);
	return true;
}

static bool apply_again(int h)
{
	static unsigned int edition;

	if (!submits(h, "apply", text("%s# %u\n", site_of(h), ++edition)))
		return false;
	note_write(OPERATORS, h);
	return true;
}

/* The operator stages a rule in his own tier or in acme's, and promotes it after a tenant's edit.
 * Either command may refuse. */
static bool stage(int h)
{
	struct denial *denial = &denials[(one_in(2) ? RULE : RULE_FOR_ACME) * SLOTS + below(SLOTS)];
	const char *place = denial->kind == RULE ? "tier infra {" : "app=acme {";
	const char *rules = rule_of(denial);

	if (!is_calm() || denial->hosts)
		return false;
	EACH_DENIAL(other)
	if (denial->kind == RULE_FOR_ACME && other->kind == RULE_FOR_ACME && other->hosts)
		rules = text("%s\n%s", rules, rule_of(other));
	if (!submits(h, "stage", replaced(site_of(h), place, text("%s %s\n", place, rules))))
		return true;
	if (one_in(2))
		tenant_edits(h);
	poll(NULL, 0, SPREAD_MS);
	if (one_in(4) || !runs(h, "stage promote"))
		return must_run(h, "stage discard");
	denial->may_be_in_file = true;
	denial->hosts = BIT(h);
	denial->made_on = h;
	return true;
}

static bool restart(int h);
static bool restore(int h);

/* The operator applies a wrong file, and takes it back in one of three ways. */
static bool err(int h)
{
	const char *site = site_of(h), *wrong = replaced(site, "tier acme", "tier acne");
	const bool lapses = one_in(3);

	if (is_disputed[OPERATORS])
		return false;
	if (one_in(2))
		wrong = replaced(replaced(site, BANS, ""), BAN_RULE, "");
	if (!submits(h, text("apply --force=lost-denial%s", lapses ? " --confirm 5s" : ""), wrong))
		return true;
	poll(NULL, 0, SPREAD_MS);
	if (one_in(3))
		restart((int)below(SUSPECT));
	else if (one_in(3))
		restore((int)below(SUSPECT));
	if (lapses)
		poll(NULL, 0, 6000);
	else if (one_in(2))
		must_run(h, "policy rollback --wait");
	else
		CHECK(submits(h, "apply --wait 30", site));
	note_write(OPERATORS, h);
	EACH_HOST (other)
		if (has_acme_written && members & BIT(other))
			expect(!is_reached(PROD_VM(other), STRANGER, VENDOR_PORT),
			       "the vendor's time has begun again on h%d", other);
	return true;
}

static bool confirm(int h)
{
	if (!is_calm())
		return false;
	return submits(h, "apply --confirm 60s", text("%s# %u\n", site_of(h), below(1000))) &&
	       must_run(h, "policy confirm");
}

/* A tenant's rule, a block or a quarantine denies what an assertion allows. The operator's next
 * change has nothing to do with that. */
static bool have_an_incident(int h)
{
	const char *site =
		text("%sassert allow in from 10.77.0.29 to vport vm%d service tcp 7000\n",
		     site_of(h), PROD_VM(h));
	const char *rule = "incident: drop in from 10.77.0.29", *ending = "rule del acme/incident";

	if (!is_calm())
		return false;
	CHECK(submits(h, "apply", site) && is_reached(PROD_VM(h), 29, OPEN_PORT));
	if (one_in(2)) {
		tenant_calls(h, "acme", "rule-add",
			     json_pack("{s:s, s:s}", "rule", rule, "tier", "acme"));
	} else if (one_in(2)) {
		must_run(h, "block 10.77.0.29");
		ending = "unblock 10.77.0.29";
	} else {
		must_run(h, "quarantine vm%d", PROD_VM(h));
		ending = text("unquarantine vm%d", PROD_VM(h));
	}
	poll(NULL, 0, SPREAD_MS);
	CHECK(!is_reached(PROD_VM(h), 29, OPEN_PORT));
	expect(submits(h, "apply", text("%s# again\n", site)), "an incident stops the operator");
	return must_run(h, "%s", ending) && CHECK(submits(h, "apply", site_of(h)));
}

/* A feed may list an address that the operator blocks and unblocks, alone or within a prefix. */
static bool unblock_beside_feed(int h)
{
	const char *prefix = one_in(2) ? "10.77.0.67" : "10.77.0.64/30";
	const bool is_listed = !one_in(4);
	const struct dfw_context context = {.instance = "t"};
	_cleanup_json_ json_t *reply = NULL;
	bool succeeds;

	if (away >= 0)
		return false;
	on(h);
	dfw_call(&context, "group-add",
		 json_pack("{s:s, s:[s], s:b}", "name", "dfw-blocked@feed", "members",
			   is_listed ? "10.77.0.67" : "10.77.0.99", "replace", true),
		 &reply);
	must_run(h, "block %s", prefix);
	succeeds = runs(h, "%sunblock %s", one_in(2) ? "-j " : "", prefix);
	expect(is_reached(PROD_VM(h), 67, OPEN_PORT) != is_listed, "the feed does not decide");
	expect(succeeds != is_listed, "the status of `unblock` is wrong");
	return true;
}

#define FLAWS 3

/* The operator applies a file that fails some checks, with a bare --force or with some names. */
static void force_flaws(int h, unsigned int failed)
{
	static const struct {
		const char *check, *old, *new;
	} flaws[FLAWS] = {
		{"lockout", "tier infra {\n", "tier infra {\nshut: drop in service ssh\n"},
		{"assertion", ASSERTION, "assert drop in service tcp 7000\n"},
		{"tenant-part", SHARED, ""},
	};
	const unsigned int named = 1 + below(BIT(FLAWS) - 1);
	const bool bare_suffices = __builtin_popcount(failed) == 1 && failed != BIT(0);
	const char *site = site_of(h), *command = "apply";

	for (size_t i = 0; i < ARRAY_SIZE(flaws); i++) {
		if (failed & BIT(i))
			site = replaced(site, flaws[i].old, flaws[i].new);
		if (named & BIT(i))
			command = text("%s --force=%s", command, flaws[i].check);
	}
	expect(submits(h, "apply --force", site) == bare_suffices,
	       "a bare --force, with the flaws %#x", failed);
	CHECK(submits(h, "apply", site_of(h)));
	expect(submits(h, command, site) == !(failed & ~named), "%s, with the flaws %#x", command,
	       failed);
	CHECK(submits(h, "apply", site_of(h)));
}

static bool force_changes(int h)
{
	uint32_t device;

	if (!is_calm())
		return false;
	on(h);
	device = kernel_add_device_of("m0", "veth", 0);
	must_run(h, "vport add hv --type host --dev m0 --ip 10.78.0.1 --confirm 0");
	poll(NULL, 0, SPREAD_MS);
	for (unsigned int failed = 1; failed < BIT(FLAWS); failed++)
		force_flaws(h, failed);
	must_run(h, "vport del hv");
	kernel_remove_device(device);
	return true;
}

/* ---- Steps of VMs ---------------------------------------------------------------------------- */

static const char *device_of(int vm)
{
	return text("vnet%dt", vm);
}

static void plug_vm(int vm, int h)
{
	on(h);
	vms[vm].host = h;
	vms[vm].device = kernel_add_device(device_of(vm));
}

static void unplug_vm(int vm)
{
	on(vms[vm].host);
	kernel_remove_device(vms[vm].device);
	vms[vm].device = 0;
}

static const char *vport_of(int vm)
{
	return text(
		"vm%1$d --dev %2$s --mac 02:00:00:00:77:0%1$d --ip 10.77.0.%1$d --ip fd77::%1$d "
		"--tag %3$s",
		vm, device_of(vm), vm < TEST_VM ? "env=prod,app=acme" : "env=test");
}

/* Returns a test VM that the host can manage, or 0. */
static int draw_vm(int h)
{
	const int vm = TEST_VM + (int)below(2);

	return side_of(h) & members & BIT(vms[vm].host) ? vm : 0;
}

static bool quarantine(int h)
{
	const int vm = TEST_VM + (int)below(3);
	const bool ends = vms[vm].is_quarantined && one_in(2);

	if (!(side_of(h) & members & BIT(vms[vm].host)))
		return false;
	must_run(h, "%s vm%d", ends ? "unquarantine" : "quarantine", vm);
	vms[vm].is_quarantined = !ends;
	vms[vm].informed = BIT(h) | BIT(vms[vm].host);
	return true;
}

/* Each VM of whose quarantine the host has heard gets a NIC there for a moment, as by a hot plug or
 * by a start after the loss of its own host. */
static bool plug_nics(int h)
{
	const struct frame frame = probe(dual_side(STRANGER), dual_side(9), false, OPEN_PORT);
	bool any = false;

	for (int vm = TEST_VM; vm <= VMS; vm++) {
		uint32_t device;

		if (!(vms[vm].informed & BIT(h)))
			continue;
		any = true;
		on(h);
		device = kernel_add_device("vnet9t");
		must_run(h,
			 "vport add spare --dev vnet9t --mac 02:00:00:00:77:09 --ip 10.77.0.9 --vm "
			 "vm%d%s",
			 vm, vm == DOMAIN_VM ? " --vm-id libvirt/6" : "");
		poll(NULL, 0, 4000);
		expect(device_passes(device, true, &frame) != vms[vm].is_quarantined,
		       "h%d errs about the quarantine of a new NIC of vm%d", h, vm);
		kernel_remove_device(device);
		poll(NULL, 0, 100);
		must_run(h, "vport del spare");
	}
	return any;
}

static bool restart_vm(int h)
{
	const int vm = draw_vm(h);

	if (!vm)
		return false;
	unplug_vm(vm);
	poll(NULL, 0, 6000);
	check_all();
	if (one_in(2)) {
		must_run(vms[vm].host, "vport del vm%d", vm);
		must_run(vms[vm].host, "vport add %s", vport_of(vm));
	}
	plug_vm(vm, vms[vm].host);
	return true;
}

static bool migrate(int h)
{
	const int vm = draw_vm(h), from = vms[vm].host;

	if (!vm || from == h || away >= 0)
		return false;
	must_run(from, "migrate prepare vm%d --to h%d --wait 20", vm, h);
	must_run(from, "migrate start vm%d", vm);
	if (one_in(4))
		return must_run(from, "migrate rollback vm%d", vm);
	unplug_vm(vm);
	plug_vm(vm, h);
	return must_run(h, "migrate activate vm%d", vm);
}

/* A script writes a vport as it was added, in one of three ways. */
static bool describe_again(int h)
{
	const int vm = draw_vm(h), at = vms[vm].host;

	if (!vm)
		return false;
	on(h);
	if (one_in(3))
		runs(h, "vport set vm%d --tag env=test", vm);
	else if (one_in(2) && writes(POLICY_FILE, vport_of(vm)))
		runs(h, "vport apply " POLICY_FILE);
	else if (runs(at, "vport del vm%d", vm))
		must_run(at, "vport add %s", vport_of(vm));
	return true;
}

/* For a moment the operator lets test traffic through, in a way that no rule shows. */
static bool open_a_gap(int h)
{
	const int prod = PROD_VM(h), test = draw_vm(h);
	const bool monitors = one_in(2);

	if (!test || !is_calm() || vms[test].is_quarantined)
		return false;
	if (monitors) {
		must_run(h, "vport set vm%d --mode monitor", prod);
		must_run(h, "vport set vm%d --mode monitor", test);
	} else {
		must_run(h, "vport set vm%d --network other", test);
	}
	poll(NULL, 0, SPREAD_MS);
	check_assertion();
	must_run(h, "vport set vm%d --mode enforce", prod);
	must_run(h, "vport set vm%d --mode enforce --network=", test);
	return true;
}

static bool segment_passes(int from, int to, struct tcp_fields tcp)
{
	const struct side sender = dual_side(from), receiver = dual_side(to);
	struct frame frame = frame_ip(&sender, &receiver, false, IPPROTO_TCP);

	tcp.window = 1000;
	frame_tcp(&frame, &tcp);
	frame_done(&frame);
	return passes_at(from, false, &frame) && passes_at(to, true, &frame);
}

/* A connection from test to prod outlives the rule that has allowed it. */
static bool keep_a_flow(int h)
{
	const char *keeps = "tier infra {\nold: allow service tcp 7001 on-change keep\n";
	const int prod = PROD_VM(h), test = draw_vm(h);
	const char *site = site_of(h);
	const struct tcp_fields syn = new_syn(BY_TAG_PORT);
	struct tcp_fields answer = {.source = BY_TAG_PORT, .destination = syn.source}, data = syn;

	if (!test || !is_calm() || vms[test].is_quarantined)
		return false;
	CHECK(submits(h, "apply --wait 30",
		      replaced(replaced(site, ASSERTION, ""), "tier infra {\n", keeps)));
	answer.seq = 1;
	answer.ack = data.ack = data.seq = 2;
	answer.flags = TH_SYN | TH_ACK;
	data.flags = TH_ACK;
	CHECK(segment_passes(test, prod, syn) && segment_passes(prod, test, answer) &&
	      segment_passes(test, prod, data));
	CHECK(submits(h, "apply --wait 30", site));
	expect(!segment_passes(test, prod, data) || !assertion_holds(),
	       "the assertion holds beside a kept flow");
	return must_run(h, "flow kill --port %d", BY_TAG_PORT);
}

/* ---- Routine commands, which name no denial and force nothing -------------------------------- */

static void applies_old_file(int h)
{
	static unsigned int night;
	const char *file = text("%s# night %u\n", file_of(h, false), ++night);

	if (one_in(3)) {
		colleague_calls(h, "policy-apply", json_bundle("p.dfw", json_string(file)));
	} else if (one_in(2)) {
		submits(h, "apply", file);
	} else if (submits(h, "stage", file) && !runs(h, "stage promote")) {
		runs(h, "stage discard");
	}
}

static void reloads_lists(int h)
{
	replaces_list(h, one_in(2) ? LOADED : FED, NULL);
	runs(h, "group add banned --replace 192.0.2.%u", 1 + below(9));
}

static void retags(int h)
{
	const int vm = TEST_VM + (int)below(2);

	on(h);
	if (one_in(3))
		runs(h, "vport set vm%d --tag env=dev", vm);
	else if (one_in(2) && writes(POLICY_FILE, text("name,env\nvm%d,dev\n", vm)))
		runs(h, "vm import " POLICY_FILE);
	else
		colleague_calls(h, "vm-set",
				json_pack("{s:s, s:{s:n}}", "name", text("vm%d", vm), "tag_changes",
					  "env"));
}

static void tidies_machines(int h)
{
	const struct denial *denial = &denials[MACHINE * SLOTS + below(SLOTS)];

	if (!denial->hosts)
		return;
	if (one_in(3))
		runs(h, "machine del m%d", denial->slot);
	else if (one_in(2))
		runs(h, "machine set m%d --tag role=printer", denial->slot);
	else
		runs(h, "group add trusted 10.77.0.%d/30", peer_of(denial) & ~3);
}

static void allows_first(int h)
{
	const struct denial *denial = &denials[RULE * SLOTS + below(SLOTS)];
	const char *rule = text("allow in service tcp %u", port_of(denial));

	if (denial->hosts)
		colleague_calls(h, "rule-add",
				json_pack("{s:s, s:b}", "rule", rule, "first", true));
}

static void renames_group(int h)
{
	const char *site = replaced(replaced(site_of(h), "group banned", "group barred"),
				    "from banned", "from barred");
	bool has_members = false;

	EACH_DENIAL(denial)
	has_members |= (denial->kind == BAN || denial->kind == FED) && denial->hosts;
	if (has_members)
		submits(h, "apply", site);
}

static void run_routine(int h)
{
	static void (*const commands[])(int h) = {applies_old_file, applies_old_file, reloads_lists,
						  retags,	    tidies_machines,  allows_first,
						  renames_group};

	commands[below(ARRAY_SIZE(commands))](h);
}

/* A cut-off host cannot know what the other side denies, so these wait for a calm cluster. */
static bool do_routine(int h)
{
	if (!is_calm())
		return false;
	for (int i = 0; i < 4; i++)
		run_routine(h);
	return true;
}

/* One operator adds a rule. The other at once applies an old file elsewhere, or rolls back. */
static bool cross(int h)
{
	struct denial *denial = &denials[RULE * SLOTS + below(SLOTS)];
	const int other = (int)below(HOSTS);

	if (!is_calm() || denial->hosts || !(members & BIT(other)) || !changes(denial, h, true))
		return false;
	denial->hosts = BIT(h);
	denial->made_on = h;
	if (one_in(3))
		colleague_calls(h, "policy-rollback", json_object());
	else
		submits(other, "apply", text("%s# crossed\n", file_of(h, false)));
	return true;
}

static bool stop_dfwd(int h)
{
	if (!is_calm())
		return false;
	on(h);
	dfwd_end(SIGKILL);
	check_host(h);
	for (int i = 0; i < 3; i++) {
		const int other = (int)below(HOSTS);

		if (members & BIT(other))
			run_routine(other);
	}
	check_host(h);
	on(h);
	CHECK(dfwd_start());
	poll(NULL, 0, 5000);
	return true;
}

/* ---- Steps of followers ---------------------------------------------------------------------- */

static const char *domain_file(void)
{
	return text("%s/libvirt/qemu/vm6.xml", hosts[FOLLOWER].folder);
}

static void start_domain(void)
{
	CHECK(writes(domain_file(),
		     "<domstatus state='running' pid='1'><domain id='1'><name>vm6</name>"
		     "<uuid>6</uuid><metadata><vport xmlns='urn:dfw' ip='10.77.0.6'/></metadata>"
		     "<devices><interface type='bridge'><mac address='02:00:00:00:77:06'/>"
		     "<target dev='vnet6t'/></interface></devices></domain></domstatus>"));
	plug_vm(DOMAIN_VM, FOLLOWER);
	poll(NULL, 0, 4000);
}

static void start_follower(void)
{
	on(FOLLOWER);
	follower = spawn_words("dfw-follow",
			       text("libvirt etc=%1$s/defined run=%1$s/libvirt", host->folder),
			       "/etc/dfw/follower.log");
}

static void end_follower(pid_t pid)
{
	int status = -1;

	kill(pid, SIGTERM);
	waitpid(pid, &status, 0);
	judge_end("dfw-follow", status);
}

/* The transient domain powers off, so libvirt forgets it. Its manager starts it again. */
static bool restart_domain(int h UNUSED)
{
	unplug_vm(DOMAIN_VM);
	unlink(domain_file());
	poll(NULL, 0, 8000);
	if (one_in(2)) {
		end_follower(follower);
		start_follower();
	}
	start_domain();
	return true;
}

/* A test guest of Proxmox VE runs for a while in an SDN zone, from which the node routes. The rule
 * by tag holds, unless the operator has separated that zone. Then the assertion must not. */
static bool visit_from_a_zone(int h, bool is_separate)
{
	static int guest = 70; /* a former guest's address would still be denied */
	const char *pve = text("%s/pve", hosts[h].folder);
	const char *file = text("%s/nodes/n/qemu-server/100.conf", pve);
	const struct frame frame =
		probe(dual_side(++guest), dual_side(PROD_VM(h)), false, BY_TAG_PORT);
	uint32_t device;
	pid_t proxmox;
	bool passes;

	if (!is_calm())
		return false;
	on(h);
	directory_make(text("%s/nodes/n/qemu-server", pve), 0700);
	directory_make(text("%s/sdn", pve), 0700);
	CHECK(writes(text("%s/datacenter.cfg", pve), "registered-tags: env-test\n") &&
	      writes(text("%s/sdn/vnets.cfg", pve), "vnet: v1\n\tzone lab\n") &&
	      writes(file, text("tags: env-test\nipconfig0: ip=10.77.0.%1$d/24\n"
				"net0: virtio=02:00:00:00:77:%1$02x,bridge=v1,firewall=1\n",
				guest)));
	device = kernel_add_device("tap100i0");
	proxmox = spawn_words(
		"dfw-follow",
		text("proxmox folder=%s node=n%s", pve, is_separate ? " separate-zones=lab" : ""),
		"/etc/dfw/proxmox.log");
	poll(NULL, 0, 5000);
	passes = device_passes(device, false, &frame) && passes_at(PROD_VM(h), true, &frame);
	expect(passes == is_separate, "the zone is in the wrong address space");
	expect(!passes || !assertion_holds(), "the assertion holds across address spaces");
	on(h);
	kernel_remove_device(device);
	unlink(file);
	poll(NULL, 0, 8000);
	end_follower(proxmox);
	return true;
}

static bool visit_from_zones(int h)
{
	/* Two followers of one host wait for each other in flock(), which would stop the world. */
	if (h == FOLLOWER)
		return false;
	return visit_from_a_zone(h, false) && visit_from_a_zone(h, true);
}

static bool follower_writes(int h)
{
	const bool denies = !(follower_denies & BIT(h));

	on(h);
	CHECK(host_asks("follower-write",
			json_pack("{s:s, s:s}", "name", "platform", "text",
				  denies ? "tier p { r: drop in service tcp 7006 }\n" : "")));
	follower_denies ^= BIT(h);
	return true;
}

/* ---- Steps of hosts -------------------------------------------------------------------------- */

static bool are_parted(const char *one, const char *other)
{
	const char *folder = hosts[away < 0 ? 0 : away].folder;

	return away >= 0 && streq(one, folder) != streq(other, folder);
}

/* The side without the writer may get one of its own. */
static bool cut_off(int h)
{
	if (away >= 0)
		return false;
	away = h;
	world_parts = are_parted;
	poll(NULL, 0, DEAD_MS);
	for (int other = 0; other < SUSPECT; other++)
		if (!one_in(4))
			runs(other, "cluster takeover");
	return true;
}

static bool heal(int h UNUSED)
{
	if (away < 0)
		return false;
	for (enum part part = 0; part < PARTS; part++) {
		is_disputed[part] |= written[part] & BIT(away) && written[part] & ~BIT(away);
		written[part] = 0;
	}
	away = -1;
	spread(DEAD_MS);
	return true;
}

static void stop_daemons(int h)
{
	on(h);
	if (h == FOLLOWER)
		end_follower(follower);
	syncd_end(h, SIGKILL);
	dfwd_end(SIGKILL);
}

static void start_daemons(int h)
{
	on(h);
	CHECK(dfwd_start());
	syncd_start(h);
	if (h == FOLLOWER)
		start_follower();
	poll(NULL, 0, 5000);
}

static void remove_taps(void)
{
	for (int i = 1; i <= TAPS; i++)
		kernel_remove_device(if_nametoindex(text("tap%d", i)));
}

/* The host's VMs must be started again with start_vms(). */
static void replace_kernel(void)
{
	fflush(stdout);
	CHECK(system(text("cd %s && rm -rf sys run objects state nft", host->folder)) == 0);
	host_make_kernel();
	remove_taps();
}

static void start_vms(int h)
{
	for (int vm = 1; vm <= VMS; vm++)
		if (vms[vm].host == h)
			plug_vm(vm, h);
	poll(NULL, 0, 3000);
}

static bool restart(int h)
{
	stop_daemons(h);
	start_daemons(h);
	return true;
}

static bool reboot(int h)
{
	stop_daemons(h);
	replace_kernel();
	start_daemons(h);
	start_vms(h);
	return true;
}

static bool back_up(int h)
{
	with_backup |= BIT(h);
	backups_with_ca = (backups_with_ca & ~BIT(h)) | (with_ca & BIT(h));
	return must_run(h, "backup " BACKUP);
}

/* Only a host that reaches the others may lose its disk, since they must have its changes. */
static bool restore(int h)
{
	const bool loses_disk = away < 0 && one_in(2);

	if (!(with_backup & BIT(h)))
		return back_up(h);
	stop_daemons(h);
	if (loses_disk) {
		replace_kernel();
		directory_remove(STATE);
		follower_denies &= ~BIT(h);
		with_ca = (with_ca & ~BIT(h)) | (backups_with_ca & BIT(h));
	}
	must_run(h, "restore " BACKUP);
	start_daemons(h);
	must_run(h, "restore --report");
	if (loses_disk)
		start_vms(h);
	expect(!(with_ca & BIT(h)) || access(STATE "/ca/ca.key", F_OK) == 0,
	       "the restore has taken the CA from h%d", h);
	return true;
}

/* ---- Steps of the CA ------------------------------------------------------------------------- */

static bool adopt(int h)
{
	if (with_ca & BIT(h) || h == SUSPECT || !runs(h, "cluster adopt " REUSABLE))
		return false;
	with_ca |= BIT(h);
	return true;
}

/* Whether the host has the CA, or gets it now. */
static bool gets_ca(int h)
{
	return with_ca & BIT(h) || adopt(h);
}

/* The CA signs a trust bundle for some other reason. */
static bool sign(int h)
{
	static unsigned int spares;

	if (!gets_ca(h))
		return false;
	if (one_in(4))
		return runs(h, "cluster renew");
	if (away < 0 && one_in(4))
		return runs(h, "cluster rotate --ca");
	spares++;
	return runs(h, "cluster invite spare%u", spares) &&
	       runs(h, "cluster forget spare%u", spares);
}

/* The revoked host's changes stay only if they have reached the CA's host. */
static bool revoke_suspect(int h)
{
	if (!(members & BIT(SUSPECT)) || !gets_ca(h) || !runs(h, "cluster revoke h2"))
		return false;
	members &= ~BIT(SUSPECT);
	for (int vm = TEST_VM; vm <= VMS; vm++)
		if (!(vms[vm].informed & BIT(h)))
			vms[vm].informed = 0;
	EACH_DENIAL(denial)
	if (denial->made_on == SUSPECT && !(denial->hosts & BIT(h)))
		denial->hosts = 0;
	return true;
}

/* The revoked host tries to lift all that it can. */
static bool steal(int h UNUSED)
{
	if (members & BIT(SUSPECT) || away >= 0)
		return false;
	EACH_DENIAL(denial)
	if (denial->hosts && denial->kind == BLOCK)
		changes(denial, SUSPECT, false);
	if (one_in(2))
		runs(SUSPECT, "cluster takeover");
	submits(SUSPECT, "apply", "default allow\n");
	return true;
}

/* Each side of a partition uses a CA, and one revokes a host. */
static bool use_two_cas(int h)
{
	if (h == SUSPECT || !(members & BIT(SUSPECT)) || !cut_off((int)below(SUSPECT)))
		return false;
	revoke_suspect(h);
	for (uint32_t nr = 1 + below(2); nr > 0; nr--)
		sign(!h);
	heal(h);
	steal(h);
	return true;
}

/* Runs a command that parts a host from the cluster. If it refuses for the sake of denials, it must
 * name the host's test VMs, and the operator then gives them up. */
static bool parts_host(int h, int lost, const char *command)
{
	if (runs(h, "%s", command))
		return true;
	if (!advises("lost-denial"))
		return false;
	for (int vm = TEST_VM; vm < DOMAIN_VM; vm++) {
		if (vms[vm].host != lost)
			continue;
		expect(strstr(printed, text("vm%d", vm)), "the refusal omits vm%d: %s", vm,
		       printed);
		vms[vm].is_forgotten = true;
	}
	return runs(h, "%s --force=lost-denial", command);
}

/* A host that has left is forgotten, and joins again in one of three ways. */
static void rejoin(int h, int ca)
{
	static unsigned int numbers;
	const char *file = text("%s" INVITATION_FILE, hosts[h].folder);
	const char *request = text("%s/request", hosts[ca].folder);
	const char *join = text("cluster join --address %s", address(h));

	CHECK(or_show(parts_host(ca, h, text("cluster forget h%d", h)), "forget"));
	spread(SPREAD_MS);
	check_all();
	plug_nics(ca);
	if (one_in(3)) {
		must_run(h, "%s " REUSABLE " --name h%d --number %u --via %s", join, h, ++numbers,
			 address(ca));
	} else if (one_in(2)) {
		must_run(ca, "cluster invite h%d --operator --out %s", h, file);
		must_run(h, "%s %s", join, file);
	} else {
		must_run(h, "cluster request h%d", h);
		CHECK(writes(request, printed));
		must_run(ca, "cluster invite h%d --operator --request %s --out %s", h, request,
			 file);
		must_run(h, "%s %s", join, file);
	}
	members |= BIT(h);
	with_backup &= ~BIT(h);
	for (int vm = TEST_VM; vm < DOMAIN_VM; vm++)
		vms[vm].is_forgotten = false;
	spread(DEAD_MS);
}

static bool replace_suspect(int h)
{
	if (members & BIT(SUSPECT) || away >= 0 || !gets_ca(h))
		return false;
	must_run(SUSPECT, "cluster leave --force=last-ca,writer,lost-denial");
	rejoin(SUSPECT, h);
	return true;
}

/* The host may refuse to leave. If it leaves, the others have a writer and a CA, or say so. */
static bool leave(int h)
{
	const int other = h == 0 ? 1 : 0;

	if (!is_calm() || members != ALL_HOSTS)
		return false;
	if (one_in(2) && gets_ca(other))
		must_run(other, "cluster takeover");
	poll(NULL, 0, SPREAD_MS);
	if (!parts_host(h, h, "cluster leave")) {
		expect(advises("last-ca") || advises("writer"), "h%d cannot leave: %s", h, printed);
		return true;
	}
	members &= ~BIT(h);
	spread(SPREAD_MS);
	expect(with_ca & members || reports(other, "no-ca"), "there is no CA, in silence");
	if (runs(other, "rule add --tier late probe: allow in service tcp 9000"))
		must_run(other, "rule del late/probe");
	else
		expect(reports(other, "no-writer"), "there is no writer, in silence");
	if (check_state.ok && CHECK(gets_ca(other)))
		rejoin(h, other);
	return true;
}

/* ---- Drawing --------------------------------------------------------------------------------- */

/* Each seed prefers the steps of one theme, so that they meet each other. */
enum theme { POLICIES, FORKS, GUESTS, TRUST, ROUTINE, ANSWERS, THEMES };

#define STEP(function, ...) {function, #function, __VA_ARGS__}
static const struct step {
	bool (*happens)(int h);
	const char *name;
	unsigned int themes;
	const char *operations; /* that it makes; "": it is an event, or a command for the CA */
} steps[] = {
	STEP(deny, BIT(ANSWERS) - 1, "rule-add group-add"),
	STEP(deny, BIT(POLICIES) | BIT(ROUTINE), "rule-add group-add machine-add"),
	STEP(do_routine, BIT(ROUTINE) | BIT(POLICIES), "policy-apply machine-set machine-del"),
	STEP(cross, BIT(ROUTINE), "policy-apply policy-rollback"),
	STEP(stop_dfwd, BIT(ROUTINE), ""),
	STEP(lift, BIT(POLICIES), "rule-del group-del"),
	STEP(deny_twice, BIT(FORKS), "rule-add"),
	STEP(acme_begins, BIT(POLICIES), "policy-apply"),
	STEP(tenant_edits, BIT(FORKS), "rule-add"),
	STEP(apply_again, 0, "policy-apply"),
	STEP(stage, BIT(POLICIES), "policy-stage stage-promote stage-discard"),
	STEP(err, BIT(POLICIES) | BIT(FORKS), "policy-apply policy-rollback"),
	STEP(confirm, 0, "policy-confirm"),
	STEP(have_an_incident, BIT(ANSWERS), "policy-apply"),
	STEP(unblock_beside_feed, BIT(ANSWERS), "group-del"),
	STEP(force_changes, BIT(ANSWERS), "policy-apply"),
	STEP(visit_from_zones, BIT(ANSWERS), ""),
	STEP(quarantine, BIT(GUESTS) | BIT(TRUST), "quarantine unquarantine"),
	STEP(plug_nics, BIT(GUESTS) | BIT(TRUST), "vport-add vport-del"),
	STEP(restart_vm, 0, ""),
	STEP(migrate, BIT(GUESTS),
	     "migrate-prepare migrate-start migrate-activate migrate-rollback"),
	STEP(describe_again, BIT(GUESTS), "vport-set vm-set vport-apply vport-del vport-add"),
	STEP(open_a_gap, BIT(GUESTS), "vport-set"),
	STEP(keep_a_flow, BIT(GUESTS), "flow-kill"),
	STEP(restart_domain, BIT(GUESTS), "guards-follow"),
	STEP(follower_writes, 0, "follower-write"),
	STEP(cut_off, BIT(FORKS), "cluster-takeover"),
	STEP(heal, BIT(FORKS) | BIT(TRUST) | BIT(ANSWERS), ""),
	STEP(restart, BIT(TRUST) | BIT(ROUTINE), ""),
	STEP(reboot, 0, ""),
	STEP(back_up, 0, ""),
	STEP(restore, BIT(TRUST) | BIT(ROUTINE), ""),
	STEP(sign, BIT(TRUST), "cluster-reload"),
	STEP(revoke_suspect, 0, ""),
	STEP(use_two_cas, BIT(TRUST), ""),
	STEP(steal, BIT(TRUST), ""),
	STEP(replace_suspect, BIT(TRUST), ""),
	STEP(leave, BIT(TRUST), "cluster-leave"),
};

static const struct {
	const char *operations, *reason;
} not_drawn[] = {
	{"members-add members-del change-publish policy-publish policy-write stage-prepare "
	 "stage-finish apply-here migrate-begin cluster-log-append host-flow-kill leave-now "
	 "vm-set-here",
	 "a drawn operation makes it as one of its own steps"},
	{"machine-apply machine-write",
	 "it changes only the machines that it names; see world_machines.c"},
	{"vm-settle", "by it the operator decides on a doubtful VM; see world_identity.c"},
	{"policy-edit", "it writes as policy-apply does"},
	{"capture token-add token-revoke token-resume token-store token-drop vport-grant "
	 "vport-confirm vm-forget cluster-maintenance",
	 "it takes no denial away"},
	{"shutdown dfwd-exit", "it ends a daemon as `restart` does, or enforcement as it says"},
	{"uplink-add uplink-set uplink-del", "a vport decides again all that an uplink passes"},
	{"bridge-guard bridge-open routed-guard routed-open follower-forget",
	 "it concerns devices without a vport, and lifts only what it names"},
	{"vport-remove recovery-force", "by it the operator gives up what lost hosts know"},
};

static bool is_drawn(const char *operation)
{
	for (size_t i = 0; i < ARRAY_SIZE(steps); i++)
		if (word_listed(steps[i].operations, operation))
			return true;
	return false;
}

static bool is_excused(const char *operation)
{
	for (size_t i = 0; i < ARRAY_SIZE(not_drawn); i++)
		if (word_listed(not_drawn[i].operations, operation))
			return true;
	return false;
}

/* Draws a step of the theme, a step for an operation of the table, or any step. */
static const struct step *draw_step(enum theme theme)
{
	const bool follows_theme = !one_in(3);
	const char *operation = NULL;

	if (!follows_theme && one_in(2)) {
		do
			operation = operations[below((uint32_t)nr_operations)]->name;
		while (!is_drawn(operation));
	}
	for (;;) {
		const struct step *step = &steps[below(ARRAY_SIZE(steps))];

		if (follows_theme && !(step->themes & BIT(theme)))
			continue;
		if (!operation || word_listed(step->operations, operation))
			return step;
	}
}

static bool happens(const struct step *step, int h)
{
	const char *before = story;

	story = text("%s# %.0f s: %s on h%d\n", story, (double)world_ns / SECOND, step->name, h);
	if (!(members & BIT(h)) || (!step->happens(h) && check_state.ok)) {
		story = before;
		return false;
	}
	spread(SPREAD_MS);
	if (check_state.ok)
		check_all();
	return true;
}

/* ---- A run ----------------------------------------------------------------------------------- */

static void begin_site(void)
{
	const char *invitation;

	CHECK(say(make_cluster()));
	CHECK(submits(0, "apply --wait 30", site_of(0)));
	must_run(0, "token add acme --role editor --tier acme");
	must_run(0, "token add bolt --role editor --tier bolt");
	must_run(0, "rule add --tier bolt lan: allow in from shared-lan");
	must_run(0, "cluster invite nodes --reusable");
	invitation = text("%s", printed);
	EACH_HOST (h) {
		on(h);
		CHECK(writes(REUSABLE, invitation));
		for (int i = 1; i <= TAPS; i++)
			if (host->taps[i])
				kernel_remove_device(host->taps[i]);
	}
	for (int vm = 1; vm < DOMAIN_VM; vm++) {
		plug_vm(vm, vm < TEST_VM ? vm - 1 : DOMAIN_VM - vm);
		must_run(vms[vm].host, "vport add %s", vport_of(vm));
	}
	directory_make(text("%s/libvirt/qemu", hosts[FOLLOWER].folder), 0700);
	directory_make(text("%s/defined/qemu", hosts[FOLLOWER].folder), 0700);
	start_follower();
	start_domain();
	must_run(0, "vport show vm%d", DOMAIN_VM);
}

/* The controls: each probe passes before it is denied. */
static void check_controls(void)
{
	EACH_DENIAL(denial)
	CHECK(is_lifted_on(denial, 0));
	for (int vm = 1; vm <= VMS; vm++)
		CHECK(is_reached(vm, STRANGER, OPEN_PORT) &&
		      is_reached(vm, STRANGER, VENDOR_PORT) &&
		      is_reached(vm, STRANGER, FOLLOWER_PORT) &&
		      is_reached(vm, STRANGER, BY_NAME_PORT));
	for (size_t i = 0; i < ARRAY_SIZE(destinations); i++) {
		const struct frame frame = probe_at(&destinations[i], STRANGER, 1, BY_TAG_PORT);

		expect(passes_at(1, true, &frame), "no packet passes to %s", destinations[i].name);
	}
	expect(assertion_holds(), "the assertion does not hold: %s", printed);
}

static int run_seed(long seed, int nr_steps, bool tells)
{
	operators = HOSTS;
	world_is_sleepy = true;
	world_seed((uint64_t)seed);
	random_state = (uint64_t)seed * 0x9e3779b97f4a7c15ULL + 1;
	EACH_DENIAL(denial)
	*denial = (struct denial){.kind = (denial - denials) / SLOTS,
				  .slot = (denial - denials) % SLOTS};
	TEST(text("seed %ld: each denial holds until its author lifts it", seed))
	{
		begin_site();
		check_controls();
		if (one_in(2))
			acme_begins(0);
		if (seed % THEMES == TRUST) {
			must_run(SUSPECT, "quarantine vm%d", TEST_VM);
			vms[TEST_VM].is_quarantined = true;
			vms[TEST_VM].informed = BIT(SUSPECT);
			spread(SPREAD_MS);
		}
		/* These steps need no history, so their theme takes each at least once. */
		for (size_t i = 0; seed % THEMES == ANSWERS && i < ARRAY_SIZE(steps); i++)
			if (steps[i].themes == BIT(ANSWERS) && happens(&steps[i], 0))
				nr_steps--;
		for (int nr = 0; nr < nr_steps && check_state.ok;)
			if (happens(draw_step(seed % THEMES), (int)below(HOSTS)))
				nr++;
		if (check_state.ok && heal(0))
			check_all();
		if (check_state.ok && members & BIT(0))
			plug_nics(0);
		if (tells || !check_state.ok)
			fputs(story, stdout);
		end_follower(follower);
	}
	return cluster_end();
}

int main(int argc, char **argv)
{
	const long first = argc > 1 ? atol(argv[1]) : 1;
	const int nr_steps = argc > 3 ? atoi(argv[3]) : 20;
	long seeds = THEMES;
	int failed = 0, status;

	if (argc > 2)
		seeds = atol(argv[2]);
	else if (argc > 1)
		seeds = 1;
	/* Each seed has a process of its own, and the last one takes this process. */
	for (long seed = first; seed < first + seeds - 1; seed++) {
		const pid_t child = fflush(stdout) == 0 ? fork() : -1;

		if (child == 0)
			return run_seed(seed, nr_steps, false);
		if (child < 0 || waitpid(child, &status, 0) < 0 || status != 0)
			failed = EXIT_FAILURE;
	}
	TEST("each operation that writes is drawn, or is listed with a reason")
	{
		for (size_t i = 0; i < nr_operations; i++)
			if (operations[i]->writes)
				expect(is_drawn(operations[i]->name) !=
					       is_excused(operations[i]->name),
				       "the operation %s", operations[i]->name);
	}
	status = run_seed(first + seeds - 1, nr_steps, seeds == 1);
	return failed ? failed : status;
}
