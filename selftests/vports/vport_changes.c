// SPDX-License-Identifier: GPL-2.0
/*
 * dfwd resolves a change of vports among the few that it concerns, changes the tables in place, and
 * stores only those. The slow twin resolves all vports, compiles them, and keeps them in memory.
 */
#include "common/base/addr.h"
#include "libdfw/model/vports/claims.h"
#include "libdfw/model/vports/effective_vports.h"
#include "libdfw/store/vports.h"
#include "selftests/support/check.h"
#include "common/base/file.h"
#include "common/base/json.h"
#include "policy/compile/compile.h"
#include "selftests/support/policy_files.h"

/* Each vport has all rules, so that each compilation numbers the sets alike. */
#define POLICY                                                     \
	"default in drop\ndefault out allow\n"                     \
	"group web { tag role=web, 10.0.0.3 }\n"                   \
	"group dfw-reserved { tag role=root }\n"                   \
	"a: drop in from tag role=db service tcp 1\n"              \
	"b: allow in from web service tcp 2\n"                     \
	"c: allow in from vport \"v1*\" service tcp 3\n"           \
	"d: allow in from any-vport, 10.0.0.16/29 service tcp 4\n" \
	"e: allow in from tag role=root service tcp 5\n"
#define IDS	  14 /* the first few may be on this host, too */
#define LOCALS	  4
#define ADDRESSES 40

static struct policy *policy;
static struct remote_vports remote;
static struct vport_spec *locals[LOCALS];
static struct effective_vports effective_vports;
static struct compiled *compiled;
static uint64_t state;

/* The work of the last change. */
static struct work {
	size_t resolved, written;
	bool in_place;
} work;

static uint32_t below(uint32_t limit)
{
	state = state * 6364136223846793005ULL + 1442695040888963407ULL;
	return (uint32_t)(state >> 33) % limit;
}

/* ---- The vports ------------------------------------------------------------------------------ */

static json_t *vport_json(unsigned int id, unsigned int name, const char *role)
{
	return json_pack("{s:o, s:o, s:i, s:s, s:s, s:[], s:[], s:[], s:[], s:{s:s}, s:b}", "name",
			 json_sprintf("v%u", name), "uuid",
			 json_sprintf("00000000-0000-4000-8000-%012x", id), "epoch", 1, "host", "h",
			 "dev", "t", "macs", "ips", "shared_ips", "learned", "tags", "role", role,
			 "attached", true);
}

static void give(json_t *vport, const char *key, json_t *address)
{
	json_array_append_new(json_object_get(vport, key), address);
}

static json_t *random_vport(unsigned int id, unsigned int name)
{
	static const char *const roles[] = {"web", "db", "root", "none"};
	static const char *const marks[] = {"ended",	       "vm_stopped", "plain",
					    "duplicate_claim", "lost",	     "over_quota",
					    "learned_stale"};
	json_t *vport = vport_json(id, name, roles[below(ARRAY_SIZE(roles))]);
	const uint32_t first = below(ADDRESSES), size = 1 + below(5);

	if (below(6))
		give(vport, "ips", json_sprintf("10.0.0.%u", first + 1));
	if (!below(3))
		give(vport, below(2) ? "learned" : "shared_ips",
		     json_sprintf("10.0.0.%u", (first + 1 + below(8)) % ADDRESSES + 1));
	if (!below(4))
		give(vport, "ips",
		     json_sprintf("10.0.0.%u/%u", below(2 * ADDRESSES) >> size << size, 32 - size));
	if (!below(8))
		json_object_set_new(vport, "share", json_string("s"));
	json_object_set_new(vport, "attached", json_boolean(below(4)));
	for (size_t i = 0; i < ARRAY_SIZE(marks); i++)
		if (!below(7))
			json_object_set_new(vport, marks[i], json_true());
	return vport;
}

static void put(json_t *vport)
{
	_cleanup_json_ json_t *list = json_pack("[o]", vport);

	CHECK(remote_vports_put(&remote, list) >= 0);
}

static void change_remote(unsigned int ids)
{
	const unsigned int id = below(ids);

	if (below(4) || !remote.nr)
		put(random_vport(id, below(4) ? id : below(ids)));
	else
		remote_vports_drop(&remote, remote.list[below((uint32_t)remote.nr)]->uuid);
}

static const struct vport_spec *find_local(const void *data, const char *name)
{
	(void)data;
	for (size_t i = 0; i < LOCALS; i++)
		if (locals[i] && strcmp(locals[i]->name, name) == 0)
			return locals[i];
	return NULL;
}

/* ---- Both ways ------------------------------------------------------------------------------- */

static struct compiled *compile_all(struct resolution *all)
{
	const struct vport_spec *specs[LOCALS];
	struct vport_change change = {policy, &remote, .changed = specs};
	struct compiled *new = NULL;
	struct policy_errors errors;

	for (size_t i = 0; i < LOCALS; i++)
		if (locals[i])
			specs[change.nr_changed++] = locals[i];
	if (!CHECK(resolve_all(all, &change) == 0) ||
	    !CHECK(policy_compile(policy, all->now.vports, all->now.nr, &new, &errors) == 0))
		exit(EXIT_FAILURE);
	return new;
}

static void forget_changes(void)
{
	remote_vports_track(&remote, true);
}

static void start_over(void)
{
	_cleanup_(resolution_free) struct resolution all = {};

	compiled_free(compiled);
	effective_vports_free(&effective_vports);
	compiled = compile_all(&all);
	CHECK(effective_vports_take(&effective_vports, &all) == 0);
	forget_changes();
}

/* A packet must see the old or the new class of an address, so no element is written twice. */
static bool is_one_step(const struct address_changes *changes)
{
	for (size_t i = 0; i < changes->nr; i++)
		for (size_t k = 0; k < i; k++)
			if (memcmp(&changes->items[i].address, &changes->items[k].address,
				   sizeof(struct dfw_addr)) == 0)
				return false;
	return true;
}

/* Brings the noted changes, and that of `local` if it is not NULL, into the tables. */
static void resolve(const struct vport_spec *local)
{
	const struct vport_change change = {policy, &remote, find_local,
					    NULL,   &local,  local != NULL};
	_cleanup_(resolution_free) struct resolution some = {};
	struct compiled_changes changes = {};
	int r = resolve_change(&some, &effective_vports, &change);

	r = r
		    ?: compiled_change_vports(compiled,
					      &(struct vports_change){some.before, some.was.nr,
								      some.now.vports, some.now.nr},
					      &changes);
	work = (struct work){some.was.nr + some.now.nr, changes.addresses.nr, r == 0};
	CHECK(r == 0 ? is_one_step(&changes.addresses) : r == -ENOTSUP || r == -ENOSPC);
	CHECK(effective_vports_take(&effective_vports, &some) == 0);
	compiled_changes_free(&changes);
	forget_changes();
}

/* Returns a bit for each set that has the address. */
static uint64_t sets_in(const struct compiled *tables, unsigned int host)
{
	const struct dfw_addr address = {.bytes = {[10] = 0xff, 0xff, 10, 0, 0, (uint8_t)host}};
	const struct address_space *space = &tables->compiler->addresses;
	const struct set_list list =
		address_space_sets(space, address_space_class(space, DFW_SPACE_ALL, &address));
	uint64_t sets = 0;

	list_for_each (set, &list)
		sets |= 1ULL << *set;
	return sets;
}

static uint64_t all_sets(const struct compiled *tables)
{
	return (1ULL << tables->compiler->address_sets.nr) - 1;
}

static bool equals_twin(void)
{
	_cleanup_(resolution_free) struct resolution all = {};
	struct compiled *twin = compile_all(&all);
	bool same = CHECK(effective_vports_match(&effective_vports, &all));

	/* Only tables that were compiled for a vport in quarantine have the sets of its rules. */
	for (unsigned int host = 0; host < 3 * ADDRESSES && same && work.in_place; host++)
		same = CHECK(!((sets_in(compiled, host) ^ sets_in(twin, host)) &
			       all_sets(compiled) & all_sets(twin)));
	compiled_free(twin);
	return same;
}

/* The vport 0 stays, so that there are rule sets. */
static void begin(void)
{
	_cleanup_json_ json_t *first = vport_json(0, 0, "none");

	remote_vports_free(&remote);
	for (size_t i = 0; i < LOCALS; i++)
		spec_free(TAKE_PTR(locals[i]));
	CHECK(spec_from_json(first, &locals[0]) == 0);
	remote.all_unsaved = true;
	start_over();
}

/* Changes a few vports at once. */
static void change_randomly(void)
{
	const unsigned int id = 1 + below(LOCALS - 1);
	_cleanup_spec_ struct vport_spec *old = NULL;
	_cleanup_json_ json_t *json = NULL;

	for (uint32_t i = below(3); i > 0; i--)
		change_remote(IDS);
	if (below(3)) {
		resolve(NULL);
		return;
	}
	old = TAKE_PTR(locals[id]);
	json = random_vport(id, id);
	if (below(4) && spec_from_json(json, &locals[id]) == 0)
		locals[id]->attached = !locals[id]->vm_stopped && below(4);
	resolve(locals[id] ?: old);
}

static void test_twin(void)
{
	size_t nr = 0, in_place = 0;
	bool same = true;

	TEST("changes of a few vports lead to the tables that a compilation of all gives")
	{
		for (uint64_t seed = 1; seed <= (check_quickly() ? 5 : 25) && same; seed++) {
			state = seed;
			begin();
			for (int step = 0; step < 100 && same; step++, nr++) {
				change_randomly();
				same = equals_twin();
				if (!same)
					printf("# seed %d, step %d\n", (int)seed, step);
				in_place += work.in_place;
				if (!work.in_place)
					start_over();
			}
		}
		printf("# %zu of %zu in place\n", in_place, nr);
		CHECK(in_place > nr * 3 / 4);
	}
}

/* ---- The work at two sizes ------------------------------------------------------------------- */

static char folder[] = "/dev/shm/dfw-changes.XXXXXX";

static struct db *db;

/* Returns the number of rows that were written. */
static int64_t save(void)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	int64_t before, after;

	CHECK(db_begin(db, DB_WRITE, &transaction) == 0);
	db_get_int(db, &before, "SELECT total_changes()");
	store_put_remote_vports(db, &remote);
	db_get_int(db, &after, "SELECT total_changes()");
	CHECK(db_commit(&transaction) == 0);
	dict_clear(&remote.unsaved);
	remote.all_unsaved = false;
	return after - before;
}

static json_t *plain_vport(unsigned int id, unsigned int address, const char *role)
{
	json_t *vport = vport_json(id, id, role);

	give(vport, "ips", json_sprintf("10.1.%u.%u", address / 200, address % 200 + 1));
	return vport;
}

#define KINDS 5

struct cost {
	struct work works[KINDS];
	int64_t rows;
};

static void measure(unsigned int nr, struct cost *cost)
{
	json_t *router = vport_json(1, 1, "db");

	begin();
	give(router, "ips", json_string("10.0.0.0/8"));
	put(router);
	for (unsigned int i = 2; i < nr; i++)
		put(plain_vport(i, i, "web"));
	start_over();
	save();
	cost->rows = 0;
	for (int kind = 0; kind < KINDS; kind++) {
		/* A tag changes, a vport comes, takes a used address, and goes; one more goes. */
		if (kind < 3)
			put(kind == 0 ? plain_vport(7, 7, "db")
				      : plain_vport(20000, kind == 1 ? 20000 : 9, "db"));
		else
			remote_vports_drop(&remote,
					   remote.list[kind == 3 ? remote.nr - 1 : 9]->uuid);
		resolve(NULL);
		cost->works[kind] = work;
		cost->rows += save();
	}
	CHECK(equals_twin());
}

static void test_sizes(void)
{
	TEST("a change takes the same work at 100 and 2,000 vports, also within a router's prefix")
	{
		struct cost few, many;

		measure(100, &few);
		measure(2000, &many);
		for (int i = 0; i < KINDS; i++) {
			CHECK(many.works[i].in_place && many.works[i].resolved < 10);
			CHECK(many.works[i].resolved == few.works[i].resolved);
			CHECK(many.works[i].written &&
			      many.works[i].written == few.works[i].written);
		}
		CHECK(few.rows > 0 && many.rows == few.rows);
	}
}

#define CLAIMS 600

/* Puts the vports from `first` on, each with an address that the other host has too. */
static void put_conflicts(unsigned int first, const char *host, const char *mark)
{
	for (unsigned int i = 0; i < CLAIMS; i++) {
		json_t *vport = vport_json(first + i, first + i, "web");

		give(vport, "ips", json_sprintf("10.1.%u.%u", i / 200, i % 200 + 1));
		json_object_update_new(vport, json_pack("{s:s, s:b, s:b}", "host", host, "plain",
							true, mark, true));
		put(vport);
	}
}

/* Returns how many addresses count for the first vports alone. */
static size_t count_kept(void)
{
	_cleanup_(resolution_free) struct resolution all = {};
	size_t nr = 0;

	CHECK(resolve_all(&all, &(struct vport_change){.policy = policy, .remote = &remote}) == 0);
	for (size_t i = 0; i < CLAIMS; i++)
		nr += all.now.candidates[i].loss == LOSS_NONE;
	return nr;
}

static void test_over_quota(void)
{
	_cleanup_json_ json_t *duplicates = NULL;

	TEST("a host with more duplicate claims than are recorded makes no address ambiguous")
	{
		remote_vports_free(&remote);
		put_conflicts(0, "first", "attached");
		remote.fresh_ns = 1;
		put_conflicts(CLAIMS, "thief", "attached");
		CHECK(count_kept() == CLAIMS);
		duplicates = claims_duplicates(&remote);
		CHECK(json_object_size(duplicates) <= 256 && json_object_get(duplicates, "thief"));
		for (size_t i = 0; i < remote.nr; i++)
			remote.list[i]->fresh_ns = 0;
		CHECK(count_kept() == 0);
		put_conflicts(CLAIMS, "thief", "over_quota");
		CHECK(count_kept() == CLAIMS);
		remote_vports_free(&remote);
	}
}

/* Puts a vport that has learned 10.1.0.1. Takes the reference of `stale`, which may be NULL. */
static void put_learner(unsigned int id, json_t *stale)
{
	json_t *vport = vport_json(id, id, "web");

	give(vport, "learned", json_string("10.1.0.1"));
	json_object_update_new(vport,
			       json_pack("{s:b, s:o*}", "attached", true, "learned_stale", stale));
	put(vport);
}

static enum claim_loss loss_of(size_t index)
{
	_cleanup_(resolution_free) struct resolution all = {};

	CHECK(resolve_all(&all, &(struct vport_change){.policy = policy, .remote = &remote}) == 0);
	return all.now.candidates[index].loss;
}

static void test_stale_addresses(void)
{
	TEST("an address that a dead host has learned loses to a live one, also across restarts")
	{
		put_learner(0, json_true());
		CHECK(loss_of(0) == LOSS_NONE);
		put_learner(1, NULL);
		CHECK(loss_of(0) == LOSS_ADDRESS && loss_of(1) == LOSS_NONE);
		put_learner(0, json_null());
		put_learner(1, json_null());
		CHECK(loss_of(0) == LOSS_ADDRESS && loss_of(1) == LOSS_NONE);
		put_learner(0, NULL);
		CHECK(loss_of(0) == LOSS_AMBIGUOUS && loss_of(1) == LOSS_AMBIGUOUS);
		remote_vports_free(&remote);
	}
}

/* Puts a host's vport that has 10.1.0.1 in the member `key`. */
static void put_gateway(unsigned int id, const char *key)
{
	json_t *vport = vport_json(id, id, "web");

	give(vport, key, json_string("10.1.0.1"));
	json_object_set_new(vport, "type", json_string("host"));
	json_object_set_new(json_object_get(vport, "tags"), POLICY_HOST,
			    json_string(POLICY_HOST_MEMBER));
	put(vport);
}

static void test_anycast_gateway(void)
{
	TEST("an address on the devices of several hosts is no conflict, unless a VM has it too")
	{
		put_gateway(0, "learned");
		put_gateway(1, "learned");
		CHECK(loss_of(0) == LOSS_NONE && loss_of(1) == LOSS_NONE);
		put_gateway(2, "shared_ips");
		CHECK(loss_of(0) == LOSS_NONE && loss_of(2) == LOSS_NONE);
		put_gateway(2, "ips");
		CHECK(loss_of(0) == LOSS_ADDRESS);
		put_learner(2, NULL);
		CHECK(loss_of(0) == LOSS_AMBIGUOUS && loss_of(2) == LOSS_AMBIGUOUS);
		remote_vports_free(&remote);
	}
}

/* ---- The database ---------------------------------------------------------------------------- */

static json_t *remote_vports_json(const struct remote_vports *vports)
{
	_cleanup_json_ json_t *list = json_array();

	for (size_t i = 0; i < vports->nr; i++)
		if (json_array_append(list, remote_vport_json(vports->list[i])) < 0)
			return NULL;
	return json_incref(list);
}

static bool database_is_current(void)
{
	_cleanup_(remote_vports_free) struct remote_vports read = {};
	const int r = store_get_remote_vports(db, &read);
	_cleanup_json_ json_t *stored = remote_vports_json(&read),
			      *list = remote_vports_json(&remote);

	return r == 0 && !read.unknown && json_equal(stored, list);
}

/* The index finds just the members of the groups whose names begin with "exact". */
#define GROUPS                                                                                 \
	"group exact-tag { tag role=web }\ngroup exact-key { tag role }\n"                     \
	"group exact-value { tag role=\"w*\" }\ngroup exact-or { tag role=db or role=root }\n" \
	"group exact-name { vport \"v1\" }\ngroup exact-names { vport \"v1*\" }\n"             \
	"group exact-nested { exact-tag, exact-name }\ngroup exact-net { network default }\n"  \
	"group negation { tag not role=db }\ngroup both { tag not role=db and role }\n"        \
	"group suffix { vport \"*1\" }\n"

static void check_selected(const struct policy *groups, const struct group *group)
{
	const bool is_exact = strncmp(group->name, "exact", 5) == 0;
	_cleanup_selection_ struct vport_selection selection = {};
	_cleanup_cursor_ struct vport_cursor cursor = {};
	_cleanup_dict_ struct string_set selected = {};
	char uuid[UUID_TEXT_LEN];

	select_by_operands(&selection, groups, &group->members);
	cursor = store_select_vports(db, &selection);
	while (vport_cursor_next(&cursor))
		CHECK(string_set_add(&selected, uuid_format(cursor.spec->uuid, uuid)));
	for (size_t i = 0; i < remote.nr; i++) {
		const struct group_query query = {.vport = &remote.list[i]->vport};
		const bool is_member = policy_group_holds(groups, group, &query) > 0;

		if (is_member || is_exact)
			CHECK(dict_has(&selected, uuid_format(remote.list[i]->uuid, uuid)) ==
			      is_member);
	}
}

static void test_database(void)
{
	_cleanup_policy_ struct policy *groups = must_parse(GROUPS);

	begin();
	TEST("after each change the database has the vports, and its index finds those of a group")
	{
		for (int i = 0; i < 150; i++) {
			change_remote(30);
			save();
			CHECK(database_is_current());
			check_selected(groups, groups->groups.items[i % groups->groups.nr]);
		}
	}
	TEST("a vport that cannot be decoded makes the list unknown, and fails a reader")
	{
		_cleanup_(remote_vports_free) struct remote_vports read = {};
		_cleanup_cursor_ struct vport_cursor cursor = {};

		db_run(db, "UPDATE vports SET entry = '{' WHERE id = (SELECT max(id) FROM vports)");
		CHECK(store_get_remote_vports(db, &read) == 0 && read.unknown);
		cursor = store_select_vports(db, &(struct vport_selection){.all = true});
		while (vport_cursor_next(&cursor))
			continue;
		CHECK(cursor.query.error == -EBADMSG);
	}
}

int main(void)
{
	policy = must_parse(POLICY);
	if (!policy || !mkdtemp(folder) || state_db_open(folder, &db) < 0)
		return EXIT_FAILURE;
	test_twin();
	test_sizes();
	test_database();
	test_over_quota();
	test_stale_addresses();
	test_anycast_gateway();
	db_close(&db);
	directory_remove(folder);
	return check_done();
}
