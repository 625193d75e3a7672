// SPDX-License-Identifier: GPL-2.0
/* Installs a revision, which is the policy compiled for the present vports, in the inactive one of
 * two sets of maps (banks). No packet sees it until the banks are switched. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <dfw/staged_policy.h>

#include "libdfw/model/errors.h"
#include "libdfw/model/vports/vm_record.h"
#include "common/base/hash.h"
#include "policy/compile/evaluate.h"
#include "loader/realise/owned_guests.h"
#include "loader/realise/live.h"
#include "loader/kernel/limit_map.h"
#include "loader/kernel/maps.h"
#include "common/base/log.h"
#include "policy/language/model.h"
#include "loader/realise/revision.h"

/* ---- Tables and rule sets -------------------------------------------------------------------- */

static int use_rulesets(const struct object *object, struct index_use *use,
			const uint32_t rulesets[DFW_DIRECTIONS])
{
	for (const uint32_t *index = rulesets; index < rulesets + DFW_DIRECTIONS; index++) {
		struct dfw_ruleset header;
		int r;

		if (use->rulesets[*index])
			continue;
		r = map_get(object->rulesets, index, &header);
		if (r < 0)
			return fail_errno(r, "cannot read rule set %u", *index);
		use->rulesets[*index] = use->tables[header.tables] = true;
	}
	return 0;
}

int install_find_use(const struct realised *realised, struct index_use *use)
{
	memset(use, 0, sizeof(*use));
	use->rulesets_end = realised->rulesets_end;
	for (size_t i = 0; i < realised->vports->nr; i++) {
		const struct dfw_vport_config *config = &realised->vports->list[i]->config;
		struct dfw_staged_policy staged;
		int r = 0;

		if (config->flags & DFW_VPORT_READY)
			r = use_rulesets(realised->object, use, config->ruleset);
		if (r == 0 && config->flags & DFW_VPORT_STAGED_POLICY) {
			r = map_get(realised->object->staged_rulesets, &config->slot, &staged);
			if (r == 0)
				r = use_rulesets(realised->object, use, staged.ruleset);
		}
		if (r < 0)
			return r;
	}
	live_find_use(&realised->live, use);
	return 0;
}

static bool take_index(bool *used, uint32_t nr, uint32_t *index)
{
	const bool *unused = memchr(used, false, nr);

	if (!unused)
		return false;
	*index = (uint32_t)(unused - used);
	used[*index] = true;
	return true;
}

/* Returns a new rule set's serial number, under which the datapath caches its verdicts. Once the
 * numbers run out, returns 0, which turns caching off for that rule set. */
static uint32_t next_serial(struct realised *realised)
{
	if (realised->serial < UINT32_MAX)
		return ++realised->serial;
	return 0;
}

int install_new_tables(const struct object *object, const struct compiled *compiled,
		       struct index_use *use, struct outer_batch *batch, uint32_t *index)
{
	if (!take_index(use->tables, DFW_MAX_TABLES, index))
		return fail_errno(-ENOSPC, "no slot is free for another set of tables");
	return tables_make(object, *index, compiled, batch);
}

int install_new_ruleset(struct realised *realised, const struct compiled_ruleset *ruleset,
			uint32_t tables, struct index_use *use, struct outer_batch *batch,
			uint32_t *index, struct row_maps *maps)
{
	if (!take_index(use->rulesets, DFW_MAX_RULESETS, index))
		return fail_detail(ERROR_LIMIT,
				   "the vports have more than %d different rule sets, the active "
				   "ones included",
				   DFW_MAX_RULESETS);
	realised->rulesets_end = MAX(realised->rulesets_end, *index + 1);
	return ruleset_make(realised->object, ruleset,
			    &(struct ruleset_index){*index, tables, next_serial(realised)}, batch,
			    maps);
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

/* Invalidates the cached verdicts of a rule set inherited from the previous dfwd, by giving it a
 * new serial number. They may refer to address classes whose numbers will be reused. */
static int renew_ruleset(struct revision *revision, uint32_t index)
{
	int r = ruleset_renew(revision->realised->object, index, next_serial(revision->realised));

	revision->renewed = true;
	if (r < 0)
		return fail_errno(r, "cannot renew rule set %u", index);
	return 1;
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
	int r = share ? find_revision_ruleset(revision, current, i) : 0;

	if (r != 0) {
		if (r < 0)
			return r;
		return 0;
	}
	return install_new_ruleset(revision->realised, &revision->compiled->rulesets[i],
				   revision->tables, &revision->use, &revision->batch,
				   &revision->rulesets[i], &revision->maps[i]);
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
	for (size_t i = 0; i < compiled->nr_rulesets && r == 0; i++) {
		r = install_ruleset(revision, &current, share, i);
		row_maps_release(&revision->maps[i], i);
	}
	if (r == 0 && revision->renewed)
		return object_grace_period(revision->realised->object);
	return r;
}

int install_compiled(struct revision *revision)
{
	int shared;

	if (!revision->compiled || revision->compiled->nr_vports == 0)
		return 0;
	/* Active rule sets can be reused only if the address and service tables are reused, too. */
	shared = find_tables(revision);
	if (shared == 0)
		shared = install_new_tables(revision->realised->object, revision->compiled,
					    &revision->use, &revision->batch, &revision->tables);
	if (shared < 0)
		return shared;
	return install_rulesets(revision, shared);
}

/* Installs the active tables' rule sets from `first` on, at indices that `use` has free. */
static int install_added_rulesets(struct realised *realised, size_t first, struct index_use *use)
{
	_cleanup_outer_batch_ struct outer_batch batch = {};
	struct live *live = &realised->live;
	int r = 0;

	for (size_t i = first; i < live->compiled->nr_rulesets && r == 0; i++) {
		r = install_new_ruleset(realised, &live->compiled->rulesets[i], live->tables, use,
					&batch, &live->rulesets[i], &live->maps[i]);
		row_maps_release(&live->maps[i], i);
	}
	if (r < 0)
		return r;
	return outer_batch_put(&batch);
}

int install_extension(struct realised *realised, const struct policy_vport *newcomers, size_t nr)
{
	struct live *live = &realised->live;
	const size_t first = live->compiled->nr_rulesets;
	struct index_use use;
	int r = install_find_use(realised, &use);

	if (r == 0)
		r = live_extend(live, realised->object, newcomers, nr);
	if (r == 0)
		r = install_added_rulesets(realised, first, &use);
	if (r < 0) {
		if (r == -ENOSPC)
			realised->changes.no_space++;
		live_forget(live);
		return -ENOTSUP;
	}
	events_set_rules(realised->events, live->compiled);
	if (policy_nr_rules(realised->policy) > RULE_TEXTS_ALL)
		realised->listed = rule_texts_pin(realised->object, realised->policy,
						  live->compiled, realised->revision.generation);
	return 0;
}

/* ---- Vports ---------------------------------------------------------------------------------- */

const struct compiled *revision_tables(const struct revision *revision)
{
	if (revision->compiled)
		return revision->compiled;
	return revision->realised->live.compiled;
}

const struct dfw_profile *revision_profile(const struct revision *revision, size_t index)
{
	if (revision->of_vport[index])
		return &revision->of_vport[index]->profile;
	return &default_profile;
}

/* Whether this prefix of wanted.list[index] belongs to that vport alone. */
static bool revision_has_prefix(const struct revision *revision, size_t index,
				const struct policy_prefix *prefix)
{
	const struct compiled_vport *compiled = revision->of_vport[index];
	const struct policy_vport *vport =
		compiled ? &revision->resolution.now.vports[compiled->vport] : NULL;

	for (size_t k = 0; vport && k < vport->nr_prefixes; k++)
		if (memcmp(&vport->prefixes[k], prefix, sizeof(*prefix)) == 0)
			return true;
	return false;
}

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
	if (vport_of_spec(spec).only_learned)
		config->flags |= DFW_VPORT_ONLY_LEARNED;
	if (spec->vm[0])
		config->flags |= DFW_VPORT_OF_VM;
	/* `addresses` ends with the learned ones. */
	for (size_t i = spec->nr_addresses - spec->nr_learned; i < spec->nr_addresses; i++)
		config->address_flags[i] |= DFW_ADDRESS_LEARNED;
	config->nr_vlans = vlans_count(&spec->vlans);
	config->vlans = spec->vlans;
	config->spaces = spec->by_vlan;
}

/* The datapath reports an offered address when the VM uses it, and passes it once it is learned.
 * That of a machine that moves in passes at once, since all hosts know its tags already. */
static void fill_offers(struct dfw_vport_config *config, const struct vport_spec *spec)
{
	struct dfw_addr offers[DFW_VPORT_ADDRESSES];
	const size_t nr = spec_offers(spec, offers);
	_cleanup_arena_ struct arena arena = {};
	const struct vm_origin *origin = vm_origin_of(&arena, spec);

	for (size_t i = 0; i < nr && config->nr_addresses < DFW_VPORT_ADDRESSES; i++) {
		const uint32_t index = config->nr_addresses;

		if (spec_has(spec, &offers[i]))
			continue;
		config->nr_addresses++;
		config->addresses[index] = offers[i];
		config->address_bits[index] = DFW_ADDR_BITS;
		config->address_flags[index] = DFW_ADDRESS_OFFERED;
		if (!origin || i >= origin->ips.nr)
			config->address_flags[index] |= DFW_ADDRESS_ONCE_USED;
	}
}

/* A quarantined master must not answer for a shared service address, or its standby would get only
 * a part of the traffic. */
static bool leaves_to_standby(const struct vport_spec *spec, const struct policy_prefix *prefix)
{
	return prefix->bits == DFW_ADDR_BITS && spec->nr_addresses && spec_is_quarantined(spec);
}

static void fill_vport_prefixes(const struct revision *revision, size_t of,
				struct dfw_vport_config *config)
{
	const struct vport_spec *spec = revision->wanted.list[of].spec;

	if (revision->resolution.nr_reserved)
		config->flags |= DFW_VPORT_RESERVED;
	for (size_t i = 0; i < spec->nr_prefixes; i++) {
		const struct policy_prefix *prefix = &spec->prefixes[i];
		const uint32_t index = config->nr_addresses;

		if (leaves_to_standby(spec, prefix))
			continue;
		config->nr_addresses++;
		config->addresses[index] = prefix->address;
		config->address_bits[index] = prefix->bits;
		if (!revision_has_prefix(revision, of, prefix))
			config->address_flags[index] = DFW_ADDRESS_ONCE_USED;
	}
	fill_offers(config, spec);
}

/* A tenant's rules do not count: it is warned itself if they have no effect. */
static bool needs_resolver(const struct policy *policy, const struct installed_vport *vport)
{
	if (!(vport->config.flags & DFW_VPORT_NAMES))
		return false;
	for (uint32_t i = 0; i < vport->config.hits_count; i++) {
		const struct rule *rule = policy_rule_by_id(policy, vport->rules[i].rule);

		if (rule && rule->names && !rule->tier->has_part)
			return true;
	}
	return false;
}

int install_fill_rules(const struct compiled *tables, const uint32_t *rulesets,
		       const struct compiled_vport *vport, struct installed_vport *installed)
{
	struct dfw_vport_config *config = &installed->config;
	uint32_t next = 0;

	config->flags |= DFW_VPORT_READY;
	config->rules_hash = 0;
	memcpy(config->tier_blocks, vport->tier_blocks, sizeof(config->tier_blocks));
	if (vport->profile.flags & DFW_PROFILE_GUARD_DNS)
		config->flags |= DFW_VPORT_GUARDS_DNS;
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
		if (ruleset->rules[0].next_resolver != DFW_NO_RESOLVER)
			config->flags |= DFW_VPORT_HAS_RESOLVER;
		for (uint32_t i = 0; i <= ruleset->header.nr_rules; i++) {
			installed->rules[next++] = (struct dfw_rule_total_key){
				.rule = ruleset->rules[i].id, .direction = direction};
			if (ruleset->rules[i].text_hash)
				config->rules_hash =
					(uint32_t)hash_mix((uint64_t)config->rules_hash << 32 |
							   ruleset->rules[i].text_hash);
			if (ruleset->rules[i].flags & DFW_RULE_HELPERS)
				config->flags |= DFW_VPORT_EXPECTS;
			if (ruleset->rules[i].flags & DFW_RULE_NAMES)
				config->flags |= DFW_VPORT_NAMES;
			if (ruleset->rules[i].max_flows || ruleset->rules[i].new_flows)
				config->limited_rules++;
		}
	}
	return 0;
}

static void fill_steering(struct revision *revision, const struct vport_spec *spec,
			  const struct dfw_vport_config *active, struct installed_vport *installed)
{
	const struct steered_vport vport = {spec, installed->rules, active->steering_tag,
					    &installed->config};

	steering_configure(&revision->realised->steering, revision->policy, &vport,
			   &revision->tags);
}

static void fill_owned_guard(struct revision *revision, const struct vport_spec *spec,
			     struct dfw_vport_config *config)
{
	if (!revision->policy || !owned_guests_choose_checks(revision->policy, spec))
		return;
	if (!revision->guards_owned.set)
		revision->guards_owned = SOME_BOOLEAN(owned_guests_need_guard(revision->policy));
	if (revision->guards_owned.value)
		owned_guests_guard(config);
}

static void fill_learning(struct revision *revision, const struct vport_spec *spec,
			  struct dfw_vport_config *config)
{
	const uint32_t both = DFW_PROFILE_LEARN | DFW_PROFILE_GUARD_ADDRESS;
	const size_t first = spec->nr_addresses - spec->nr_learned;

	if ((config->profile.flags & both) != both)
		return;
	if (!revision->restricts_peers.set)
		revision->restricts_peers = SOME_BOOLEAN(evaluate_may_restrict(revision->policy));
	if (revision->restricts_peers.value)
		config->flags |= DFW_VPORT_LEARNS_FIRST;
	for (size_t i = 0; i < spec->nr_learned; i++)
		if (spec->pending & 1U << i)
			config->address_flags[first + i] |= DFW_ADDRESS_PENDING;
}

/* Computes the config of wanted.list[i]. It keeps the slot and the run-time flags of `active`. */
static int fill_config(struct revision *revision, size_t i, const struct dfw_vport_config *active,
		       struct installed_vport *installed)
{
	const struct vport_spec *spec = revision->wanted.list[i].spec;
	const bool is_new_policy = revision->generation != revision->realised->revision.generation;
	struct dfw_vport_config *config = &installed->config;
	int r = 0;

	config->slot = active->slot;
	config->flags = active->flags & DFW_VPORT_SWITCHES;
	if (is_new_policy)
		config->flags &= ~DFW_VPORT_AWAITS_POLICY;
	config->next_sibling = active->next_sibling;
	config->isolated_sibling = active->isolated_sibling;
	config->captures = active->captures;
	config->led_since_cs = active->led_since_cs;
	config->rules_due_s = active->rules_due_s;
	spec_take_profile(spec, revision_profile(revision, i), config);
	fill_identity(config, spec);
	fill_vport_prefixes(revision, i, config);
	fill_owned_guard(revision, spec, config);
	fill_learning(revision, spec, config);
	if (revision->of_vport[i])
		r = install_fill_rules(revision_tables(revision),
				       revision->in_place ? revision->realised->live.rulesets
							  : revision->rulesets,
				       revision->of_vport[i], installed);
	if (r < 0)
		return fail_errno(r, "vport %s", spec->name);
	if (needs_resolver(revision->policy, installed))
		config->flags |= DFW_VPORT_NEEDS_RESOLVER;
	fill_steering(revision, spec, active, installed);
	/* Record the version (generation) of the policy that last changed the vport's rules, for
	 * the setting `on-change kill`, which ends older flows. Changes that come from a schedule
	 * or from the vport's tags do not count. */
	if (is_new_policy && config->rules_hash != active->rules_hash)
		config->rules_generation = revision->generation;
	else
		config->rules_generation = MIN(active->rules_generation, revision->generation);
	return 0;
}

/* A starting VM waits for its vport, so this must be quick. If the active tables can be changed in
 * place, the vport gets its final maps at once, in both banks, and the banks need not be
 * switched. */
int revision_create_vport(struct revision *revision, struct vport_spec **spec, uint32_t slot,
			  struct vport **vport)
{
	struct wanted_vport *wanted = wanted_find(&revision->wanted, (*spec)->name);
	const size_t i = (size_t)(wanted - revision->wanted.list);
	const struct dfw_vport_config deny =
		vport_deny_config(*spec, slot, revision_profile(revision, i));
	struct installed_vport installed = {};
	int r = revision->in_place ? fill_config(revision, i, &deny, &installed) : 0;
	_cleanup_free_ struct dfw_rule_total_key *rules = installed.rules;

	installed.config.flags &= ~DFW_VPORT_READY;
	if (r == 0)
		r = vport_create_with(revision->realised->object, spec,
				      revision->in_place ? &installed.config : &deny, vport);
	if (r < 0)
		return r;
	(*vport)->rules = TAKE_PTR(rules);
	memcpy((*vport)->actions, installed.actions, sizeof(installed.actions));
	wanted->vport = *vport;
	return 0;
}

static int fill_vport(struct revision *revision, size_t i)
{
	const struct vport *vport = revision->wanted.list[i].vport;
	struct installed_vport *installed = &revision->installed[i];
	struct dfw_vport_config *config = &installed->config;
	int r = fill_config(revision, i, &vport->config, installed);

	if (r < 0)
		return r;
	installed->opens =
		revision->in_place && config->flags & ~vport->config.flags & DFW_VPORT_READY;
	if (installed->opens)
		config->flags &= ~DFW_VPORT_READY;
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
	revision->changed = (revision->wanted.gone && !revision->in_place) ||
			    revision->generation != revision->realised->revision.generation;
	for (size_t i = 0; i < revision->wanted.nr; i++) {
		int r = fill_vport(revision, i);

		if (r < 0)
			return r;
	}
	return 0;
}

/* Puts a vport's maps into the standby set (inactive bank): new ones, or the active ones if
 * unchanged. `installed` may be NULL. */
static int install_bank(struct revision *revision, const struct vport *vport,
			const struct installed_vport *installed)
{
	const struct object *object = revision->realised->object;
	const uint32_t active = bank_index(vport->slot, revision->realised->revision.bank);
	const uint32_t next = bank_index(vport->slot, !revision->realised->revision.bank);
	int r = outer_batch_add(&revision->batch, object->configs.fd, next,
				!installed || installed->same_config
					? map_open_inner(object->configs.fd, active)
					: vport_make_map(object, "config", &installed->config));

	if (r == 0)
		r = outer_batch_add(&revision->batch, object->hits.fd, next,
				    !installed || installed->same_rules
					    ? map_open_inner(object->hits.fd, active)
					    : vport_make_map(object, "hits", &installed->config));
	if (r == 0 && installed)
		r = limit_map_grow(object, vport, &installed->config, &revision->batch);
	if (r < 0)
		return fail_errno(r, "vport %s: cannot install its maps", vport->spec->name);
	return 0;
}

int install_vports(struct revision *revision)
{
	struct vports *vports = revision->realised->vports;

	for (size_t i = 0; i < revision->wanted.nr; i++)
		if (!revision->installed[i].same_config || !revision->installed[i].same_rules)
			slot_set_put(&vports->uneven, revision->wanted.list[i].vport->slot, true);
	slot_set_foreach (&vports->uneven, slot) {
		const struct vport *vport = vports->slots[slot];
		const struct wanted_vport *wanted =
			wanted_find(&revision->wanted, vport->spec->name);
		int r = install_bank(revision, vport,
				     wanted ? &revision->installed[wanted - revision->wanted.list]
					    : NULL);

		if (r < 0)
			return r;
	}
	return 0;
}
