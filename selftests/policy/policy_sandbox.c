// SPDX-License-Identifier: GPL-2.0
/* The sandbox with real children: what they cannot do, how their failures are reported, and that
 * the compiler makes the same tables there as in this process. */
#include <fcntl.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/syscall.h>

#include "common/base/addr.h"
#include "libdfw/model/policy/bundle.h"
#include "selftests/cluster/bundles.h"
#include "selftests/support/check.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "policy/address_list.h"
#include "common/system/sandbox_child.h"

/* ---- Confinement and failures ---------------------------------------------------------------- */

enum deed { ECHO, REFUSE, SPY, ALLOCATE, HANG, SPIN, EXIT, REPLY_BADLY, ANNOUNCE_TOO_MUCH, ASK };

struct errand {
	enum deed deed;
	uint32_t number;
};

#define BRIEFLY 777 /* an errand with this number has a tenth of the time limit */

static int secret;
static int open_file;

static void code_errand(struct codec *codec, void *data)
{
	struct errand *errand = data;

	codec_number(codec, errand->deed, ASK);
	codec_plain(codec, errand->number);
}

/* Returns a bit for each thing that this process can reach. */
static uint32_t spy(int descriptor)
{
	const bool reached[] = {
		secret != 0,
		getenv("DFW_SECRET") != NULL,
		write(descriptor, "", 0) == 0,
		open("/dev/null", O_RDONLY) >= 0,
		socket(AF_UNIX, SOCK_STREAM, 0) >= 0,
		kill(0, 0) == 0,
		syscall(SYS_execve, "", NULL, NULL) < 0 && errno != EPERM,
	};
	uint32_t bits = 0;

	for (size_t i = 0; i < ARRAY_SIZE(reached); i++)
		if (reached[i])
			bits |= 1U << i;
	return bits;
}

static bool serve_errand(struct codec *request, struct codec *reply)
{
	const struct sandbox_header huge = {SANDBOX_ACCEPTED, UINT64_MAX};
	struct errand errand = {};

	code_errand(request, &errand);
	if (errand.deed == SPY)
		errand.number = spy((int)errand.number);
	if (errand.deed == ALLOCATE && mmap(NULL, (size_t)errand.number << 20, PROT_READ,
					    MAP_PRIVATE | MAP_ANONYMOUS, -1, 0) == MAP_FAILED)
		out_of_memory();
	if (errand.deed == EXIT || (errand.deed == HANG && read(0, &secret, 1) <= 0))
		_exit(EXIT_FAILURE);
	while (errand.deed == SPIN)
		__atomic_fetch_add(&secret, 1, __ATOMIC_RELAXED);
	if (errand.deed == ANNOUNCE_TOO_MUCH && write(0, &huge, sizeof(huge)) < 0)
		_exit(EXIT_FAILURE);
	if (errand.deed == ASK)
		sandbox_ask(code_errand, code_errand, &errand, NULL);
	if (errand.deed == REPLY_BADLY)
		errand.deed = ASK + 1;
	code_errand(reply, &errand);
	return errand.deed != REFUSE;
}

/* Returns the number in the reply, or a negative errno. */
static int run_errand(enum deed deed, uint32_t number)
{
	struct errand errand = {deed, number};
	const struct sandbox_request request = {serve_errand,
						code_errand,
						code_errand,
						&errand,
						.brief = deed == HANG || number == BRIEFLY,
						.refusal_is_final = true};
	const int r = sandbox_run(&request, NULL);

	return r < 0 ? r : (int)errand.number;
}

static bool fails_as(enum sandbox_failure failure, enum deed deed, uint32_t number)
{
	const uint64_t before = sandbox_failures(failure);

	return run_errand(deed, number) == -ECHILD && sandbox_last_failure() == failure &&
	       sandbox_failures(failure) == before + 1;
}

/* Makes one attempt of a task, and waits until the next is due. */
static int attempt(struct sandbox_task *task, enum deed deed, uint32_t number)
{
	int r;

	sandbox_task_enter(task);
	r = run_errand(deed, number);
	if (r == -EINPROGRESS)
		CHECK(sandbox_task_commit() == -EINPROGRESS);
	sandbox_task_leave();
	while (task->awaited && !sandbox_task_step(task)) {
		struct pollfd child = sandbox_task_pollfd(task);

		poll(&child, 1, 100);
	}
	return r;
}

/* Lets this process's only child run until its processor time has grown, and stops it again. */
static void run_child_briefly(void)
{
	_cleanup_fclose_ FILE *children = fopen("/proc/thread-self/children", "re");
	struct timespec before, now;
	char text[32] = "";
	clockid_t clock;
	pid_t pid;

	if (!children || !fgets(text, sizeof(text), children))
		return;
	pid = (pid_t)strtol(text, NULL, 10);
	if (pid <= 0 || clock_getcpuclockid(pid, &clock) != 0 || clock_gettime(clock, &before) < 0)
		return;
	kill(pid, SIGCONT);
	do
		usleep(1000);
	while (clock_gettime(clock, &now) == 0 && now.tv_nsec == before.tv_nsec);
	kill(pid, SIGSTOP);
}

/* Whether a task's child still works after it has got little processor time for so many steps. */
static bool survives_starving(struct sandbox_task *task, int steps)
{
	for (int i = 0; i < steps; i++) {
		run_child_briefly();
		usleep(100000);
		if (sandbox_task_step(task))
			return false;
	}
	return true;
}

static const struct sandbox_limits generous = {256, 600};

static void test_children(void)
{
	const struct sandbox_task busy_loop = {generous, .interrupt = eventfd(1, 0)};
	struct sandbox_task task = busy_loop;

	TEST("a child reaches no memory, variable, descriptor, file, socket or process")
	{
		secret = 1;
		setenv("DFW_SECRET", "1", 1);
		open_file = open("/dev/null", O_WRONLY);
		CHECK(spy(open_file) == 0x7f);
		CHECK(run_errand(SPY, (uint32_t)open_file) == 0);
	}
	TEST("each failure of a child is named and counted")
	{
		CHECK(run_errand(ALLOCATE, 100) == 100 && !sandbox_any_failed());
		CHECK(fails_as(SANDBOX_MEMORY, ALLOCATE, 300) && sandbox_any_failed());
		CHECK(fails_as(SANDBOX_CRASH, EXIT, 0));
		CHECK(fails_as(SANDBOX_BAD_REPLY, REPLY_BADLY, 0));
		CHECK(fails_as(SANDBOX_BAD_REPLY, ANNOUNCE_TOO_MUCH, 0));
		CHECK(fails_as(SANDBOX_BAD_REPLY, ASK, 0));
		sandbox_set_limits((struct sandbox_limits){256, 1});
		CHECK(fails_as(SANDBOX_TIMEOUT, HANG, 0));
		CHECK(fails_as(SANDBOX_TIMEOUT, SPIN, BRIEFLY));
		sandbox_set_limits(generous);
	}
	TEST("the time that a child waits for a processor does not count against its limit")
	{
		task.limits.seconds = 1;
		sandbox_task_enter(&task);
		CHECK(run_errand(SPIN, 0) == -EINPROGRESS);
		sandbox_task_leave();
		CHECK(task.awaited && survives_starving(&task, 12));
		sandbox_task_free(&task);
		task = busy_loop;
	}
	TEST("a task gets a saved reply only for the same request, and ends even if that changes")
	{
		CHECK(attempt(&task, ECHO, 1) == -EINPROGRESS);
		CHECK(attempt(&task, ECHO, 1) == 1);
		CHECK(attempt(&task, ECHO, 2) == -EINPROGRESS);
		CHECK(attempt(&task, ECHO, 3) == -EINPROGRESS);
		task.is_slow = true;
		CHECK(attempt(&task, ECHO, 4) == -EBUSY);
		task.must_finish = true;
		for (uint32_t number = 4; number <= 12; number++)
			CHECK(attempt(&task, ECHO, number) == -EINPROGRESS);
		CHECK(attempt(&task, ECHO, 12) == 12 && attempt(&task, ECHO, 13) == -EBUSY);
		sandbox_task_free(&task);
	}
	TEST("a task repeats neither a refused request nor a failed one")
	{
		task = busy_loop;
		CHECK(attempt(&task, REFUSE, 1) == -EINPROGRESS && attempt(&task, REFUSE, 2) == 1);
		sandbox_task_free(&task);
		task = busy_loop;
		CHECK(attempt(&task, EXIT, 1) == -EINPROGRESS &&
		      attempt(&task, ECHO, 2) == -ECHILD);
		sandbox_task_free(&task);
	}
}

/* ---- The compiler against its twin in this process ------------------------------------------- */

enum { HERE, THERE, PLACES };

static const char *const groups[] = {"a", "b", "c"};
static struct address_list listed;
static struct policy *policies[PLACES];
static struct compiled *tables[PLACES];
static size_t nr_in_place;

static unsigned int below(unsigned int limit)
{
	return (unsigned int)random() % limit;
}

/* Returns an address or a prefix within 10.0.0.0/22. */
static struct group_prefix random_prefix(uint32_t bits)
{
	struct group_prefix prefix = {{.bytes = {[10] = 0xff, 0xff, 10}}, .bits = bits};

	prefix.address.bytes[14] = (uint8_t)below(4);
	prefix.address.bytes[15] = (uint8_t)below(256);
	addr_mask(&prefix.address, bits);
	return prefix;
}

static const char *random_policy(struct arena *arena)
{
	const char *text = "group a { }\ngroup b { }\ngroup c { 10.0.3.7-10.0.3.90 }\n"
			   "a: allow in from a\nb: drop in from b, tag app\nc: allow out to c\n"
			   "late: allow in from 10.0.1.0/25, c to tag app=late service tcp 7-70\n";

	for (int i = 0; i < 12; i++) {
		const struct group_prefix prefix = random_prefix(120 + below(9));
		char written[PREFIX_TEXT_LEN];

		text = arena_printf(arena, "%sr%d: reject in from %s service tcp %u\n", text, i,
				    prefix_format(&prefix.address, prefix.bits, written),
				    below(99));
	}
	return text;
}

static void plan_listed(unsigned int nr)
{
	_cleanup_prefixes_ struct prefix_list addresses = {};

	while (nr--) {
		const struct group_prefix address =
			random_prefix(DFW_ADDR_BITS - (below(4) ? 0 : below(7)));

		prefix_list_push(&addresses, &address);
	}
	prefix_list_sort(&addresses);
	address_list_plan(&listed, &(struct member_changes){groups[below(3)], .added = addresses},
			  &(struct packed_list){});
}

static int write_entry(void *out, const struct dfw_addr *address, uint32_t bits, uint32_t class)
{
	char text[ADDR_TEXT_LEN];

	return fprintf(out, "%s/%u=%u ", addr_format(address, text), bits, class) < 0;
}

/* Writes all that dfwd reads of the tables and of their latest change. */
static void write_state(FILE *out, const struct compiled *compiled,
			const struct compiled_changes *changes)
{
	compiled_each_address(compiled, write_entry, out);
	fwrite(compiled->l4, sizeof(*compiled->l4), 16, out);
	fwrite(compiled->v4_nodes, sizeof(*compiled->v4_nodes), compiled->nr_v4_nodes, out);
	for (size_t i = 0; i < compiled->nr_rulesets; i++) {
		const struct compiled_ruleset *set = &compiled->rulesets[i];

		fwrite(set->rules, sizeof(*set->rules), set->header.nr_rules + 1, out);
		fwrite(set->refs, sizeof(*set->refs), set->nr_refs, out);
		fwrite(set->chunks, sizeof(*set->chunks), set->nr_chunks, out);
	}
	list_for_each (row, &changes->rows)
		fprintf(out, "%zu %u %u %u ", row->ruleset, row->ref, row->chunk, row->nr_chunks);
	list_for_each (entry, &changes->v4)
		fwrite(entry, sizeof(*entry), 1, out);
	list_for_each (pair, &changes->pairs)
		write_entry(out, &pair->address, pair->prefix_bits, pair->class);
	list_for_each (entry, &changes->addresses)
		write_entry(out, &entry->address, entry->prefix_bits, entry->class);
}

enum change_kind { LIST_GROWS, PREFIX_JOINS, VPORT_STARTS, RULES_COME, CHANGE_KINDS };

/* The vports that the tables have. */
static LIST_OF(struct policy_vport) present;

static struct policy_vport random_vport(struct arena *arena, enum change_kind kind)
{
	static const struct policy_tag web = {"app", "web"}, late = {"app", "late"};
	const struct group_prefix prefix = random_prefix(121 + below(7));
	struct policy_prefix *owned = arena_new(arena, struct policy_prefix, 1);
	struct policy_vport vport = {arena_printf(arena, "new%zu", present.nr),
				     kind == RULES_COME ? &late : &web, .nr_tags = 1};

	*owned = (struct policy_prefix){prefix.address, .bits = (uint8_t)prefix.bits};
	if (kind == PREFIX_JOINS) {
		vport.prefixes = owned;
		vport.nr_prefixes = 1;
	} else {
		vport.addresses = &owned->address;
		vport.nr_addresses = 1;
	}
	return vport;
}

static int make_change(int place, enum change_kind kind, const struct policy_vport *vport,
		       struct compiled_changes *changes)
{
	if (kind == LIST_GROWS)
		return compiled_follow_list(tables[place], changes);
	if (kind == RULES_COME)
		return compiled_extend(tables[place], vport, 1, present.items, present.nr, changes);
	return compiled_change_vports(
		tables[place], &(struct vports_change){.after = vport, .nr_after = 1}, changes);
}

/* Returns false once the tables are full. */
static bool change_both(struct arena *arena)
{
	const enum change_kind kind = below(CHANGE_KINDS);
	const struct policy_vport vport = random_vport(arena, kind);
	char *states[PLACES];
	size_t bytes[PLACES];
	int results[PLACES];

	plan_listed(kind == LIST_GROWS ? 5 : 0);
	for (int place = 0; place < PLACES; place++) {
		_cleanup_fclose_ FILE *out = open_memstream(&states[place], &bytes[place]);
		struct compiled_changes changes;

		results[place] = make_change(place, kind, &vport, &changes);
		if (results[place] == 0)
			write_state(out, tables[place], &changes);
		compiled_changes_free(&changes);
	}
	address_list_commit(&listed);
	if (kind == PREFIX_JOINS || kind == VPORT_STARTS)
		*list_push(arena, &present) = vport;
	CHECK(results[HERE] == results[THERE]);
	CHECK(bytes[HERE] == bytes[THERE] && memcmp(states[HERE], states[THERE], bytes[HERE]) == 0);
	free(states[HERE]);
	free(states[THERE]);
	return results[HERE] == 0 && results[THERE] == 0;
}

static void compare_compilers(void)
{
	_cleanup_arena_ struct arena arena = {};
	const struct policy_bundle *bundle = BUNDLE("p", random_policy(&arena));
	const struct policy_vport vport = {"vm", .here = true};
	struct policy_errors errors;

	for (int i = 0; i < 3; i++) {
		plan_listed(below(200));
		address_list_commit(&listed);
	}
	for (int place = 0; place < PLACES; place++) {
		sandbox_bypass(place == HERE);
		if (!CHECK(bundle_parse(bundle, &policies[place], &errors) == 0 &&
			   policy_compile_beside(policies[place], &vport, 1, NULL, 0, &listed,
						 &tables[place], &errors) == 0))
			exit(check_done());
	}
	CHECK(tables[HERE]->compiler && !tables[THERE]->compiler);
	memset(&present, 0, sizeof(present));
	*list_push(&arena, &present) = vport;
	for (int i = 0; i < 10 && change_both(&arena); i++)
		nr_in_place++;
	for (int place = 0; place < PLACES; place++) {
		compiled_free(tables[place]);
		policy_free(policies[place]);
	}
	address_list_free(&listed);
}

int main(int argc, char **argv)
{
	const unsigned int nr_seeds = check_quickly() ? 4 : 100;

	(void)argc;
	sandbox_init(argv);
	sandbox_set_limits(generous);
	log_set_level(LOG_CRIT);
	test_children();
	TEST("a sandbox makes the same tables and changes, from only a part of the address list")
	{
		sandbox_reuse(true);
		for (unsigned int seed = 1; seed <= nr_seeds; seed++) {
			srandom(seed);
			compare_compilers();
		}
		sandbox_reuse(false);
		CHECK(nr_in_place > nr_seeds);
	}
	return check_done();
}
