// SPDX-License-Identifier: GPL-2.0
/* Reads from the kernel the TLS or HTTP server name of a flow. */
#include <ctype.h>

#include <bpf/bpf.h>

#include "libdfw/pins/server_names.h"
#include "common/base/util.h"
#include "libdfw/pins/view_pins.h"

void server_names_close(struct server_names *names)
{
	if (!names->vport[0])
		return;
	cleanup_close(&names->notes);
	names->vport[0] = '\0';
}

/* Opens the map of another vport. Returns 0 or a negative errno. */
static int open_notes(struct server_names *names, const char *instance, const char *vport)
{
	server_names_close(names);
	names->notes = vport_map_open(instance, vport, "notes", sizeof(struct dfw_note));
	if (names->notes < 0)
		return names->notes;
	snprintf(names->vport, sizeof(names->vport), "%s", vport);
	return 0;
}

const char *server_names_get(struct server_names *names, const char *instance, const char *vport,
			     const struct dfw_flow_key *key, uint16_t hello)
{
	struct dfw_server_name name = {};
	uint32_t stamp = 0;

	if (!dfw_hello_tag(hello) || !vport[0] ||
	    (strcmp(names->vport, vport) != 0 && open_notes(names, instance, vport) < 0))
		return NULL;
	for (size_t part = 0; part * DFW_NOTE_BYTES <= name.bytes; part++) {
		struct dfw_flow_key part_key = *key;
		struct dfw_note note;

		dfw_note_key(&part_key, dfw_hello_tag(hello), (uint32_t)part);
		if (bpf_map_lookup_elem(names->notes, &part_key, &note) < 0 ||
		    (part && note.stamp != stamp))
			return NULL;
		stamp = note.stamp;
		memcpy((uint8_t *)&name + part * DFW_NOTE_BYTES, &note.part, DFW_NOTE_BYTES);
	}
	/* Sanitise the name, since it may have been replicated from another host. */
	memset(names->text, 0, sizeof(names->text));
	for (size_t i = 1; i < name.bytes; i++)
		names->text[i - 1] = isalnum(name.text[i]) || memchr(".-_", name.text[i], 3)
					     ? (char)name.text[i]
					     : '?';
	return names->text;
}
