// SPDX-License-Identifier: GPL-2.0
/*
 * Two operators change a small estate at random: rules, files, groups, services, members, tags,
 * modes, machines, lists of vports and rollbacks. A slow twin tries every packet before and after
 * each change, and says which kinds of findings it has. The check must name just these, and the
 * words that it advises must then let the change pass.
 *
 * Usage: world_verdicts [SEED [STEPS]]. With a seed it prints its steps.
 */
#include "server/access/access.h"
#include "selftests/support/classifier/random.h"
#include "selftests/support/dfwd_ctl.h"

#define text(...) arena_printf(&arena, __VA_ARGS__)
#define BIT(n)	  (1U << (n))
#define LIST_FILE "/etc/dfw/list"

constexpr int VMS = 3;
constexpr int GROUPS = 2;
constexpr int ENVS = 3;
constexpr int MOST_RULES = 6;
/* The last bytes of all addresses. The VMs come first, and no rule names the last one. */
constexpr int PEERS = 7;
static const int last_bytes[PEERS] = {1, 2, 3, 20, 21, 22, 99};
constexpr int PORTS = 3; /* likewise */
static const uint16_t ports[PORTS] = {22, 80, 9};

enum finding : unsigned int { LOST = 1, VOID = 2, UNDONE = 4 };

/* ---- The model ------------------------------------------------------------------------------- */

enum atom_kind : uint8_t { NOTHING, ENV, ADDRESS, PAIR, GROUP, ALL_VMS };

struct atom {
	enum atom_kind kind;
	uint8_t which;
};

/* Without `in`, it means any address. */
struct end {
	struct atom in, out;
};

enum action : uint8_t { ALLOW, DROP, PASS };
enum service : uint8_t { ANY_SERVICE, SSH, HTTP, NAMED_SERVICE, SERVICES };

struct model_rule {
	uint8_t tier;
	enum action action;
	uint8_t directions; /* a bit for each */
	enum service service;
	struct end from, to;
};

struct model_policy {
	struct model_rule rules[MOST_RULES + 1];
	int nr;
	struct atom groups[GROUPS][2];
	unsigned int service; /* a bit for each port */
	bool allows[DFW_DIRECTIONS];
};

static struct estate {
	struct model_policy policy;
	unsigned int members[GROUPS]; /* a bit for each peer */
	int envs[VMS];
	bool monitors[VMS];
	int machine, machine_env; /* the peer that is the machine outside */
} now;

/* What the author of a change has said. */
struct intent {
	int group;	   /* the one that changes, or -1 */
	bool adds_members; /* by a command */
	bool sets_mode, changes_service, adds_rule, is_placed, rolls_back;
};

static struct model_policy file; /* as it was last applied */
static int file_generation, nr_edits, nr_changes;
static int listed_modes[VMS] = {-1, -1, -1};
static unsigned int seen[(LOST | VOID | UNDONE) + 1];
static struct arena arena;
static bool is_verbose;

struct packet {
	int vm, direction, peer, port;
};

constexpr int PACKETS = VMS * DFW_DIRECTIONS * PEERS * PORTS;

static struct packet nth_packet(int n)
{
	return (struct packet){n % VMS, n / VMS % 2, n / VMS / 2 % PEERS, n / VMS / 2 / PEERS};
}

static bool atom_has(const struct estate *estate, struct atom atom, int peer)
{
	switch (atom.kind) {
	case ENV:
		if (peer < VMS)
			return estate->envs[peer] == atom.which;
		return peer == estate->machine && estate->machine_env == atom.which;
	case ADDRESS:
		return peer == atom.which;
	case PAIR:
		return last_bytes[peer] / 2 == 10;
	case GROUP:
		return estate->members[atom.which] & BIT(peer) ||
		       atom_has(estate, estate->policy.groups[atom.which][0], peer) ||
		       atom_has(estate, estate->policy.groups[atom.which][1], peer);
	case ALL_VMS:
		return peer < VMS;
	default:
		return false;
	}
}

static bool end_has(const struct estate *estate, struct end end, int peer)
{
	return (!end.in.kind || atom_has(estate, end.in, peer)) && !atom_has(estate, end.out, peer);
}

static bool matches(const struct estate *estate, const struct model_rule *rule, struct packet p)
{
	const unsigned int served[SERVICES] = {~0U, BIT(0), BIT(1), estate->policy.service};

	return rule->directions & BIT(p.direction) && served[rule->service] & BIT(p.port) &&
	       end_has(estate, rule->from, p.direction == DFW_IN ? p.peer : p.vm) &&
	       end_has(estate, rule->to, p.direction == DFW_IN ? p.vm : p.peer);
}

/* Returns the deciding rule, or for the default the number of rules. */
static int decide(const struct estate *estate, struct packet p)
{
	int passed = -1, i;

	for (i = 0; i < estate->policy.nr; i++) {
		const struct model_rule *rule = &estate->policy.rules[i];

		if (rule->tier == passed || !matches(estate, rule, p))
			continue;
		if (rule->action != PASS)
			break;
		passed = rule->tier;
	}
	return i;
}

static bool is_allowed(const struct estate *estate, struct packet p)
{
	const int i = decide(estate, p);

	if (i == estate->policy.nr)
		return estate->policy.allows[p.direction];
	return estate->policy.rules[i].action == ALLOW;
}

static bool passes_far_end(const struct estate *estate, struct packet p)
{
	if (p.peer == p.vm)
		return false;
	return p.peer >= VMS || estate->monitors[p.peer] ||
	       is_allowed(estate, (struct packet){p.peer, !p.direction, p.vm, p.port});
}

static int find_rule(const struct model_policy *policy, const struct model_rule *rule)
{
	for (int i = 0; i < policy->nr; i++)
		if (memcmp(&policy->rules[i], rule, sizeof(*rule)) == 0)
			return i;
	return -1;
}

/* ---- The twin -------------------------------------------------------------------------------- */

static bool end_uses(struct end end, int group)
{
	return (end.in.kind == GROUP && end.in.which == group) ||
	       (end.out.kind == GROUP && end.out.which == group);
}

/* Whether the change is about this denial itself. */
static bool is_meant(const struct model_rule *denial, const struct intent *intent)
{
	bool is_shared = intent->adds_members;

	for (int i = 0; i < now.policy.nr; i++) {
		const struct model_rule *rule = &now.policy.rules[i];

		if (rule->action != DROP && intent->changes_service)
			is_shared |= rule->service == NAMED_SERVICE;
		if (rule->action != DROP && intent->group >= 0)
			is_shared |= end_uses(rule->from, intent->group) ||
				     end_uses(rule->to, intent->group);
	}
	if (intent->group < 0)
		return intent->changes_service && !is_shared;
	return !is_shared || !((denial->from.in.kind && end_uses(denial->from, intent->group)) ||
			       (denial->to.in.kind && end_uses(denial->to, intent->group)));
}

static bool is_lost(const struct estate *next, int old, int new, const struct intent *intent)
{
	const struct model_rule *denial = &next->policy.rules[new];
	bool decides = false, is_taken = false;

	for (int n = 0; n < PACKETS; n++) {
		const struct packet p = nth_packet(n);
		const bool monitors = next->monitors[p.vm];

		decides |= decide(next, p) == new;
		if (decide(&now, p) != old || now.monitors[p.vm] || !passes_far_end(next, p) ||
		    (monitors && intent->sets_mode))
			continue;
		if (monitors ||
		    (is_allowed(next, p) && !matches(next, denial, p) && !is_meant(denial, intent)))
			return true;
		is_taken |= is_allowed(next, p) && matches(next, denial, p);
	}
	return is_taken && !decides;
}

static bool is_narrower(const struct estate *next, const struct model_rule *allowance,
			const struct model_rule *denial, int direction)
{
	for (int n = 0; n < PACKETS; n++)
		if (nth_packet(n).direction == direction &&
		    matches(next, allowance, nth_packet(n)) &&
		    !matches(next, denial, nth_packet(n)))
			return false;
	return true;
}

/* Whether a denial that the change removes has let the packet pass already. */
static bool is_old_gap(const struct estate *next, struct packet p)
{
	for (int i = 0; i < now.policy.nr; i++)
		if (now.policy.rules[i].action == DROP && matches(&now, &now.policy.rules[i], p) &&
		    find_rule(&next->policy, &now.policy.rules[i]) < 0)
			return is_allowed(&now, p);
	return false;
}

static bool is_void(const struct estate *next, int new, const struct intent *intent)
{
	const struct model_rule *rules = next->policy.rules, *denial = &rules[new];
	bool works = false, is_taken = false;

	for (int n = 0; n < PACKETS; n++) {
		const struct packet p = nth_packet(n);
		const int deciding = decide(next, p);

		if (!matches(next, denial, p))
			continue;
		works |= deciding < next->policy.nr && rules[deciding].action == DROP;
		if (!is_allowed(next, p) || !passes_far_end(next, p) || is_old_gap(next, p))
			continue;
		is_taken = true;
		for (int i = 0; i < new; i++) {
			const bool skips = deciding > new &&
					   rules[i].action == PASS &&rules[i].tier ==
						   denial->tier &&matches(next, &rules[i], p);
			const bool is_stated = intent->is_placed || (!intent->adds_rule &&
								     rules[i].tier != denial->tier);

			if ((i == deciding || skips) && !is_stated &&
			    !is_narrower(next, &rules[i], denial, p.direction))
				return true;
		}
	}
	return is_taken && !works;
}

static unsigned int judge(const struct estate *next, const struct intent *intent)
{
	unsigned int findings = 0;

	for (int new = 0; new < next->policy.nr; new ++) {
		const int old = find_rule(&now.policy, &next->policy.rules[new]);

		if (next->policy.rules[new].action != DROP)
			continue;
		if (old >= 0 && is_lost(next, old, new, intent))
			findings |= LOST;
		if (old < 0 && !intent->rolls_back && is_void(next, new, intent))
			findings |= VOID;
	}
	return findings;
}

/* Whether one policy has a rule that the other lacks, apart from those with this action. */
static bool has_more(const struct model_policy *one, const struct model_policy *other, int except)
{
	for (int i = 0; i < one->nr; i++)
		if ((int)one->rules[i].action != except && find_rule(other, &one->rules[i]) < 0)
			return true;
	return false;
}

/* ---- Texts ----------------------------------------------------------------------------------- */

static const char *atom_text(struct atom atom)
{
	const char *const texts[] = {
		[NOTHING] = "any",
		[ENV] = text("tag env=e%d", atom.which),
		[ADDRESS] = text("10.77.0.%d", last_bytes[atom.which]),
		[PAIR] = "10.77.0.20/31",
		[GROUP] = text("g%d", atom.which),
		[ALL_VMS] = "any-vport",
	};

	return texts[atom.kind];
}

static const char *end_text(const char *word, struct end end)
{
	if (end.in.kind && end.out.kind)
		return text(" %s %s, not %s", word, atom_text(end.in), atom_text(end.out));
	if (end.out.kind)
		return text(" %s not %s", word, atom_text(end.out));
	return end.in.kind ? text(" %s %s", word, atom_text(end.in)) : "";
}

/* Equal rules have equal names. */
static const char *rule_name(const struct model_rule *rule)
{
	uint32_t hash = 0;

	for (size_t i = 0; i < sizeof(*rule); i++)
		hash = hash * 31 + ((const uint8_t *)rule)[i];
	return text("r%x", hash);
}

static const char *rule_text(const struct model_rule *rule)
{
	static const char *const actions[] = {"allow", "drop", "pass"};
	static const char *const directions[] = {
		[BIT(DFW_IN)] = " in", [BIT(DFW_OUT)] = " out", [3] = ""};
	static const char *const services[] = {"", " service tcp 22", " service tcp 80",
					       " service s"};

	return text("%s: %s%s%s%s%s", rule_name(rule), actions[rule->action],
		    directions[rule->directions], end_text("from", rule->from),
		    end_text("to", rule->to), services[rule->service]);
}

static const char *policy_text(const struct model_policy *policy)
{
	static const char *const services[] = {"", "tcp 22", "tcp 80", "tcp 22, 80"};
	const char *all = text("service s { %s }\n", services[policy->service]);

	for (int i = 0; i < GROUPS; i++)
		all = text("%sgroup g%d { %s, %s }\n", all, i, atom_text(policy->groups[i][0]),
			   atom_text(policy->groups[i][1]));
	for (int tier = 0; tier < 2; tier++) {
		all = text("%stier t%d {\n", all, tier);
		for (int i = 0; i < policy->nr; i++)
			if (policy->rules[i].tier == tier)
				all = text("%s\t%s\n", all, rule_text(&policy->rules[i]));
		all = text("%s}\n", all);
	}
	return text("%sdefault in %s\ndefault out %s\n", all,
		    policy->allows[DFW_IN] ? "allow" : "drop",
		    policy->allows[DFW_OUT] ? "allow" : "drop");
}

static const char *vport_line(const struct estate *estate, int vm)
{
	return text("vm%1$d --dev tap%1$d --ip 10.77.0.%1$d --mac 02:00:00:00:77:0%1$d --tag "
		    "env=e%2$d --mode %3$s",
		    vm + 1, estate->envs[vm], estate->monitors[vm] ? "monitor" : "enforce");
}

/* ---- Making a change ------------------------------------------------------------------------- */

static const char *const words[] = {"lost-denial", "void-denial", "undone-work"};

static unsigned int advised(const char *refusal)
{
	unsigned int findings = 0;

	for (size_t i = 0; i < ARRAY_SIZE(words); i++)
		if (strstr(refusal, text("--force=%s", words[i])))
			findings |= BIT(i);
	return findings;
}

/* A command of ann, or with `arguments` an operation that bob calls through the API. */
struct request {
	const char *command;
	json_t *arguments;
};

/* Returns the refusal, or nullptr. */
static const char *submit(struct request request, unsigned int forced)
{
	const struct api_user bob = {.name = "bob", .role = USER_OPERATOR, .id = "bob"};
	_cleanup_json_ json_t *force = json_array(), *reply = nullptr;
	const char *command = request.command;

	for (size_t i = 0; i < ARRAY_SIZE(words); i++) {
		if (!(forced & BIT(i)))
			continue;
		command = text("%s --force=%s", command, words[i]);
		json_array_append_new(force, json_string(words[i]));
	}
	if (!request.arguments)
		return dfwctl(command) == 0 ? nullptr : text("%s", printed);
	json_object_set(request.arguments, "force", force);
	access_call(&(struct dfw_context){.instance = "t"}, &bob, request.command,
		    json_incref(request.arguments), &reply);
	return json_object_get(reply, "result") ? nullptr : text("%s", json_text(reply, "error"));
}

static void show_estate(const char *title, const struct estate *estate)
{
	char *lines = (char *)policy_text(&estate->policy), *line;

	printf("# %s: members %x %x; machine at .%d with e%d\n", title, estate->members[0],
	       estate->members[1], last_bytes[estate->machine], estate->machine_env);
	for (int vm = 0; vm < VMS; vm++)
		printf("#   %s\n", vport_line(estate, vm));
	while ((line = strsep(&lines, "\n")))
		printf("#   %s\n", line);
}

/* Whether a packet that a denial matches is allowed anew, or a new denial meets an allowance. */
static bool comes_close(const struct estate *next)
{
	for (int n = 0; n < PACKETS; n++) {
		const struct packet p = nth_packet(n);
		const int was = decide(&now, p);

		if (!is_allowed(next, p))
			continue;
		if (was < now.policy.nr && now.policy.rules[was].action == DROP)
			return true;
		for (int i = 0; i < next->policy.nr; i++)
			if (next->policy.rules[i].action == DROP &&
			    matches(next, &next->policy.rules[i], p) &&
			    find_rule(&now.policy, &next->policy.rules[i]) < 0)
				return true;
	}
	return false;
}

/* Returns whether the change was made. Most of those that are plainly harmless are left out, and
 * half of those that are refused are then forced. */
static bool change(struct request request, const struct estate *next, struct intent intent,
		   bool undoes)
{
	const unsigned int wanted = judge(next, &intent) | (undoes ? UNDONE : 0);
	const char *refusal;
	bool agrees;

	if (next != &now && !(wanted & ~UNDONE) && !comes_close(next) && !one_in(8))
		return false;
	refusal = submit(request, 0);
	agrees = refusal ? wanted && advised(refusal) == wanted : !wanted;
	nr_changes++;
	seen[wanted]++;
	if (is_verbose || !agrees)
		printf("# %s: the twin has %u\n# %s\n", request.command, wanted,
		       string_or(refusal, "accepted"));
	if (!agrees) {
		show_estate("before", &now);
		show_estate("after", next);
	}
	CHECK(agrees);
	if (refusal && one_in(2))
		return false;
	if (refusal)
		CHECK(or_show(!submit(request, wanted), request.command));
	now = *next;
	return true;
}

/* ---- The steps ------------------------------------------------------------------------------- */

static const struct intent plainly = {.group = -1};

static struct atom draw_atom(bool in_group)
{
	const enum atom_kind kind = in_group
					    ? AMONG(ENV, ADDRESS, ADDRESS, PAIR)
					    : AMONG(ENV, ENV, ADDRESS, PAIR, GROUP, GROUP, ALL_VMS);
	const uint32_t choices[] = {
		[ENV] = ENVS, [ADDRESS] = PEERS - 1, [PAIR] = 1, [GROUP] = GROUPS, [ALL_VMS] = 1};

	return (struct atom){kind, (uint8_t)below(choices[kind])};
}

static struct end draw_end(void)
{
	struct end end = {};

	if (!one_in(3))
		end.in = draw_atom(false);
	if (one_in(6))
		end.out = draw_atom(false);
	return end;
}

static struct model_rule draw_new_rule(void)
{
	struct model_rule rule;

	do {
		rule.tier = (uint8_t)below(2);
		rule.action = AMONG(ALLOW, ALLOW, ALLOW, DROP, DROP, DROP, DROP, PASS);
		rule.directions = (uint8_t)AMONG(1, 2, 3, 3);
		rule.service = below(SERVICES);
		rule.from = draw_end();
		rule.to = draw_end();
	} while (find_rule(&now.policy, &rule) >= 0 || find_rule(&file, &rule) >= 0 ||
		 (rule.action == PASS && rule.tier == 1));
	return rule;
}

static void remove_rule(struct model_policy *policy, int at)
{
	policy->nr--;
	for (int i = at; i < policy->nr; i++)
		policy->rules[i] = policy->rules[i + 1];
}

/* Puts the rule at the end of its tier, or anywhere in it. Returns its position. */
static int insert_rule(struct model_policy *policy, struct model_rule rule, bool anywhere)
{
	int first = 0, at;

	while (first < policy->nr && policy->rules[first].tier < rule.tier)
		first++;
	for (at = first; at < policy->nr && policy->rules[at].tier == rule.tier;)
		at++;
	if (anywhere)
		at = first + (int)below((uint32_t)(at - first + 1));
	for (int i = policy->nr++; i > at; i--)
		policy->rules[i] = policy->rules[i - 1];
	policy->rules[at] = rule;
	return at;
}

static void note_file(void)
{
	file = now.policy;
	file_generation = (int)number_of("-j status", "generation");
	nr_edits = 0;
}

static void apply_file(const struct estate *next, struct intent intent, bool undoes)
{
	CHECK(writes(POLICY_FILE, policy_text(&next->policy)));
	if (change((struct request){.command = "policy apply " POLICY_FILE}, next, intent, undoes))
		note_file();
}

static void delete_rule(void)
{
	const int at = (int)below((uint32_t)now.policy.nr);
	const char *name = rule_name(&now.policy.rules[at]);
	struct request request = {.command = text("rule del %s", name)};
	struct estate next = now;

	remove_rule(&next.policy, at);
	if (one_in(2))
		request = (struct request){
			"rule-del", arena_take_json(&arena, json_pack("{s:s}", "rule", name))};
	if (change(request, &next, plainly, false))
		nr_edits++;
}

static void edit_rule(void)
{
	const struct model_rule rule = draw_new_rule();
	struct intent intent = {.group = -1, .adds_rule = true, .is_placed = one_in(2)};
	const char *tier = text("t%d", rule.tier), *after = nullptr;
	struct request request = {.command = text("rule add %s --tier %s", rule_text(&rule), tier)};
	struct estate next = now;
	int at;

	if (now.policy.nr >= MOST_RULES || (now.policy.nr > 2 && one_in(4))) {
		delete_rule();
		return;
	}
	at = insert_rule(&next.policy, rule, intent.is_placed);
	if (intent.is_placed && at > 0 && next.policy.rules[at - 1].tier == rule.tier)
		after = rule_name(&next.policy.rules[at - 1]);
	if (intent.is_placed)
		request.command = text("%s %s%s", request.command, after ? "--after " : "--first",
				       string_or(after, ""));
	if (one_in(2))
		request = (struct request){
			"rule-add",
			arena_take_json(&arena,
					json_pack("{s:s, s:s, s:s*, s:b}", "rule", rule_text(&rule),
						  "tier", tier, "after", after, "first",
						  intent.is_placed && !after))};
	if (change(request, &next, intent, false))
		nr_edits++;
}

/* The file first takes the edits over. */
static void edit_file(void)
{
	struct intent intent = plainly;
	struct estate next = now;
	struct model_rule moved;

	if (nr_edits)
		apply_file(&now, plainly, false);
	if (one_in(3)) {
		intent.group = (int)below(GROUPS);
		next.policy.groups[intent.group][below(2)] = draw_atom(true);
	} else if (one_in(4)) {
		intent.changes_service = true;
		next.policy.service = 1 + below(3);
	} else if (one_in(4)) {
		next.policy.allows[below(DFW_DIRECTIONS)] = one_in(2);
	} else if (now.policy.nr && one_in(3)) {
		moved = now.policy.rules[below((uint32_t)now.policy.nr)];
		remove_rule(&next.policy, find_rule(&now.policy, &moved));
		insert_rule(&next.policy, moved, true);
	} else {
		for (int i = 0; i < 2 && next.policy.nr > MOST_RULES - 2; i++)
			remove_rule(&next.policy, (int)below((uint32_t)next.policy.nr));
		for (int i = 0; i < 2; i++) {
			moved = draw_new_rule();
			if (find_rule(&next.policy, &moved) < 0)
				insert_rule(&next.policy, moved, true);
		}
	}
	apply_file(&next, intent, false);
}

/* By the stale file, or by a rollback over several edits. */
static void return_to_file(void)
{
	const struct intent intent = {.group = -1, .rolls_back = true};
	struct estate next = now;

	next.policy = file;
	if (nr_edits < 2 || one_in(2))
		apply_file(&next, plainly,
			   has_more(&now.policy, &file, -1) || has_more(&file, &now.policy, -1));
	else if (change((struct request){.command = text("policy rollback %d", file_generation)},
			&next, intent,
			has_more(&now.policy, &file, ALLOW) || has_more(&file, &now.policy, DROP)))
		note_file();
}

static void change_members(void)
{
	const int peer = (int)below(PEERS - 1);
	struct intent intent = {.group = (int)below(GROUPS)};
	struct estate next = now;

	next.members[intent.group] ^= BIT(peer);
	intent.adds_members = next.members[intent.group] & BIT(peer);
	change((struct request){.command = text("group %s g%d 10.77.0.%d",
						intent.adds_members ? "add" : "del", intent.group,
						last_bytes[peer])},
	       &next, intent, false);
}

static void retag(void)
{
	const int vm = (int)below(VMS);
	struct estate next = now;

	next.envs[vm] = (int)below(ENVS);
	change((struct request){.command = text("vport set vm%d --tag env=e%d", vm + 1,
						next.envs[vm])},
	       &next, plainly, false);
}

static void change_machine(void)
{
	struct estate next = now;

	if (one_in(2))
		next.machine = VMS + (int)below(3);
	else
		next.machine_env = (int)below(ENVS);
	change((struct request){.command = text("machine set m --ip 10.77.0.%d --tag env=e%d",
						last_bytes[next.machine], next.machine_env)},
	       &next, plainly, false);
}

static void change_mode(void)
{
	const int vm = (int)below(VMS);
	struct estate next = now;
	bool undoes;

	next.monitors[vm] = one_in(3);
	if (one_in(2)) {
		change((struct request){.command = text("vport set vm%d --mode %s", vm + 1,
							next.monitors[vm] ? "monitor" : "enforce")},
		       &next, (struct intent){.group = -1, .sets_mode = true}, false);
		return;
	}
	undoes = listed_modes[vm] == !now.monitors[vm] && next.monitors[vm] != now.monitors[vm];
	CHECK(writes(LIST_FILE, vport_line(&next, vm)));
	if (change((struct request){.command = "vport apply " LIST_FILE}, &next, plainly, undoes))
		listed_modes[vm] = now.monitors[vm];
}

/* The twin is worth nothing unless the datapath agrees with it. */
static void try_packet(void)
{
	struct packet p = nth_packet((int)below(PACKETS));

	p.direction = DFW_IN;
	if (p.peer != p.vm)
		CHECK(reaches(last_bytes[p.peer], p.vm + 1, ports[p.port]) ==
		      (now.monitors[p.vm] || is_allowed(&now, p)));
}

int main(int argc, char **argv)
{
	static void (*const steps[])(void) = {
		edit_rule,	edit_rule, edit_rule, edit_file,      edit_file,   return_to_file,
		change_members, retag,	   retag,     change_machine, change_mode,
	};
	const int nr_steps = argc > 2 ? atoi(argv[2]) : 200;

	is_verbose = argc == 2;
	random_state = argc > 1 ? (uint64_t)atol(argv[1]) * 0x9e3779b97f4a7c15ULL | 1 : 1;
	now = (struct estate){.policy = {.service = 3, .allows[DFW_OUT] = true}, .machine = VMS};
	for (int i = 0; i < 2 * GROUPS; i++)
		now.policy.groups[i / 2][i % 2] = draw_atom(true);
	host_begin();
	TEST("dfwd starts with three VMs and a machine outside")
	{
		CHECK(dfwd_start() && enforces(policy_text(&now.policy)));
		for (int vm = 0; vm < VMS; vm++)
			CHECK(does(text("vport add %s", vport_line(&now, vm))));
		CHECK(does("machine add m --ip 10.77.0.20 --tag env=e0"));
		note_file();
	}
	TEST("the check agrees with the twin in each refusal and each acceptance")
	{
		while (nr_changes < nr_steps && !check_state.broken) {
			steps[below(ARRAY_SIZE(steps))]();
			if (one_in(4))
				try_packet();
		}
		printf("# accepted %u; lost %u, void %u, undone %u; several kinds at once %u\n",
		       seen[0], seen[LOST], seen[VOID], seen[UNDONE],
		       seen[LOST | VOID] + seen[LOST | UNDONE] + seen[VOID | UNDONE] +
			       seen[LOST | VOID | UNDONE]);
		CHECK(seen[0] && seen[LOST] && seen[VOID] && seen[UNDONE]);
	}
	arena_free(&arena);
	return host_end();
}
