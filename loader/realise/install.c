// SPDX-License-Identifier: GPL-2.0
/* Installs a revision. No packet sees these changes before the bank flips. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <dfw/staged_policy.h>

#include "live.h"
#include "loader/kernel/maps.h"
#include "log.h"
#include "revision.h"

/* ---- Tables and rule sets -------------------------------------------------------------------- */

static int use_ruleset(const struct object *object, struct index_use *use, uint32_t index)
{
	struct dfw_ruleset header;
	int r;

	if (use->rulesets[index])
		return 0;
	r = map_get(object->rulesets, &index, &header);
	if (r < 0)
		return fail_errno(r, "cannot read rule set %u", index);
	use->rulesets[index] = true;
	use->tables[header.tables] = true;
	return 0;
}

static int use_rulesets(const struct object *object, struct index_use *use,
			const uint32_t rulesets[DFW_DIRECTIONS])
{
	int r = 0;

	for (int direction = 0; direction < DFW_DIRECTIONS && r == 0; direction++)
		r = use_ruleset(object, use, rulesets[direction]);
	return r;
}

int install_find_use(const struct realised *realised, struct index_use *use)
{
	memset(use, 0, sizeof(*use));
	for (size_t i = 0; i < realised->vports->nr; i++) {
		const struct dfw_vport_config *config = &realised->vports->list[i]->config;
		struct dfw_staged_policy staged;
		int r = 0;

		if (config->flags & DFW_VPORT_READY)
			r = use_rulesets(realised->object, use, config->ruleset);
		if (r == 0 && config->flags & DFW_VPORT_STAGED_POLICY)
			r = map_get(realised->object->staged_rulesets, &config->slot, &staged)
				    ?: use_rulesets(realised->object, use, staged.ruleset);
		if (r < 0)
			return r;
	}
	live_find_use(&realised->live, use);
	return 0;
}

int free_index(const bool *used, uint32_t nr, uint32_t *index)
{
	for (*index = 0; *index < nr; (*index)++)
		if (!used[*index])
			return 0;
	return -ENOSPC;
}

/* Looks for active tables that equal the compiled ones. Returns 1 if found, 0 if not. */
static int find_tables(struct revision *revision)
{
	const struct live *live = &revision->realised->live;

	if (live->compiled) {
		revision->tables = live->tables;
		return live_same_tables(live, revision->compiled);
	}
	/* After a start, only the kernel has the tables. */
	for (uint32_t i = 0; i < DFW_MAX_TABLES; i++) {
		int r = revision->use.tables[i]
				? tables_equal(revision->realised->object, i, revision->compiled)
				: 0;

		revision->tables = i;
		if (r != 0)
			return r;
	}
	return 0;
}

/* Sets revision->tables. Returns 1 if the active bank shares them; rule sets can then be shared
 * too. */
static int install_tables(struct revision *revision)
{
	int r = find_tables(revision);

	if (r != 0)
		return r;
	r = free_index(revision->use.tables, DFW_MAX_TABLES, &revision->tables);
	if (r < 0)
		return fail_errno(r, "no slot is free for another set of tables");
	revision->use.tables[revision->tables] = true;
	return tables_make(revision->realised->object, revision->tables, revision->compiled,
			   &revision->batch);
}

uint32_t next_serial(struct realised *realised)
{
	return realised->serial < UINT32_MAX ? ++realised->serial : 0;
}

/* Gives a new serial to a rule set that we know only from the kernel. Its cached decisions may name
 * classes that are gone, and whose numbers will be reused. */
static int renew_ruleset(struct revision *revision, uint32_t index)
{
	int r = ruleset_renew(revision->realised->object, index, next_serial(revision->realised));

	revision->renewed = true;
	return r < 0 ? fail_errno(r, "cannot renew rule set %u", index) : 1;
}

/* Looks for an active rule set that equals rule set i. Returns 1 if found, 0 if not. */
static int find_revision_ruleset(struct revision *revision, const struct index_use *current,
				 size_t i)
{
	const struct compiled_ruleset *ruleset = &revision->compiled->rulesets[i];
	const struct live *live = &revision->realised->live;
	uint32_t *index = &revision->rulesets[i];

	if (live->compiled)
		return live_find_ruleset(live, ruleset, i, index, &revision->maps[i]);
	for (*index = 0; *index < DFW_MAX_RULESETS; (*index)++) {
		int equal = current->rulesets[*index]
				    ? ruleset_equal(revision->realised->object, *index, ruleset,
						    revision->tables)
				    : 0;

		if (equal)
			return equal < 0 ? equal : renew_ruleset(revision, *index);
	}
	return 0;
}

static int install_ruleset(struct revision *revision, const struct index_use *current, bool share,
			   size_t i)
{
	uint32_t *index = &revision->rulesets[i];
	int r = share ? find_revision_ruleset(revision, current, i) : 0;

	if (r != 0)
		return r < 0 ? r : 0;
	r = free_index(revision->use.rulesets, DFW_MAX_RULESETS, index);
	if (r < 0)
		return fail_errno(r,
				  "the vports have more than %d different rule sets, the active "
				  "ones included",
				  DFW_MAX_RULESETS);
	revision->use.rulesets[*index] = true;
	return ruleset_make(revision->realised->object, &revision->compiled->rulesets[i],
			    &(struct ruleset_index){
				    .index = *index,
				    .tables = revision->tables,
				    .serial = next_serial(revision->realised),
			    },
			    &revision->batch, &revision->maps[i]);
}

static int install_rulesets(struct revision *revision, bool share)
{
	const struct compiled *compiled = revision->compiled;
	struct index_use current = revision->use;
	int r = 0;

	revision->rulesets = calloc(compiled->nr_rulesets + 1, sizeof(uint32_t));
	revision->maps = calloc(compiled->nr_rulesets + 1, sizeof(struct row_maps));
	if (!revision->rulesets || !revision->maps)
		return fail_errno(-ENOMEM, "cannot install the rule sets");
	for (size_t i = 0; i < compiled->nr_rulesets; i++)
		revision->maps[i] = (struct row_maps){-1, -1};
	for (size_t i = 0; i < compiled->nr_rulesets && r == 0; i++)
		r = install_ruleset(revision, &current, share, i);
	return r == 0 && revision->renewed ? object_grace_period(revision->realised->object) : r;
}

int install_compiled(struct revision *revision)
{
	int shared;

	if (!revision->compiled || revision->compiled->nr_vports == 0)
		return 0;
	shared = install_tables(revision);
	return shared < 0 ? shared : install_rulesets(revision, shared);
}

/* ---- Vports ---------------------------------------------------------------------------------- */

static void fill_identity(struct dfw_vport_config *config, const struct vport_spec *spec)
{
	memcpy(config->name, spec->name, sizeof(config->name));
	memcpy(config->uuid, spec->uuid, sizeof(config->uuid));
	config->epoch = spec->epoch;
	config->nr_macs = (uint32_t)spec->nr_macs;
	memcpy(config->macs, spec->macs, spec->nr_macs * sizeof(spec->macs[0]));
	config->nr_addresses = (uint32_t)spec->nr_addresses;
	memcpy(config->addresses, spec->addresses, spec->nr_addresses * sizeof(spec->addresses[0]));
	if (spec_takes_link_local(spec))
		config->flags |= DFW_VPORT_LINK_LOCAL;
	/* `addresses` ends with the learned ones. */
	for (size_t i = spec->nr_addresses - spec->nr_learned; i < spec->nr_addresses; i++)
		config->address_flags[i] |= DFW_ADDRESS_LEARNED;
	config->nr_vlans = vlans_count(&spec->vlans);
	config->vlans = spec->vlans;
}

static void fill_vport_prefixes(const struct revision *revision, struct dfw_vport_config *config,
				const struct vport_spec *spec)
{
	if (revision->reserved)
		config->flags |= DFW_VPORT_RESERVED;
	for (size_t i = 0; i < spec->nr_prefixes; i++) {
		const struct policy_prefix *prefix = &spec->prefixes[i];
		uint32_t index = config->nr_addresses++;

		config->addresses[index] = prefix->address;
		config->address_bits[index] = prefix->bits;
		if (!revision_has_prefix(revision, spec, prefix))
			config->address_flags[index] = DFW_ADDRESS_ONCE_USED;
	}
}

int stage_fill_rules(const struct compiled *tables, const uint32_t *rulesets,
		     const struct compiled_vport *vport, struct installed_vport *installed)
{
	struct dfw_vport_config *config = &installed->config;
	uint32_t next = 0;

	config->flags |= DFW_VPORT_READY;
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
		config->ruleset[direction] = rulesets[vport->ruleset[direction]];
		config->hits_base[direction] = config->hits_count;
		config->hits_count +=
			tables->rulesets[vport->ruleset[direction]].header.nr_rules + 1;
	}
	installed->rules = calloc(config->hits_count, sizeof(*installed->rules));
	if (!installed->rules)
		return -ENOMEM;
	for (uint32_t direction = 0; direction < DFW_DIRECTIONS; direction++) {
		const struct compiled_ruleset *ruleset =
			&tables->rulesets[vport->ruleset[direction]];

		installed->actions[direction] =
			ruleset_actions(ruleset->rules, ruleset->header.nr_rules + 1);
		for (uint32_t i = 0; i <= ruleset->header.nr_rules; i++) {
			installed->rules[next++] = (struct dfw_rule_total_key){
				.rule = ruleset->rules[i].id, .direction = direction};
			if (ruleset->rules[i].flags & DFW_RULE_HELPERS)
				config->flags |= DFW_VPORT_EXPECTS;
			if (ruleset->rules[i].flags & DFW_RULE_NAMES)
				config->flags |= DFW_VPORT_NAMES;
		}
	}
	return 0;
}

static int fill_vport(struct revision *revision, size_t i)
{
	const struct vport *vport = revision->wanted[i].vport;
	struct installed_vport *installed = &revision->installed[i];
	struct dfw_vport_config *config = &installed->config;
	int r = 0;

	config->slot = vport->slot;
	config->flags = vport->config.flags & DFW_VPORT_SWITCHES;
	config->led_since_cs = vport->config.led_since_cs;
	config->profile = *revision_profile(revision, i);
	fill_identity(config, revision->wanted[i].spec);
	fill_vport_prefixes(revision, config, revision->wanted[i].spec);
	if (revision->of_vport[i])
		r = stage_fill_rules(revision_tables(revision), revision->rulesets,
				     revision->of_vport[i], installed);
	if (r < 0)
		return fail_errno(r, "vport %s", vport->spec->name);

	installed->same_config = memcmp(config, &vport->config, sizeof(*config)) == 0;
	installed->same_rules =
		vport->config.hits_count == config->hits_count &&
		memcmp(vport->actions, installed->actions, sizeof(vport->actions)) == 0 &&
		memcmp(vport->config.hits_base, config->hits_base, sizeof(config->hits_base)) ==
			0 &&
		(config->hits_count == 0 ||
		 (vport->rules && memcmp(vport->rules, installed->rules,
					 config->hits_count * sizeof(vport->rules[0])) == 0));
	if (!installed->same_config || !installed->same_rules)
		revision->changed = true;
	return 0;
}

int install_fill(struct revision *revision)
{
	revision->changed = revision->nr != revision->realised->vports->nr ||
			    revision->generation != revision->realised->revision.generation;
	for (size_t i = 0; i < revision->nr; i++) {
		int r = fill_vport(revision, i);

		if (r < 0)
			return r;
	}
	return 0;
}

int install_fill_new(const struct live *live, const struct vport_spec *spec,
		     const struct compiled_vport *fit, struct installed_vport *installed)
{
	fill_identity(&installed->config, spec);
	if (live->reserved)
		installed->config.flags |= DFW_VPORT_RESERVED;
	return stage_fill_rules(live->compiled, live->rulesets, fit, installed);
}

/* Returns an fd of the vport's map for the new bank: the active bank's map, or a new one. */
static int open_config(const struct revision *revision, size_t i)
{
	const struct realised *realised = revision->realised;
	const struct installed_vport *installed = &revision->installed[i];

	if (installed->same_config)
		return map_open_inner(realised->object->configs.fd,
				      bank_index(installed->config.slot, realised->revision.bank));
	return vport_make_config(realised->object, &installed->config);
}

static int open_hits(const struct revision *revision, size_t i)
{
	const struct realised *realised = revision->realised;
	const struct installed_vport *installed = &revision->installed[i];

	if (installed->same_rules)
		return map_open_inner(realised->object->hits.fd,
				      bank_index(installed->config.slot, realised->revision.bank));
	return vport_make_hits(realised->object, "hits", installed->config.hits_count);
}

int install_vports(struct revision *revision)
{
	const struct object *object = revision->realised->object;
	int r = 0;

	for (size_t i = 0; i < revision->nr && r == 0; i++) {
		const struct installed_vport *installed = &revision->installed[i];
		uint32_t key =
			bank_index(installed->config.slot, !revision->realised->revision.bank);

		if (installed->same_config && installed->same_rules &&
		    revision->wanted[i].vport->same_banks)
			continue;
		r = outer_batch_add(&revision->batch, object->configs.fd, key,
				    open_config(revision, i));
		if (r == 0)
			r = outer_batch_add(&revision->batch, object->hits.fd, key,
					    open_hits(revision, i));
		if (r < 0)
			fail_errno(r, "vport %s: cannot install its maps",
				   revision->wanted[i].spec->name);
	}
	return r;
}
