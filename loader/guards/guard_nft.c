// SPDX-License-Identifier: GPL-2.0
/* Loads the guards' tables into nftables, and notices when they are flushed. Also writes the boot
 * script guard.nft, from which nft restores them before dfwd starts. */

#include <linux/netfilter.h>

#include "loader/kernel/nft_hold.h"
#include "common/base/hash.h"
#include "common/base/log.h"
#include "loader/guards/guard_parts.h"

constexpr int VERSION_TRIES = 5;

int delete_guard_table(const struct guard_table *table, const char *instance)
{
	struct nft_batch batch;
	char name[NAME_MAX];
	int r;

	nft_release(table->protocol, guard_table_name(table, instance, name));
	if (!nft_has_table(table->protocol, name))
		return 0;
	nft_batch_begin(&batch, table->protocol, name);
	r = nft_batch_commit(&batch);
	if (r < 0)
		return fail_errno(r, "cannot delete the table %s %s", table->family, name);
	return 0;
}

static bool table_is_needed(const struct bridge_guard *guard, size_t i)
{
	switch (i) {
	case HOST_TABLE:
		return host_has_vport(guard->vports);
	case HOST_IP4_TABLE:
	case HOST_IP6_TABLE:
	case HOST_INGRESS_TABLE:
		/* These three tables only complement HOST_TABLE. HOST_INGRESS_TABLE lets denied
		 * packets go on to DNAT, so it must not be loaded without HOST_TABLE, which drops
		 * them afterwards. */
		return host_has_vport(guard->vports) && guard->tables[HOST_TABLE].text;
	case HOST_BOOT_TABLE:
		return false;
	default:
		return guard_table_needed(&guard_tables[i], &guard->scan);
	}
}

/* An empty line ends the commands for each table, see boot_tables.c. */
static void write_boot_script(FILE *file, const struct bridge_guard *guard)
{
	for (size_t i = 0; i < HOST_TABLE; i++) {
		if (guard_tables[i].kind == GUARD_OF_OVS || !table_is_needed(guard, i))
			continue;
		guard_table_write(file, &guard_tables[i], guard->instance->name, &guard->scan,
				  true);
		fputc('\n', file);
	}
	if (guard->host.rules)
		host_table_write(file, &guard_tables[HOST_BOOT_TABLE], &guard->host);
}

/* Returns the nft script for one table, or for NULL the boot script with all tables. */
static char *guard_text(const struct bridge_guard *guard, const struct guard_table *only)
{
	char *text = NULL;
	size_t bytes;
	FILE *file = must_have(open_memstream(&text, &bytes));

	fputs("# dfwd writes this: dfwctl(8), GUARDS.\n", file);
	if (!only)
		write_boot_script(file, guard);
	else if (only->kind == GUARD_OF_HOST)
		host_table_write(file, only, &guard->host);
	else
		guard_table_write(file, only, guard->instance->name, &guard->scan, false);
	if (fclose(file) != 0)
		out_of_memory();
	return text;
}

/* Returns a hash of the table's sets in the kernel, or 0 if it has none or they cannot be read. */
static uint64_t hash_guard_sets(const struct guard_table *table, const char *name)
{
	static const char *const sets[] = {"bridges", "inner", "trusted", "guests", "open"};
	uint64_t hash = 1;

	for (size_t i = 0; i < ARRAY_SIZE(sets); i++)
		if (nft_hash_set(table->protocol, name, sets[i], &hash) < 0)
			return 0;
	return hash;
}

/* A table that is only restored keeps its copy, since the next flush may be under way. Returns
 * -EAGAIN if the table must be loaded again, and else 0. */
static int hold_guard_table(struct bridge_guard *guard, size_t i, const char *text)
{
	const struct guard_table *table = &guard_tables[i];
	const uint64_t hash = hash_bytes(0, text, strlen(text));
	char name[NAME_MAX];
	int r;

	nft_sweep_copies(table->protocol, guard_table_name(table, guard->instance->name, name));
	if (guard->tables[i].held == hash)
		return 0;
	r = nft_hold(table->protocol, name);
	if (r == -EAGAIN)
		return fail(r, "another program keeps changing the table %s %s", table->family,
			    name);
	/* `status` reports a failure, and notice_flush() tries again. */
	guard->tables[i].held = r < 0 ? 0 : hash;
	return 0;
}

static int load_guard_table(struct bridge_guard *guard, size_t i, const char *text, bool quiet)
{
	const struct guard_table *table = &guard_tables[i];
	char name[NAME_MAX];
	int r;

	object_stop_bypass(guard->vports->object);
	r = nft_run(guard->instance->run_dir, text, quiet);
	guard_table_name(table, guard->instance->name, name);
	guard->tables[i].sets = hash_guard_sets(table, name);
	/* If the version stays unknown, the table is merely loaded again. */
	for (int tries = 0; tries < VERSION_TRIES; tries++)
		if (nft_rules_version(table->protocol, name, &guard->tables[i].version) == 0)
			break;
	if (r == 0 && table->is_held)
		r = hold_guard_table(guard, i, text);
	return r;
}

int update_guard_table(struct bridge_guard *guard, size_t i, bool quiet)
{
	const struct guard_table *table = &guard_tables[i];
	const bool needed = table_is_needed(guard, i);
	_cleanup_free_ char *text = needed ? guard_text(guard, table) : NULL;
	int r = 0;

	if (table->kind == GUARD_OF_OVS && switch_is_unknown(guard))
		return 0;
	if (!needed && !guard->tables[i].absent)
		r = delete_guard_table(table, guard->instance->name);
	else if (needed && !streq(text, guard->tables[i].text))
		r = load_guard_table(guard, i, text, quiet);
	if (!needed)
		guard->tables[i].held = 0;
	guard->tables[i].failed = r < 0;
	guard->tables[i].absent = r == 0 && !needed;
	free(guard->tables[i].text);
	guard->tables[i].text = r == 0 ? TAKE_PTR(text) : NULL;
	return r;
}

int update_bridge_table(struct bridge_guard *guard)
{
	int r = update_guard_table(guard, 0, !guard->scan.all_bridges);

	if (r != -EIO || guard->scan.all_bridges)
		return r;
	guard->scan.all_bridges = true;
	guard_scan_run(&guard->scan, guard->switches, guard->nr_switches);
	r = update_guard_table(guard, 0, false);
	guard->no_bridge_names = r == 0;
	if (r == 0)
		log_warning("this kernel's nftables does not know bridges by name "
			    "(CONFIG_NFT_BRIDGE_META): a new port of any bridge waits for dfwd");
	return r;
}

int write_boot_file(struct bridge_guard *guard)
{
	_cleanup_free_ char *text = NULL;
	char path[PATH_MAX];
	int r = 0;

	/* Keep the existing file if the policy is not available, as in `dfwd --guard`. A new file
	 * would lack the rules that protect the host itself. */
	if (!guard->host.realised || host_lacks_policy(&guard->host))
		return 0;
	host_tables_refresh(&guard->host);
	text = guard_text(guard, NULL);
	if (guard->boot_text && strcmp(text, guard->boot_text) == 0)
		return 0;
	state_dir_path(guard->instance, BOOT_SCRIPT, path);
	if (!guard_scan_has_guards(&guard->scan) && !guard->host.rules)
		unlink(path);
	else
		r = file_replace(path, text, strlen(text));
	if (r < 0)
		return fail_errno(r, "%s", path);
	free(guard->boot_text);
	guard->boot_text = TAKE_PTR(text);
	return 0;
}

/* Whether the table still has the rules and elements that dfwd has loaded. Those of a saved ruleset
 * or of the boot script may look alike, but are older. */
static bool table_is_intact(const struct guard_table *table, const char *name,
			    uint64_t loaded_version, uint64_t loaded_sets)
{
	const uint64_t sets = loaded_sets ? hash_guard_sets(table, name) : 0;
	uint64_t version;

	if (nft_rules_version(table->protocol, name, &version) == 0 &&
	    (!version || version != loaded_version))
		return false;
	if (sets && sets != loaded_sets)
		return false;
	return table->kind == GUARD_OF_HOST ||
	       nft_has_counter(table->protocol, name, GUARD_COMPLETE);
}

bool notice_flush(struct bridge_guard *guard)
{
	char name[NAME_MAX];
	bool any = false;

	for (size_t i = 0; i < GUARD_TABLES; i++) {
		const struct guard_table *table = &guard_tables[i];

		guard_table_name(table, guard->instance->name, name);
		/* A reload of nftables may bring back a table that dfwd has deleted. */
		if (guard->tables[i].absent && nft_has_table(table->protocol, name)) {
			guard->tables[i].absent = false;
			any = true;
		}
		if (!guard->tables[i].text)
			continue;
		if (table_is_intact(table, name, guard->tables[i].version, guard->tables[i].sets)) {
			if (table->is_held && !guard->tables[i].held)
				hold_guard_table(guard, i, guard->tables[i].text);
			continue;
		}
		log_warning("somebody has changed the guard's table %s %s: dfwd restores it",
			    table->family, name);
		free(TAKE_PTR(guard->tables[i].text));
		any = true;
	}
	return any;
}
