// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster_reply.h"
#include "api/control/control.h"
#include "file.h"
#include "json.h"
#include "learn.h"
#include "log.h"
#include "remote_vports.h"
#include "uuid.h"
#include "vport_editor.h"

/* ---- From dfwsyncd --------------------------------------------------------------------------- */

static bool has_text(const json_t *list, const char *text)
{
	const json_t *entry;
	size_t i;

	json_array_foreach (list, i, entry)
		if (json_is_string(entry) && strcmp(json_string_value(entry), text) == 0)
			return true;
	return false;
}

static void take_claims(json_t *claims, const json_t *vport)
{
	static const char *const keys[] = {"uuid", "name"};
	const json_t *address;
	size_t i;

	for (i = 0; i < ARRAY_SIZE(keys); i++)
		if (json_text(vport, keys[i]))
			json_object_set_new(claims, json_text(vport, keys[i]), json_true());
	json_array_foreach (json_object_get(vport, "ips"), i, address)
		if (json_is_string(address) && !strchr(json_string_value(address), '/'))
			json_object_set_new(claims, json_string_value(address), json_true());
}

static bool is_claimed(const json_t *claims, const json_t *vport)
{
	const json_t *address;
	size_t i;

	if (json_object_get(claims, json_text(vport, "uuid")) ||
	    json_object_get(claims, json_text(vport, "name")))
		return true;
	json_array_foreach (json_object_get(vport, "ips"), i, address)
		if (json_object_get(claims, json_string_value(address)))
			return true;
	return false;
}

/* Keeps the vports of hosts that dfwsyncd has not heard from since its start, unless another vport
 * has taken their name or address. */
static int keep_others(const struct realised *realised, const json_t *response, json_t *list)
{
	const json_t *hosts = json_object_get(response, "hosts");
	_cleanup_json_ json_t *claims = json_object();
	json_t *entry;
	size_t i;

	json_array_foreach (list, i, entry)
		take_claims(claims, entry);
	json_array_foreach (realised->remote.json, i, entry)
		if (!has_text(hosts, json_text(entry, "host")) && !is_claimed(claims, entry) &&
		    json_array_append(list, entry) < 0)
			return -ENOMEM;
	return 0;
}

/* Keeps the new list if `r` says that the kernel took it; else restores `previous`. Returns
 * r. */
static int keep_or_restore(struct realised *realised, struct remote_vports *previous, int r)
{
	if (r < 0) {
		remote_vports_free(&realised->remote);
		realised->remote = *previous;
		return r;
	}
	remote_vports_free(previous);
	realised->vports->news.save_remote = true;
	return 0;
}

int remote_vports_set(struct vport_editor *editor, const struct link_packet *packet,
		      struct cluster_reply *reply)
{
	_cleanup_json_ json_t *response = NULL, *list = NULL;
	struct remote_vports previous = editor->realised->remote, next;
	int r = link_packet_text(packet, &response);

	(void)reply;
	list = json_array();
	if (r == 0 && json_array_extend(list, json_object_get(response, "vports")) < 0)
		r = -EBADMSG;
	if (r == 0 && !json_is_true(json_object_get(response, "whole")))
		r = keep_others(editor->realised, response, list);
	if (r < 0)
		return fail_errno(r, "cannot read the vports of other hosts");
	if (json_equal(list, editor->realised->remote.json)) {
		learn_compare(editor->realised);
		return 0;
	}
	r = remote_vports_read(list, &next);
	if (r < 0)
		return r;
	editor->realised->remote = next;
	r = keep_or_restore(editor->realised, &previous, vports_realise(editor->realised));
	learn_compare(editor->realised);
	return r;
}

/* ---- A vport moves to another host ----------------------------------------------------------- */

static bool is_known(const struct realised *realised, const struct vport_spec *spec)
{
	for (size_t i = 0; i < realised->remote.nr; i++)
		if (memcmp(realised->remote.list[i].uuid, spec->uuid, sizeof(spec->uuid)) == 0)
			return true;
	return false;
}

/* Builds the list with `spec` as a vport of `host`. */
static int read_with(const struct realised *realised, const struct vport_spec *spec,
		     const char *host, struct remote_vports *next)
{
	_cleanup_json_ json_t *list =
		realised->remote.json ? json_copy(realised->remote.json) : json_array();
	json_t *vport = spec_to_json(spec);

	if (!list || !vport || json_object_set_new(vport, "host", json_string(host)) < 0 ||
	    json_array_append(list, vport) < 0) {
		json_decref(vport);
		return fail_errno(-ENOMEM, "cannot save a vport that moves to another host");
	}
	json_decref(vport);
	return remote_vports_read(list, next);
}

int remote_vports_give(struct vport_editor *editor, struct vport *vport, const char *host,
		       struct policy_errors *errors)
{
	struct remote_vports previous = editor->realised->remote, next;
	int r;

	if (is_known(editor->realised, vport->spec))
		return vport_del(editor, vport, errors);
	r = read_with(editor->realised, vport->spec, host, &next);
	if (r < 0)
		return r;
	editor->realised->remote = next;
	return keep_or_restore(editor->realised, &previous, vport_del(editor, vport, errors));
}

/* Builds the list without this vport. */
static int read_without(const struct realised *realised, const struct vport_spec *spec,
			struct remote_vports *next)
{
	_cleanup_json_ json_t *list = json_array();
	json_t *entry;
	size_t i;

	json_array_foreach (realised->remote.json, i, entry) {
		uint8_t uuid[16];

		if (uuid_parse(json_text(entry, "uuid"), uuid) == 0 &&
		    memcmp(uuid, spec->uuid, sizeof(uuid)) == 0)
			continue;
		if (json_array_append(list, entry) < 0)
			return fail_errno(-ENOMEM, "cannot save the vports of other hosts");
	}
	return remote_vports_read(list, next);
}

int remote_vports_end(struct vport_editor *editor, struct vport *vport,
		      struct policy_errors *errors)
{
	struct remote_vports previous = editor->realised->remote, next;
	int r;

	/* A held vport still belongs to another host. */
	if (!is_known(editor->realised, vport->spec) || vport->config.flags & DFW_VPORT_HELD)
		return vport_del(editor, vport, errors);
	r = read_without(editor->realised, vport->spec, &next);
	if (r < 0)
		return r;
	editor->realised->remote = next;
	return keep_or_restore(editor->realised, &previous, vport_del(editor, vport, errors));
}
