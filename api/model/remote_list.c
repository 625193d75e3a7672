// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "file.h"
#include "json.h"
#include "log.h"
#include "remote_list.h"
#include "state_file.h"
#include "vport.h"

/* Frees the vport's contents. */
static void clear_vport(struct remote_vport *vport)
{
	for (size_t i = 0; i < vport->nr_tags; i++) {
		free((char *)vport->tags[i].key);
		free((char *)vport->tags[i].value);
	}
	free(vport->tags);
	free(vport->addresses);
	free(vport->prefixes);
	free(vport->own);
	free(vport->profile);
}

/* Moves ownership of the tags' strings from the spec to the vport. */
static int take_spec(struct remote_vport *vport, struct vport_spec *spec)
{
	vport->tags = calloc(spec->nr_tags + 1, sizeof(*vport->tags));
	vport->addresses = calloc(spec->nr_addresses + 1, sizeof(*vport->addresses));
	vport->prefixes = calloc(spec->nr_prefixes + 1, sizeof(*vport->prefixes));
	vport->own = calloc(spec->nr_addresses + 1, sizeof(*vport->own));
	vport->profile = strdup(spec->profile);
	if (!vport->tags || !vport->addresses || !vport->prefixes || !vport->own || !vport->profile)
		return -ENOMEM;
	memcpy(vport->name, spec->name, sizeof(vport->name));
	memcpy(vport->uuid, spec->uuid, sizeof(vport->uuid));
	memcpy(vport->share, spec->share, sizeof(vport->share));
	memcpy(vport->tags, spec->tags, spec->nr_tags * sizeof(*vport->tags));
	memcpy(vport->addresses, spec->addresses, spec->nr_addresses * sizeof(*vport->addresses));
	vport->nr_tags = spec->nr_tags;
	memcpy(vport->prefixes, spec->prefixes, spec->nr_prefixes * sizeof(*vport->prefixes));
	vport->nr_addresses = spec->nr_addresses;
	vport->nr_learned = spec->nr_learned;
	vport->nr_prefixes = spec->nr_prefixes;
	spec->nr_tags = 0;
	return 0;
}

/* Reads an entry of the list. Returns 0, -ENOMEM, or -EINVAL by fail(). */
static int read_remote_vport(const json_t *json, struct remote_vport *vport)
{
	_cleanup_spec_ struct vport_spec *spec = NULL;
	const char *host = json_text(json, "host");
	int r = spec_from_json(json, &spec);

	*vport = (struct remote_vport){};
	if (r < 0)
		return r;
	if (!host || !host[0] || strlen(host) >= sizeof(vport->host)) {
		return fail(-EINVAL, "vport %s: \"host\" is missing or too long", spec->name);
	}
	strcpy(vport->host, host);
	vport->ended = json_is_true(json_object_get(json, "ended"));
	r = take_spec(vport, spec);
	if (r < 0)
		clear_vport(vport);
	return r;
}

void remote_vports_free(struct remote_vports *remote)
{
	for (size_t i = 0; i < remote->nr; i++)
		clear_vport(&remote->list[i]);
	free(remote->list);
	json_decref(remote->json);
	*remote = (struct remote_vports){};
}

/* An invalid entry comes from a faulty host. Only that entry is skipped: otherwise one such host
 * would keep all others from learning each other's vports. */
int remote_vports_read(json_t *json, struct remote_vports *remote)
{
	const json_t *entry;
	size_t i, left_out = 0;

	*remote = (struct remote_vports){};
	remote->list = calloc(json_array_size(json) + 1, sizeof(*remote->list));
	if (!remote->list)
		return fail_errno(-ENOMEM, "cannot save the vports of other hosts");
	remote->json = json_incref(json);
	json_array_foreach (json, i, entry) {
		int r = read_remote_vport(entry, &remote->list[remote->nr]);

		if (r == -ENOMEM) {
			remote_vports_free(remote);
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

/* Writes the path of the list's file into PATH_MAX bytes, and returns it. */
static const char *remote_file_path(const char *state_dir, char *path)
{
	snprintf(path, PATH_MAX, "%s/remote-vports.json", state_dir);
	return path;
}

/* A failure affects only the next start, which would use an outdated list. */
void remote_vports_save(const struct remote_vports *remote, const char *state_dir)
{
	_cleanup_json_ json_t *json = json_pack("{s:O}", "vports", remote->json);
	_cleanup_free_ char *text = json ? json_dumps(json, JSON_INDENT(1)) : NULL;
	char path[PATH_MAX];
	int r = text ? file_replace(remote_file_path(state_dir, path), text, strlen(text))
		     : -ENOMEM;

	if (r < 0)
		log_errno(r, "cannot write %s", remote_file_path(state_dir, path));
}

int remote_vports_restore(struct remote_vports *remote, const char *state_dir)
{
	_cleanup_json_ json_t *json = NULL;
	char path[PATH_MAX];
	int r = state_file_read(remote_file_path(state_dir, path), &json);

	if (r == -ENOENT)
		return 0;
	return r < 0 ? r : remote_vports_read(json_object_get(json, "vports"), remote);
}

/* ---- For policies ---------------------------------------------------------------------------- */

struct claims {
	struct dfw_addr *list; /* sorted */
	size_t nr;
};

/* For qsort() and bsearch(). */
static int compare_remote_addresses(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(struct dfw_addr));
}

/* Collects the addresses of this host's vports. Returns 0 or -ENOMEM. */
static int local_addresses(const struct policy_vport *vports, size_t nr, struct claims *claims)
{
	size_t capacity = 0;

	for (size_t i = 0; i < nr; i++)
		capacity += vports[i].nr_addresses;
	*claims = (struct claims){.list = calloc(capacity + 1, sizeof(struct dfw_addr))};
	if (!claims->list)
		return -ENOMEM;
	for (size_t i = 0; i < nr; i++)
		for (size_t j = 0; j < vports[i].nr_addresses; j++)
			claims->list[claims->nr++] = vports[i].addresses[j];
	qsort(claims->list, claims->nr, sizeof(*claims->list), compare_remote_addresses);
	return 0;
}

/* Whether a vport of this host has the address. */
static bool is_claimed_here(const struct claims *claims, const struct dfw_addr *address)
{
	return bsearch(address, claims->list, claims->nr, sizeof(*claims->list),
		       compare_remote_addresses);
}

/* Returns the number of addresses that the vport has not learned. They come first. */
static size_t nr_given(const struct remote_vport *vport)
{
	return vport->nr_addresses - vport->nr_learned;
}

/* Whether a vport of this host has an address that the remote vport was given. */
static bool has_claim(const struct remote_vport *vport, const struct claims *claims)
{
	for (size_t i = 0; i < nr_given(vport); i++)
		if (is_claimed_here(claims, &vport->addresses[i]))
			return true;
	return false;
}

/* Whether the vport has the address, given or learned. */
static bool remote_has_address(const struct remote_vport *vport, const struct dfw_addr *address)
{
	for (size_t i = 0; i < vport->nr_addresses; i++)
		if (memcmp(&vport->addresses[i], address, sizeof(*address)) == 0)
			return true;
	return false;
}

/* Whether the vport was given the address, alone or shared. */
static bool has_given(const struct remote_vport *vport, const struct dfw_addr *address)
{
	for (size_t i = 0; i < nr_given(vport); i++)
		if (memcmp(&vport->addresses[i], address, sizeof(*address)) == 0)
			return true;
	for (size_t i = 0; i < vport->nr_prefixes; i++)
		if (vport->prefixes[i].bits == DFW_ADDR_BITS &&
		    memcmp(&vport->prefixes[i].address, address, sizeof(*address)) == 0)
			return true;
	return false;
}

/* Members of a share group may have the same address. So may two VMs, briefly, while a learned
 * address moves between them. The policy assigns it to the first vport, local ones first. The other
 * vport keeps its other addresses. Without them, keepalived's VMs could not hear each other, and
 * neither would give up the address. */
static void leave_claimed(struct remote_vports *remote, size_t index, const struct claims *claims)
{
	struct remote_vport *vport = &remote->list[index];

	vport->nr_own = 0;
	for (size_t i = 0; i < vport->nr_addresses; i++) {
		bool taken = is_claimed_here(claims, &vport->addresses[i]);

		for (size_t k = 0; k < index && vport->share[0] && !taken; k++)
			taken = strcmp(remote->list[k].share, vport->share) == 0 &&
				remote_has_address(&remote->list[k], &vport->addresses[i]);
		if (!taken)
			vport->own[vport->nr_own++] = vport->addresses[i];
	}
}

/* `vports` are sorted by name. */
static bool remote_has_name(const struct policy_vport *vports, size_t nr, const char *name)
{
	size_t low = 0, high = nr;

	while (low < high) {
		size_t middle = (low + high) / 2;
		int order = strcmp(vports[middle].name, name);

		if (order == 0)
			return true;
		if (order < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return false;
}

int remote_vports_append(struct remote_vports *remote, struct policy_vport *vports, size_t *nr)
{
	const size_t nr_local = *nr;
	struct claims claims;
	int r = local_addresses(vports, nr_local, &claims);

	for (size_t i = 0; i < remote->nr && r == 0; i++) {
		const struct remote_vport *vport = &remote->list[i];

		if (remote_has_name(vports, nr_local, vport->name) ||
		    (!vport->share[0] && has_claim(vport, &claims)))
			continue;
		leave_claimed(remote, i, &claims);
		vports[(*nr)++] = (struct policy_vport){
			.name = vport->name,
			.tags = vport->tags,
			.nr_tags = vport->nr_tags,
			.addresses = vport->own,
			.nr_addresses = vport->nr_own,
			.prefixes = vport->prefixes,
			.nr_prefixes = vport->nr_prefixes,
			.profile = vport->profile,
		};
	}
	free(claims.list);
	return r;
}

const struct remote_vport *remote_vports_owner(const struct remote_vports *remote,
					       const struct dfw_addr *address,
					       const uint8_t uuid[16])
{
	for (size_t i = 0; i < remote->nr; i++) {
		const struct remote_vport *vport = &remote->list[i];

		if (!vport->ended && has_given(vport, address) &&
		    memcmp(vport->uuid, uuid, sizeof(vport->uuid)) != 0)
			return vport;
	}
	return NULL;
}

int remote_vports_conflict(const struct remote_vports *remote, const struct vport_spec *spec)
{
	for (size_t i = 0; i < remote->nr; i++) {
		const struct remote_vport *vport = &remote->list[i];

		if (vport->ended || strcmp(vport->name, spec->name) != 0 ||
		    memcmp(vport->uuid, spec->uuid, sizeof(vport->uuid)) == 0)
			continue;
		return fail(-EEXIST, "there is a vport %s already, on host %s", vport->name,
			    vport->host);
	}
	return 0;
}

json_t *remote_vports_entry(const struct remote_vports *remote, const char *key, const char *value)
{
	json_t *entry;
	size_t i;

	json_array_foreach (remote->json, i, entry)
		if (strcmp(json_text_or(entry, key, ""), value) == 0)
			return entry;
	return NULL;
}
