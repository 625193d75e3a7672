// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "control.h"
#include "file.h"
#include "json.h"
#include "log.h"
#include "remote_list.h"
#include "state_file.h"
#include "vport.h"

static void clear_port(struct remote_port *port)
{
	for (size_t i = 0; i < port->nr_tags; i++) {
		free((char *)port->tags[i].key);
		free((char *)port->tags[i].value);
	}
	free(port->tags);
	free(port->addresses);
	free(port->prefixes);
	free(port->own);
}

/* Moves ownership of the tags' strings from the spec to the vport. */
static int take_spec(struct remote_port *port, struct vport_spec *spec)
{
	port->tags = calloc(spec->nr_tags + 1, sizeof(*port->tags));
	port->addresses = calloc(spec->nr_addresses + 1, sizeof(*port->addresses));
	port->prefixes = calloc(spec->nr_prefixes + 1, sizeof(*port->prefixes));
	port->own = calloc(spec->nr_addresses + 1, sizeof(*port->own));
	if (!port->tags || !port->addresses || !port->prefixes || !port->own)
		return -ENOMEM;
	memcpy(port->name, spec->name, sizeof(port->name));
	memcpy(port->uuid, spec->uuid, sizeof(port->uuid));
	memcpy(port->share, spec->share, sizeof(port->share));
	memcpy(port->tags, spec->tags, spec->nr_tags * sizeof(*port->tags));
	memcpy(port->addresses, spec->addresses, spec->nr_addresses * sizeof(*port->addresses));
	port->nr_tags = spec->nr_tags;
	memcpy(port->prefixes, spec->prefixes, spec->nr_prefixes * sizeof(*port->prefixes));
	port->nr_addresses = spec->nr_addresses;
	port->nr_learned = spec->nr_learned;
	port->nr_prefixes = spec->nr_prefixes;
	spec->nr_tags = 0;
	return 0;
}

static int read_remote_port(const json_t *json, struct remote_port *port)
{
	_cleanup_spec_ struct vport_spec *spec = NULL;
	const char *host = json_text(json, "host");
	int r = spec_from_json(json, &spec);

	*port = (struct remote_port){};
	if (r < 0)
		return r;
	if (!host || !host[0] || strlen(host) >= sizeof(port->host)) {
		return fail(-EINVAL, "vport %s: \"host\" is missing or too long", spec->name);
	}
	strcpy(port->host, host);
	port->ended = json_is_true(json_object_get(json, "ended"));
	r = take_spec(port, spec);
	if (r < 0)
		clear_port(port);
	return r;
}

void remote_ports_free(struct remote_ports *remote)
{
	for (size_t i = 0; i < remote->nr; i++)
		clear_port(&remote->list[i]);
	free(remote->list);
	json_decref(remote->json);
	*remote = (struct remote_ports){};
}

/* An invalid entry comes from a faulty host. Only that entry is skipped: otherwise one such host
 * would keep all others from learning each other's vports. */
int remote_ports_read(json_t *json, struct remote_ports *remote)
{
	const json_t *entry;
	size_t i, left_out = 0;

	*remote = (struct remote_ports){};
	remote->list = calloc(json_array_size(json) + 1, sizeof(*remote->list));
	if (!remote->list)
		return fail_errno(-ENOMEM, "cannot save the vports of other hosts");
	remote->json = json_incref(json);
	json_array_foreach (json, i, entry) {
		int r = read_remote_port(entry, &remote->list[remote->nr]);

		if (r == -ENOMEM) {
			remote_ports_free(remote);
			return r;
		}
		left_out += r < 0;
		remote->nr += r == 0;
	}
	if (left_out)
		log_notice("vports of other hosts: %zu of %zu are invalid and left out", left_out,
			   json_array_size(json));
	return 0;
}

static const char *remote_file_path(const char *state_dir, char *path)
{
	snprintf(path, PATH_MAX, "%s/remote-vports.json", state_dir);
	return path;
}

/* A failure affects only the next start, which would use an outdated list. */
void remote_ports_save(const struct remote_ports *remote, const char *state_dir)
{
	_cleanup_json_ json_t *json = json_pack("{s:O}", "vports", remote->json);
	_cleanup_free_ char *text = json ? json_dumps(json, JSON_INDENT(1)) : NULL;
	char path[PATH_MAX];
	int r = text ? file_replace(remote_file_path(state_dir, path), text, strlen(text))
		     : -ENOMEM;

	if (r < 0)
		log_errno(r, "cannot write %s", remote_file_path(state_dir, path));
}

int remote_ports_restore(struct remote_ports *remote, const char *state_dir)
{
	_cleanup_json_ json_t *json = NULL;
	char path[PATH_MAX];
	int r = state_file_read(remote_file_path(state_dir, path), &json);

	if (r == -ENOENT)
		return 0;
	return r < 0 ? r : remote_ports_read(json_object_get(json, "vports"), remote);
}

/* ---- For policies ---------------------------------------------------------------------------- */

struct claims {
	struct dfw_addr *list; /* sorted */
	size_t nr;
};

static int compare_remote_addresses(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(struct dfw_addr));
}

static int local_addresses(const struct policy_vport *ports, size_t nr, struct claims *claims)
{
	size_t room = 0;

	for (size_t i = 0; i < nr; i++)
		room += ports[i].nr_addresses;
	*claims = (struct claims){.list = calloc(room + 1, sizeof(struct dfw_addr))};
	if (!claims->list)
		return -ENOMEM;
	for (size_t i = 0; i < nr; i++)
		for (size_t j = 0; j < ports[i].nr_addresses; j++)
			claims->list[claims->nr++] = ports[i].addresses[j];
	qsort(claims->list, claims->nr, sizeof(*claims->list), compare_remote_addresses);
	return 0;
}

static bool is_claimed_here(const struct claims *claims, const struct dfw_addr *address)
{
	return bsearch(address, claims->list, claims->nr, sizeof(*claims->list),
		       compare_remote_addresses);
}

static size_t nr_given(const struct remote_port *port)
{
	return port->nr_addresses - port->nr_learned;
}

static bool has_claim(const struct remote_port *port, const struct claims *claims)
{
	for (size_t i = 0; i < nr_given(port); i++)
		if (is_claimed_here(claims, &port->addresses[i]))
			return true;
	return false;
}

static bool remote_has_address(const struct remote_port *port, const struct dfw_addr *address)
{
	for (size_t i = 0; i < port->nr_addresses; i++)
		if (memcmp(&port->addresses[i], address, sizeof(*address)) == 0)
			return true;
	return false;
}

static bool has_given(const struct remote_port *port, const struct dfw_addr *address)
{
	for (size_t i = 0; i < nr_given(port); i++)
		if (memcmp(&port->addresses[i], address, sizeof(*address)) == 0)
			return true;
	for (size_t i = 0; i < port->nr_prefixes; i++)
		if (port->prefixes[i].bits == DFW_ADDR_BITS &&
		    memcmp(&port->prefixes[i].address, address, sizeof(*address)) == 0)
			return true;
	return false;
}

/* Members of a share group may have the same address. So may two VMs, briefly, while a learned
 * address moves between them. The policy assigns it to the first vport, local ones first. The other
 * vport keeps its other addresses. Without them, keepalived's VMs could not hear each other, and
 * neither would give up the address. */
static void leave_claimed(struct remote_ports *remote, size_t index, const struct claims *claims)
{
	struct remote_port *port = &remote->list[index];

	port->nr_own = 0;
	for (size_t i = 0; i < port->nr_addresses; i++) {
		bool taken = is_claimed_here(claims, &port->addresses[i]);

		for (size_t k = 0; k < index && port->share[0] && !taken; k++)
			taken = strcmp(remote->list[k].share, port->share) == 0 &&
				remote_has_address(&remote->list[k], &port->addresses[i]);
		if (!taken)
			port->own[port->nr_own++] = port->addresses[i];
	}
}

/* `ports` are sorted by name. */
static bool remote_has_name(const struct policy_vport *ports, size_t nr, const char *name)
{
	size_t low = 0, high = nr;

	while (low < high) {
		size_t middle = (low + high) / 2;
		int order = strcmp(ports[middle].name, name);

		if (order == 0)
			return true;
		if (order < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return false;
}

int remote_ports_append(struct remote_ports *remote, struct policy_vport *ports, size_t *nr)
{
	const size_t nr_local = *nr;
	struct claims claims;
	int r = local_addresses(ports, nr_local, &claims);

	for (size_t i = 0; i < remote->nr && r == 0; i++) {
		const struct remote_port *port = &remote->list[i];

		if (remote_has_name(ports, nr_local, port->name) ||
		    (!port->share[0] && has_claim(port, &claims)))
			continue;
		leave_claimed(remote, i, &claims);
		ports[(*nr)++] = (struct policy_vport){
			.name = port->name,
			.tags = port->tags,
			.nr_tags = port->nr_tags,
			.addresses = port->own,
			.nr_addresses = port->nr_own,
			.prefixes = port->prefixes,
			.nr_prefixes = port->nr_prefixes,
		};
	}
	free(claims.list);
	return r;
}

const struct remote_port *remote_ports_owner(const struct remote_ports *remote,
					     const struct dfw_addr *address, const uint8_t uuid[16])
{
	for (size_t i = 0; i < remote->nr; i++) {
		const struct remote_port *port = &remote->list[i];

		if (!port->ended && has_given(port, address) &&
		    memcmp(port->uuid, uuid, sizeof(port->uuid)) != 0)
			return port;
	}
	return NULL;
}

int remote_ports_conflict(const struct remote_ports *remote, const struct vport_spec *spec)
{
	for (size_t i = 0; i < remote->nr; i++) {
		const struct remote_port *port = &remote->list[i];

		if (port->ended || strcmp(port->name, spec->name) != 0 ||
		    memcmp(port->uuid, spec->uuid, sizeof(port->uuid)) == 0)
			continue;
		return fail(-EEXIST, "there is a vport %s already, on host %s", port->name,
			    port->host);
	}
	return 0;
}

int remote_ports_adopt(const struct remote_ports *remote, struct vport_spec *spec)
{
	for (size_t i = 0; i < remote->nr; i++) {
		if (strcmp(remote->list[i].name, spec->name) != 0)
			continue;
		memcpy(spec->uuid, remote->list[i].uuid, sizeof(spec->uuid));
		return 0;
	}
	return fail(-EINVAL, "no other host of the cluster has a vport %s", spec->name);
}
