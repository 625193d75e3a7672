// SPDX-License-Identifier: GPL-2.0
#include <stdlib.h>
#include <string.h>

#include "compile.h"

/* Copies of the vports that a policy was compiled for. Later changes are found by comparing with
 * them. */

static size_t text_bytes(const char *text)
{
	return text ? strlen(text) + 1 : 0;
}

static const char *copy_text(char **at, const char *text)
{
	char *copy = *at;

	if (!text)
		return NULL;
	memcpy(copy, text, text_bytes(text));
	*at += text_bytes(text);
	return copy;
}

struct vport_copy *copy_vport(const struct policy_vport *vport)
{
	size_t bytes = sizeof(struct vport_copy) + vport->nr_tags * sizeof(*vport->tags) +
		       vport->nr_addresses * sizeof(*vport->addresses) +
		       vport->nr_prefixes * sizeof(*vport->prefixes) + text_bytes(vport->name) +
		       text_bytes(vport->profile);
	struct policy_prefix *prefixes;
	struct dfw_addr *addresses;
	struct policy_tag *tags;
	struct vport_copy *copy;
	char *at;

	for (size_t i = 0; i < vport->nr_tags; i++)
		bytes += text_bytes(vport->tags[i].key) + text_bytes(vport->tags[i].value);
	copy = calloc(1, bytes);
	if (!copy)
		return NULL;
	tags = (struct policy_tag *)(copy + 1);
	addresses = (struct dfw_addr *)(tags + vport->nr_tags);
	prefixes = (struct policy_prefix *)(addresses + vport->nr_addresses);
	at = (char *)(prefixes + vport->nr_prefixes);
	for (size_t i = 0; i < vport->nr_tags; i++)
		tags[i] = (struct policy_tag){copy_text(&at, vport->tags[i].key),
					      copy_text(&at, vport->tags[i].value)};
	if (vport->nr_addresses)
		memcpy(addresses, vport->addresses, vport->nr_addresses * sizeof(*addresses));
	if (vport->nr_prefixes)
		memcpy(prefixes, vport->prefixes, vport->nr_prefixes * sizeof(*prefixes));
	copy->vport = (struct policy_vport){
		.name = copy_text(&at, vport->name),
		.tags = tags,
		.nr_tags = vport->nr_tags,
		.addresses = addresses,
		.nr_addresses = vport->nr_addresses,
		.prefixes = prefixes,
		.nr_prefixes = vport->nr_prefixes,
		.profile = copy_text(&at, vport->profile),
		.here = vport->here,
		.doubted = vport->doubted,
		.ceded = vport->ceded,
	};
	return copy;
}

static int compare_copies(const void *a, const void *b)
{
	const struct vport_copy *left = *(struct vport_copy *const *)a;
	const struct vport_copy *right = *(struct vport_copy *const *)b;

	return strcmp(left->vport.name, right->vport.name);
}

void own_addresses(struct address_space *space, const struct policy_vport *vport, bool owned)
{
	for (size_t i = 0; i < vport->nr_addresses; i++)
		if (vport_keeps(vport, i))
			address_space_own(space, &vport->addresses[i], owned);
}

void copy_vports(struct compiler *compiler)
{
	size_t here = 0;

	compiler->copies = must_have(calloc(compiler->nr_vports + 1, sizeof(*compiler->copies)));
	for (size_t i = 0; i < compiler->nr_vports; i++) {
		struct vport_copy *copy = must_have(copy_vport(&compiler->vports[i]));

		compiler->copies[compiler->nr_copies++] = copy;
		if (copy->vport.here)
			memcpy(copy->ruleset, compiler->out->vports[here++].ruleset,
			       sizeof(copy->ruleset));
		own_addresses(&compiler->addresses, &copy->vport, true);
		for (size_t j = 0; j < copy->vport.nr_prefixes; j++)
			*list_push(&compiler->arena, &compiler->vport_prefixes) =
				copy->vport.prefixes[j];
	}
	qsort(compiler->copies, compiler->nr_copies, sizeof(*compiler->copies), compare_copies);
}
