// SPDX-License-Identifier: GPL-2.0
#include <ctype.h>
#include <errno.h>
#include <string.h>
#include <sys/random.h>

#include "bridges.h"
#include "enforce.h"
#include "json.h"
#include "loader/kernel/attach.h"
#include "loader/realise/addition.h"
#include "loader/realise/realise.h"
#include "loader/state/ports.h"
#include "loader/state/switches.h"
#include "loader/state/wanted.h"
#include "log.h"
#include "view.h"
#include "vports.h"

/* An address that the operator assigns overrides one learned from a VM. */
static int unlearn(struct wanted_port *wanted, size_t nr, const struct vport_spec *claims)
{
	for (size_t i = 0; i < nr; i++) {
		struct vport_spec *next;

		if (wanted[i].spec == claims || !spec_must_unlearn(wanted[i].spec, claims))
			continue;
		log_notice("vport %s claims an address that vport %s has learned; the latter "
			   "forgets it",
			   claims->name, wanted[i].spec->name);
		next = wanted_change(&wanted[i]);
		if (!next)
			return fail_errno(-ENOMEM, "vport %s", claims->name);
		spec_unlearn(next, claims);
	}
	return 0;
}

static int prepare_change(struct dfwd *d, const struct port *changed, const struct vport_spec *spec,
			  struct revision **revision, size_t *index, struct staged_file *file,
			  struct policy_errors *errors)
{
	size_t nr;
	struct wanted_port *wanted = wanted_list(d->ports, d->nr_ports, changed, spec, &nr, index);
	int r = wanted ? 0 : fail_errno(-ENOMEM, "cannot list the vports");

	if (r == 0 && spec)
		r = unlearn(wanted, nr, spec);
	if (r == 0)
		r = ports_stage_file(d, wanted, nr, file);
	if (r < 0) {
		wanted_free(wanted, nr);
		return r;
	}
	return revision_prepare(d, d->policy, d->revision.generation, wanted, nr, revision, errors);
}

static int prepare_all(struct dfwd *d, struct revision **revision, struct policy_errors *errors)
{
	size_t nr, index;
	struct wanted_port *wanted = wanted_list(d->ports, d->nr_ports, NULL, NULL, &nr, &index);

	return revision_prepare(d, d->policy, d->policy ? d->store.active : 0, wanted, nr, revision,
				errors);
}

/* Without a policy, only the default profile is defined. */
static int check_spec_profile(const struct dfwd *d, const struct vport_spec *spec)
{
	if (d->policy || strcmp(spec->profile, DEFAULT_PROFILE) == 0)
		return 0;
	return fail(-EINVAL,
		    "profile \"%s\": there is no policy yet that defines it; until then use \"%s\"",
		    spec->profile, DEFAULT_PROFILE);
}

static void tell_of_vport(struct dfwd *d, const char *what, const struct port *port)
{
	log_info("vport %s: %s, device %s", port->spec->name, what,
		 port->spec->dev[0] ? port->spec->dev : "not there");
	bridges_changed(d);
	events_publish(d, EVENT_TOPIC_DAEMON, "vport",
		       json_pack("{s:s, s:s}", "change", what, "vport", port->spec->name));
}

/* ---- Add ------------------------------------------------------------------------------------- */

/* A vport that is being added. `port` takes ownership of `spec` once it exists. */
struct new_port {
	struct vport_spec **spec;
	struct port *port;
	const struct compiled_vport *fit; /* NULL: it comes with a whole revision */
	size_t index;			  /* in the revision */
};

static int compare_wanted(const void *a, const void *b)
{
	const struct wanted_port *left = a, *right = b;

	return strcmp(left->spec->name, right->spec->name);
}

static size_t find_wanted_by_spec(const struct wanted_port *wanted, size_t nr,
				  const struct vport_spec *spec)
{
	const struct wanted_port key = {.spec = spec};
	const struct wanted_port *found =
		bsearch(&key, wanted, nr, sizeof(*wanted), compare_wanted);

	return (size_t)(found - wanted);
}

/* Returns the list with the new vports added. NULL: no memory. */
static struct wanted_port *wanted_with(const struct dfwd *d, struct new_port *new, size_t nr_new,
				       size_t *nr)
{
	size_t index;
	struct wanted_port *list = wanted_list(d->ports, d->nr_ports, NULL, NULL, nr, &index);
	struct wanted_port *longer =
		list ? realloc(list, (*nr + nr_new + 1) * sizeof(*list)) : NULL;

	if (!longer) {
		free(list);
		return NULL;
	}
	for (size_t i = 0; i < nr_new; i++)
		longer[(*nr)++] = (struct wanted_port){.spec = *new[i].spec};
	qsort(longer, *nr, sizeof(*longer), compare_wanted);
	for (size_t i = 0; i < nr_new; i++)
		new[i].index = find_wanted_by_spec(longer, *nr, *new[i].spec);
	return longer;
}

static int prepare_new(struct dfwd *d, struct new_port *new, size_t nr_new,
		       struct revision **revision, struct staged_file *file,
		       struct policy_errors *errors)
{
	size_t nr;
	struct wanted_port *wanted = wanted_with(d, new, nr_new, &nr);
	int r = wanted ? 0 : fail_errno(-ENOMEM, "cannot list the vports");

	for (size_t i = 0; i < nr_new && r == 0; i++)
		if (ports_must_unlearn(d, *new[i].spec))
			r = unlearn(wanted, nr, *new[i].spec);
	if (r == 0)
		r = ports_stage_file(d, wanted, nr, file);
	if (r < 0) {
		wanted_free(wanted, nr);
		return r;
	}
	return revision_prepare(d, d->policy, d->revision.generation, wanted, nr, revision, errors);
}

static int create_port(const struct dfwd *d, struct new_port *new, const struct revision *revision)
{
	uint32_t slot;
	int r = ports_free_slot(d, &slot);

	if (r < 0)
		return r;
	if (new->fit)
		return addition_create(d, new->spec, slot, new->fit, &new->port);
	return port_create(&d->object, new->spec, slot,
			   revision ? revision_profile(revision, new->index) : profile_default(),
			   &new->port);
}

/* Creates the vports and enforces their devices. They still deny everything. */
static int make_ports(struct dfwd *d, struct new_port *new, size_t nr,
		      const struct revision *revision)
{
	_cleanup_free_ struct port **ports = calloc(nr, sizeof(struct port *));
	int r = ports ? 0 : fail_errno(-ENOMEM, "cannot make %zu vports", nr);

	for (size_t i = 0; i < nr && r == 0; i++) {
		r = create_port(d, &new[i], revision);
		if (r == 0)
			r = attach_adopts(new[i].port);
		if (r == 0)
			r = ports_insert(d, new[i].port);
		ports[i] = new[i].port;
	}
	/* One batch, since each update of a map of maps waits for a grace period. */
	if (r == 0)
		r = ports_install(&d->object, ports, nr);
	for (size_t i = 0; i < nr && r == 0; i++)
		r = device_enforce(d, ports[i]);
	return r;
}

static void unmake_ports(struct dfwd *d, const struct new_port *new, size_t nr)
{
	for (size_t i = 0; i < nr; i++) {
		if (!new[i].port)
			continue;
		ports_take(d, new[i].port);
		port_remove(d, new[i].port);
	}
}

static int check_new(const struct dfwd *d, const struct vport_spec *spec)
{
	int r = ports_conflict(d, spec, NULL);

	if (r == 0)
		r = device_check(spec->dev);
	return r < 0 ? r : check_spec_profile(d, spec);
}

static int add_new_ports(struct dfwd *d, struct new_port *new, size_t nr,
			 struct policy_errors *errors)
{
	_cleanup_revision_ struct revision *revision = NULL;
	_cleanup_staged_ struct staged_file file = {};
	int r = prepare_new(d, new, nr, &revision, &file, errors);

	if (r < 0)
		return r;
	r = make_ports(d, new, nr, revision);
	for (size_t i = 0; i < nr && r == 0; i++) {
		switches_hold_new(&d->object, d->cluster_member, new[i].port);
		revision_set_port(revision, new[i].index, new[i].port);
	}
	if (r == 0)
		r = revision_commit(revision);
	if (r == 0)
		r = ports_commit_file(d, &file);
	if (r < 0)
		unmake_ports(d, new, nr);
	return r;
}

static int realise_new(struct dfwd *d, const struct new_port *new, struct policy_errors *errors)
{
	_cleanup_revision_ struct revision *revision = NULL;
	int r = addition_commit(d, new->port, new->fit);

	if (r != -ENOSPC && r != -ENOTSUP)
		return r;
	r = prepare_all(d, &revision, errors);
	return r < 0 ? r : revision_commit(revision);
}

/* Takes the steps of add_new_ports() in the same order, but none of them looks at another vport. */
static int add_one(struct dfwd *d, struct new_port *new, struct policy_errors *errors)
{
	_cleanup_append_ struct list_append append = {.fd = -1};
	struct compiled_vport fit;
	struct new_port one = {.spec = new->spec, .fit = &fit};
	int r;

	if (!addition_fits(d, *new->spec, &fit) || !ports_prepare_append(d, *new->spec, &append))
		return add_new_ports(d, new, 1, errors);
	r = make_ports(d, &one, 1, NULL);
	if (r < 0) {
		unmake_ports(d, &one, 1);
		return r;
	}
	switches_hold_new(&d->object, d->cluster_member, one.port);
	r = realise_new(d, &one, errors);
	if (r == 0)
		r = ports_commit_append(d, &append);
	if (r < 0) {
		/* The tables and the file may have the vport already. */
		unmake_ports(d, &one, 1);
		vports_realise(d);
		ports_save(d);
		return r;
	}
	new->port = one.port;
	return 0;
}

int vports_add(struct dfwd *d, struct vport_spec **specs, size_t nr, struct policy_errors *errors)
{
	_cleanup_free_ struct new_port *new = calloc(nr + 1, sizeof(*new));
	int r = new ? ports_check_room(d, nr) : fail_errno(-ENOMEM, "cannot add %zu vports", nr);

	for (size_t i = 0; i < nr && r == 0; i++) {
		new[i].spec = &specs[i];
		r = check_new(d, specs[i]);
	}
	if (r < 0 || nr == 0)
		return r;
	r = nr == 1 ? add_one(d, new, errors) : add_new_ports(d, new, nr, errors);
	for (size_t i = 0; i < nr && r == 0; i++) {
		port_set_listed(&d->object, new[i].port, true);
		tell_of_vport(d, "added", new[i].port);
	}
	return r;
}

int vport_add(struct dfwd *d, struct vport_spec **spec, struct policy_errors *errors)
{
	return vports_add(d, spec, 1, errors);
}

/* ---- Set ------------------------------------------------------------------------------------- */

int vport_set(struct dfwd *d, struct port *port, struct vport_spec **spec,
	      struct policy_errors *errors)
{
	_cleanup_revision_ struct revision *revision = NULL;
	_cleanup_staged_ struct staged_file file = {};
	_cleanup_attaching_ struct attaching attaching = {};
	bool moves = strcmp(port->spec->dev, (*spec)->dev) != 0;
	size_t index;
	int r;

	r = ports_conflict(d, *spec, port);
	if (r == 0 && moves)
		r = device_check((*spec)->dev);
	if (r == 0)
		r = check_spec_profile(d, *spec);
	if (r == 0)
		r = prepare_change(d, port, *spec, &revision, &index, &file, errors);
	/* Both devices deny or decide by the old rules until the new ones are in force. */
	if (r == 0 && moves)
		r = device_begin(d, port, (*spec)->dev, &attaching);
	if (r == 0)
		r = revision_commit(revision);
	if (r < 0)
		return r;
	spec_free(port->spec);
	port->spec = TAKE_PTR(*spec);
	r = ports_commit_file(d, &file);
	if (switches_share(&d->object, port) < 0 && r == 0)
		r = -EIO;
	if (moves) {
		int kept = attach_keep(&attaching, port);

		port->attach_failed = kept < 0;
		if (kept < 0)
			r = fail_errno(kept, "vport %s: cannot keep device %s", port->spec->name,
				       port->spec->dev);
	}
	ports_reindex(d, port);
	tell_of_vport(d, "changed", port);
	return r;
}

/* ---- Del ------------------------------------------------------------------------------------- */

int vport_del(struct dfwd *d, struct port *port, struct policy_errors *errors)
{
	_cleanup_revision_ struct revision *revision = NULL;
	_cleanup_staged_ struct staged_file file = {};
	size_t index;
	int r;

	r = prepare_change(d, port, NULL, &revision, &index, &file, errors);
	if (r == 0)
		r = port_set_listed(&d->object, port, false);
	if (r < 0)
		return r;
	r = revision_commit(revision);
	if (r == 0)
		r = ports_commit_file(d, &file);
	if (r < 0) {
		port_set_listed(&d->object, port, true);
		return r;
	}
	tell_of_vport(d, "removed", port);
	ports_take(d, port);
	port_remove(d, port);
	return 0;
}

/* ---- By pattern ------------------------------------------------------------------------------ */

/* The vport denies until a policy accepts it. */
static int make_denying(struct dfwd *d, struct vport_spec **spec, struct port **port)
{
	struct new_port new = {.spec = spec};
	int r = make_ports(d, &new, 1, NULL);

	if (r < 0)
		unmake_ports(d, &new, 1);
	else
		*port = new.port;
	return r;
}

/* Adds a vport that denies and does not affect the others. The next policy may accept it. */
static int add_left_out(struct dfwd *d, struct vport_spec **spec)
{
	struct port *port = NULL;
	int r = make_denying(d, spec, &port);

	if (r < 0)
		return r;
	port->left_out = true;
	/* Save the vport, or a restart would remove it as the leftover of a crash. */
	ports_save(d);
	log_warning("vport %s: %s; it denies everything", port->spec->name,
		    d->policy ? "the policy does not take it" : "there is no policy yet");
	return 0;
}

/* Derives a valid, unused vport name from the device's name. */
static int name_after_device(const struct dfwd *d, const char *device, struct vport_spec *spec)
{
	char name[DFW_PORT_NAME_LEN];
	size_t bytes;

	snprintf(name, sizeof(name) - sizeof("-1000"), "%s", device);
	bytes = strlen(name);
	for (size_t i = 0; i < bytes; i++)
		if (!isalnum((unsigned char)name[i]) && !strchr("_-:", name[i]))
			name[i] = '_';
	for (int i = 2; i < 1000 && ports_find(d, name); i++)
		sprintf(name + bytes, "-%d", i);
	return spec_set_name(spec, name);
}

/* *spec is NULL when the device's name matches no pattern. */
static int spec_by_pattern(const struct dfwd *d, const char *device, struct vport_spec **spec)
{
	const struct vport_pattern *pattern = config_match(&d->config, device);
	_cleanup_spec_ struct vport_spec *made = pattern ? spec_copy(pattern->template) : NULL;
	int r;

	*spec = NULL;
	/* "*" means the VMs' devices, not the host's own. */
	if (!pattern || device_of_host(d, device))
		return 0;
	if (!made || getrandom(made->uuid, sizeof(made->uuid), 0) < 0)
		return fail_errno(-ENOMEM, "device %s", device);
	strcpy(made->pattern, pattern->pattern);
	snprintf(made->dev, sizeof(made->dev), "%s", device);
	r = name_after_device(d, device, made);
	if (r == 0)
		r = ports_conflict(d, made, NULL);
	if (r < 0)
		return r;
	*spec = TAKE_PTR(made);
	return 0;
}

int vport_add_by_pattern(struct dfwd *d, const char *device)
{
	_cleanup_spec_ struct vport_spec *spec = NULL;
	struct policy_errors errors = {};
	int r = spec_by_pattern(d, device, &spec);

	if (r < 0 || !spec)
		return r;
	r = d->policy ? vport_add(d, &spec, &errors) : 0;
	for (size_t i = 0; i < errors.nr; i++)
		log_error("vport %s: %s", device, errors.list[i].text);
	policy_errors_free(&errors);
	if (!d->policy || (r < 0 && spec))
		r = add_left_out(d, &spec);
	return r;
}

void vport_guard_by_pattern(struct dfwd *d, const char *device)
{
	_cleanup_spec_ struct vport_spec *spec = NULL;
	struct port *port = NULL;

	if (spec_by_pattern(d, device, &spec) == 0 && spec)
		make_denying(d, &spec, &port);
}

int vport_must_be_ours(const struct dfwd *d, const struct port *port)
{
	const struct vport_spec *spec = port->spec;
	const struct vport_pattern *pattern = config_match(&d->config, spec->dev);

	if (!spec->pattern[0] || !port->ifindex || !pattern)
		return 0;
	return fail(
		-EINVAL,
		"vport %s is made by [vports \"%s\"] of %s while there is a device %s: change it "
		"there, and reload dfwd",
		spec->name, pattern->pattern, d->config_path, spec->dev);
}

/* ---- All ------------------------------------------------------------------------------------- */

static bool prepares(struct dfwd *d)
{
	_cleanup_revision_ struct revision *revision = NULL;
	struct policy_errors errors = {};
	int r = prepare_all(d, &revision, &errors);

	policy_errors_free(&errors);
	return r == 0;
}

static bool may_leave_out(const struct port *port)
{
	return port->spec->pattern[0] && !(port->config.flags & DFW_PORT_READY);
}

/* Marks the vports made by patterns that the policy refuses, unless they are already in force. */
static void leave_out(struct dfwd *d)
{
	for (size_t i = 0; i < d->nr_ports; i++)
		if (may_leave_out(d->ports[i]))
			d->ports[i]->left_out = true;
	for (size_t i = 0; i < d->nr_ports; i++) {
		struct port *port = d->ports[i];

		if (!port->left_out)
			continue;
		port->left_out = false;
		port->left_out = !prepares(d);
		if (port->left_out)
			log_warning("vport %s: the policy does not accept it; it denies everything",
				    port->spec->name);
	}
}

int vports_realise(struct dfwd *d)
{
	_cleanup_revision_ struct revision *revision = NULL;
	struct policy_errors errors = {};
	int r = prepare_all(d, &revision, &errors);

	if (r < 0 && d->policy) {
		policy_errors_free(&errors);
		leave_out(d);
		r = prepare_all(d, &revision, &errors);
	}
	for (size_t i = 0; i < errors.nr; i++)
		log_error("%s: %s", errors.list[i].file ? errors.list[i].file : "policy",
			  errors.list[i].text);
	policy_errors_free(&errors);
	return r < 0 ? r : revision_commit(revision);
}
