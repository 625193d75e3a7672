/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_NAMES_H
#define DFW_SERVER_NAMES_H

/* The server names of flows, from the notes in their vports' pins: see <dfw/server_name.h>. */

#include <dfw/maps.h>
#include <dfw/server_name.h>

#include "flow_table.h"

/* Keeps the maps of the last vport open. It begins zeroed. */
struct server_names {
	char vport[DFW_VPORT_NAME_LEN]; /* "": nothing is open */
	int table, more;
	struct flow_table_size size;
	struct dfw_secrets secrets;
	char text[sizeof(struct dfw_server_name)];
};

/* Returns the name of the flow `key` whose enum dfw_hello is `hello`, or NULL if it has none or its
 * note is gone. The text has only the letters of host names, and lasts until the next call. */
const char *server_names_get(struct server_names *names, const char *instance, const char *vport,
			     const struct dfw_flow_key *key, uint16_t hello);

/* Closes the maps. `names` may be used again. */
void server_names_close(struct server_names *names);

#endif
