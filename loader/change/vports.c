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

static int prepare_change(struct realised *realised, const struct port *changed,
			  const struct vport_spec *spec, struct revision **revision, size_t *index,
			  struct staged_file *file, struct policy_errors *errors)
{
	size_t nr;
	struct wanted_port *wanted =
		wanted_list(realised->ports->list, realised->ports->nr, changed, spec, &nr, index);
	int r = wanted ? 0 : fail_errno(-ENOMEM, "cannot list the vports");

	if (r == 0 && spec)
		r = unlearn(wanted, nr, spec);
	if (r == 0)
		r = ports_stage_file(realised->instance, wanted, nr, file);
	if (r < 0) {
		wanted_free(wanted, nr);
		return r;
	}
	return revision_prepare(realised, realised->policy, realised->revision.generation, wanted,
				nr, revision, errors);
}

static int prepare_all(struct realised *realised, struct revision **revision,
		       struct policy_errors *errors)
{
	size_t nr, index;
	struct wanted_port *wanted =
		wanted_list(realised->ports->list, realised->ports->nr, NULL, NULL, &nr, &index);

	return revision_prepare(realised, realised->policy,
				realised->policy ? realised->store->active : 0, wanted, nr,
				revision, errors);
}

/* Without a policy, only the default profile is defined. */
static int check_spec_profile(const struct realised *realised, const struct vport_spec *spec)
{
	if (realised->policy || strcmp(spec->profile, DEFAULT_PROFILE) == 0)
		return 0;
	return fail(-EINVAL,
		    "profile \"%s\": there is no policy yet that defines it; until then use \"%s\"",
		    spec->profile, DEFAULT_PROFILE);
}

static void tell_of_vport(struct vport_editor *editor, const char *what, const struct port *port)
{
	log_info("vport %s: %s, device %s", port->spec->name, what,
		 port->spec->dev[0] ? port->spec->dev : "not there");
	bridges_changed(editor->bridges);
	events_publish(editor->events, EVENT_TOPIC_DAEMON, "vport",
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
static struct wanted_port *wanted_with(const struct ports *ports, struct new_port *new,
				       size_t nr_new, size_t *nr)
{
	size_t index;
	struct wanted_port *list = wanted_list(ports->list, ports->nr, NULL, NULL, nr, &index);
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

static int prepare_new(struct realised *realised, struct new_port *new, size_t nr_new,
		       struct revision **revision, struct staged_file *file,
		       struct policy_errors *errors)
{
	size_t nr;
	struct wanted_port *wanted = wanted_with(realised->ports, new, nr_new, &nr);
	int r = wanted ? 0 : fail_errno(-ENOMEM, "cannot list the vports");

	for (size_t i = 0; i < nr_new && r == 0; i++)
		if (ports_must_unlearn(realised->ports, *new[i].spec))
			r = unlearn(wanted, nr, *new[i].spec);
	if (r == 0)
		r = ports_stage_file(realised->instance, wanted, nr, file);
	if (r < 0) {
		wanted_free(wanted, nr);
		return r;
	}
	return revision_prepare(realised, realised->policy, realised->revision.generation, wanted,
				nr, revision, errors);
}

static int create_port(const struct realised *realised, struct new_port *new,
		       const struct revision *revision)
{
	uint32_t slot;
	int r = ports_free_slot(realised->ports, &slot);

	if (r < 0)
		return r;
	if (new->fit)
		return addition_create(realised, new->spec, slot, new->fit, &new->port);
	spare_drop(realised->object, &realised->ports->spare);
	return port_create(realised->object, new->spec, slot,
			   revision ? revision_profile(revision, new->index) : profile_default(),
			   &new->port);
}

/* Creates the vports and enforces their devices. They still deny everything. */
static int make_ports(struct vport_editor *editor, struct new_port *new, size_t nr,
		      const struct revision *revision)
{
	_cleanup_free_ struct port **ports = calloc(nr, sizeof(struct port *));
	int r = ports ? 0 : fail_errno(-ENOMEM, "cannot make %zu vports", nr);

	for (size_t i = 0; i < nr && r == 0; i++) {
		r = create_port(editor->realised, &new[i], revision);
		if (r == 0)
			r = attach_adopts(new[i].port);
		if (r == 0)
			r = ports_insert(editor->ports, new[i].port);
		ports[i] = new[i].port;
	}
	/* One batch, since each update of a map of maps waits for a grace period. */
	if (r == 0)
		r = ports_install(editor->object, ports, nr);
	for (size_t i = 0; i < nr && r == 0; i++)
		r = device_enforce(editor->enforcer, ports[i]);
	return r;
}

static void unmake_ports(struct ports *ports, const struct new_port *new, size_t nr)
{
	for (size_t i = 0; i < nr; i++) {
		if (!new[i].port)
			continue;
		ports_take(ports, new[i].port);
		port_remove(ports, new[i].port);
	}
}

static int check_new(const struct realised *realised, const struct vport_spec *spec)
{
	int r = ports_conflict(realised->ports, spec, NULL);

	if (r == 0)
		r = device_check(spec->dev);
	return r < 0 ? r : check_spec_profile(realised, spec);
}

static int add_new_ports(struct vport_editor *editor, struct new_port *new, size_t nr,
			 struct policy_errors *errors)
{
	_cleanup_revision_ struct revision *revision = NULL;
	_cleanup_staged_ struct staged_file file = {};
	int r = prepare_new(editor->realised, new, nr, &revision, &file, errors);

	if (r < 0)
		return r;
	r = make_ports(editor, new, nr, revision);
	for (size_t i = 0; i < nr && r == 0; i++) {
		switches_hold_new(editor->object, editor->cluster_member, new[i].port);
		revision_set_port(revision, new[i].index, new[i].port);
	}
	if (r == 0)
		r = revision_commit(revision);
	if (r == 0)
		r = ports_commit_file(editor->ports, &file);
	if (r < 0)
		unmake_ports(editor->ports, new, nr);
	return r;
}

static int realise_new(struct realised *realised, const struct new_port *new,
		       struct policy_errors *errors)
{
	_cleanup_revision_ struct revision *revision = NULL;
	int r = addition_commit(realised, new->port, new->fit);

	if (r != -ENOSPC && r != -ENOTSUP)
		return r;
	r = prepare_all(realised, &revision, errors);
	return r < 0 ? r : revision_commit(revision);
}

/* Takes the steps of add_new_ports() in the same order, but none of them looks at another vport. */
static int add_one(struct vport_editor *editor, struct new_port *new, struct policy_errors *errors)
{
	_cleanup_append_ struct list_append append = {.fd = -1};
	struct compiled_vport fit;
	struct new_port one = {.spec = new->spec, .fit = &fit};
	int r;

	if (!addition_fits(editor->realised, *new->spec, &fit) ||
	    !ports_prepare_append(editor->ports, *new->spec, &append))
		return add_new_ports(editor, new, 1, errors);
	r = make_ports(editor, &one, 1, NULL);
	if (r < 0) {
		unmake_ports(editor->ports, &one, 1);
		return r;
	}
	switches_hold_new(editor->object, editor->cluster_member, one.port);
	r = realise_new(editor->realised, &one, errors);
	if (r == 0)
		r = ports_commit_append(editor->ports, &append);
	if (r < 0) {
		/* The tables and the file may have the vport already. */
		unmake_ports(editor->ports, &one, 1);
		vports_realise(editor->realised);
		ports_save(editor->ports);
		return r;
	}
	new->port = one.port;
	return 0;
}

int vports_add(struct vport_editor *editor, struct vport_spec **specs, size_t nr,
	       struct policy_errors *errors)
{
	_cleanup_free_ struct new_port *new = calloc(nr + 1, sizeof(*new));
	int r = new ? ports_check_room(editor->ports, nr)
		    : fail_errno(-ENOMEM, "cannot add %zu vports", nr);

	for (size_t i = 0; i < nr && r == 0; i++) {
		new[i].spec = &specs[i];
		r = check_new(editor->realised, specs[i]);
	}
	if (r < 0 || nr == 0)
		return r;
	r = nr == 1 ? add_one(editor, new, errors) : add_new_ports(editor, new, nr, errors);
	for (size_t i = 0; i < nr && r == 0; i++) {
		port_set_listed(editor->object, new[i].port, true);
		tell_of_vport(editor, "added", new[i].port);
	}
	return r;
}

int vport_add(struct vport_editor *editor, struct vport_spec **spec, struct policy_errors *errors)
{
	return vports_add(editor, spec, 1, errors);
}

/* ---- Set ------------------------------------------------------------------------------------- */

int vport_set(struct vport_editor *editor, struct port *port, struct vport_spec **spec,
	      struct policy_errors *errors)
{
	_cleanup_revision_ struct revision *revision = NULL;
	_cleanup_staged_ struct staged_file file = {};
	_cleanup_attaching_ struct attaching attaching = {};
	bool moves = strcmp(port->spec->dev, (*spec)->dev) != 0;
	size_t index;
	int r;

	r = ports_conflict(editor->ports, *spec, port);
	if (r == 0 && moves)
		r = device_check((*spec)->dev);
	if (r == 0)
		r = check_spec_profile(editor->realised, *spec);
	if (r == 0)
		r = prepare_change(editor->realised, port, *spec, &revision, &index, &file, errors);
	/* Both devices deny or decide by the old rules until the new ones are in force. */
	if (r == 0 && moves)
		r = device_begin(editor->ports, port, (*spec)->dev, &attaching);
	if (r == 0)
		r = revision_commit(revision);
	if (r < 0)
		return r;
	spec_free(port->spec);
	port->spec = TAKE_PTR(*spec);
	r = ports_commit_file(editor->ports, &file);
	if (switches_share(editor->object, port) < 0 && r == 0)
		r = -EIO;
	if (moves) {
		int kept = attach_keep(&attaching, port);

		port->attach_failed = kept < 0;
		if (kept < 0)
			r = fail_errno(kept, "vport %s: cannot keep device %s", port->spec->name,
				       port->spec->dev);
	}
	ports_reindex(editor->ports, port);
	tell_of_vport(editor, "changed", port);
	return r;
}

/* ---- Del ------------------------------------------------------------------------------------- */

int vport_del(struct vport_editor *editor, struct port *port, struct policy_errors *errors)
{
	_cleanup_revision_ struct revision *revision = NULL;
	_cleanup_staged_ struct staged_file file = {};
	size_t index;
	int r;

	r = prepare_change(editor->realised, port, NULL, &revision, &index, &file, errors);
	if (r == 0)
		r = port_set_listed(editor->object, port, false);
	if (r < 0)
		return r;
	r = revision_commit(revision);
	if (r == 0)
		r = ports_commit_file(editor->ports, &file);
	if (r < 0) {
		port_set_listed(editor->object, port, true);
		return r;
	}
	tell_of_vport(editor, "removed", port);
	ports_take(editor->ports, port);
	port_remove(editor->ports, port);
	return 0;
}

/* ---- By pattern ------------------------------------------------------------------------------ */

/* The vport denies until a policy accepts it. */
static int make_denying(struct vport_editor *editor, struct vport_spec **spec, struct port **port)
{
	struct new_port new = {.spec = spec};
	int r = make_ports(editor, &new, 1, NULL);

	if (r < 0)
		unmake_ports(editor->ports, &new, 1);
	else
		*port = new.port;
	return r;
}

/* Adds a vport that denies and does not affect the others. The next policy may accept it. */
static int add_left_out(struct vport_editor *editor, struct vport_spec **spec)
{
	struct port *port = NULL;
	int r = make_denying(editor, spec, &port);

	if (r < 0)
		return r;
	port->left_out = true;
	/* Save the vport, or a restart would remove it as the leftover of a crash. */
	ports_save(editor->ports);
	log_warning("vport %s: %s; it denies everything", port->spec->name,
		    editor->realised->policy ? "the policy does not accept it"
					     : "there is no policy yet");
	return 0;
}

/* Derives a valid, unused vport name from the device's name. */
static int name_after_device(const struct ports *ports, const char *device, struct vport_spec *spec)
{
	char name[DFW_PORT_NAME_LEN];
	size_t bytes;

	snprintf(name, sizeof(name) - sizeof("-1000"), "%s", device);
	bytes = strlen(name);
	for (size_t i = 0; i < bytes; i++)
		if (!isalnum((unsigned char)name[i]) && !strchr("_-:", name[i]))
			name[i] = '_';
	for (int i = 2; i < 1000 && ports_find(ports, name); i++)
		sprintf(name + bytes, "-%d", i);
	return spec_set_name(spec, name);
}

/* *spec is NULL when the device's name matches no pattern. */
static int spec_by_pattern(const struct ports *ports, const char *device, struct vport_spec **spec)
{
	const struct vport_pattern *pattern = config_match(&ports->instance->config, device);
	_cleanup_spec_ struct vport_spec *made = pattern ? spec_copy(pattern->template) : NULL;
	int r;

	*spec = NULL;
	/* "*" means the VMs' devices, not the host's own. */
	if (!pattern || device_of_host(ports, device))
		return 0;
	if (!made || getrandom(made->uuid, sizeof(made->uuid), 0) < 0)
		return fail_errno(-ENOMEM, "device %s", device);
	strcpy(made->pattern, pattern->pattern);
	snprintf(made->dev, sizeof(made->dev), "%s", device);
	r = name_after_device(ports, device, made);
	if (r == 0)
		r = ports_conflict(ports, made, NULL);
	if (r < 0)
		return r;
	*spec = TAKE_PTR(made);
	return 0;
}

int vport_add_by_pattern(struct vport_editor *editor, const char *device)
{
	_cleanup_spec_ struct vport_spec *spec = NULL;
	struct policy_errors errors = {};
	int r = spec_by_pattern(editor->ports, device, &spec);

	if (r < 0 || !spec)
		return r;
	r = editor->realised->policy ? vport_add(editor, &spec, &errors) : 0;
	for (size_t i = 0; i < errors.nr; i++)
		log_error("vport %s: %s", device, errors.list[i].text);
	policy_errors_free(&errors);
	if (!editor->realised->policy || (r < 0 && spec))
		r = add_left_out(editor, &spec);
	return r;
}

void vport_guard_by_pattern(struct vport_editor *editor, const char *device)
{
	_cleanup_spec_ struct vport_spec *spec = NULL;
	struct port *port = NULL;

	if (spec_by_pattern(editor->ports, device, &spec) == 0 && spec)
		make_denying(editor, &spec, &port);
}

int vport_must_be_ours(const struct instance *instance, const struct port *port)
{
	const struct vport_spec *spec = port->spec;
	const struct vport_pattern *pattern = config_match(&instance->config, spec->dev);

	if (!spec->pattern[0] || !port->ifindex || !pattern)
		return 0;
	return fail(
		-EINVAL,
		"vport %s is made by [vports \"%s\"] of %s while there is a device %s: change it "
		"there, and reload dfwd",
		spec->name, pattern->pattern, instance->config_path, spec->dev);
}

/* ---- All ------------------------------------------------------------------------------------- */

static bool prepares(struct realised *realised)
{
	_cleanup_revision_ struct revision *revision = NULL;
	struct policy_errors errors = {};
	int r = prepare_all(realised, &revision, &errors);

	policy_errors_free(&errors);
	return r == 0;
}

static bool may_leave_out(const struct port *port)
{
	return port->spec->pattern[0] && !(port->config.flags & DFW_PORT_READY);
}

/* Marks the vports made by patterns that the policy refuses, unless they are already in force. */
static void leave_out(struct realised *realised)
{
	for (size_t i = 0; i < realised->ports->nr; i++)
		if (may_leave_out(realised->ports->list[i]))
			realised->ports->list[i]->left_out = true;
	for (size_t i = 0; i < realised->ports->nr; i++) {
		struct port *port = realised->ports->list[i];

		if (!port->left_out)
			continue;
		port->left_out = false;
		port->left_out = !prepares(realised);
		if (port->left_out)
			log_warning("vport %s: the policy does not accept it; it denies everything",
				    port->spec->name);
	}
}

int vports_realise(struct realised *realised)
{
	_cleanup_revision_ struct revision *revision = NULL;
	struct policy_errors errors = {};
	int r = prepare_all(realised, &revision, &errors);

	if (r < 0 && realised->policy) {
		policy_errors_free(&errors);
		leave_out(realised);
		r = prepare_all(realised, &revision, &errors);
	}
	for (size_t i = 0; i < errors.nr; i++)
		log_error("%s: %s", errors.list[i].file ? errors.list[i].file : "policy",
			  errors.list[i].text);
	policy_errors_free(&errors);
	return r < 0 ? r : revision_commit(revision);
}
