/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_NAMES_H
#define DFW_SERVER_NAMES_H

/* Reads the server name (TLS SNI or HTTP Host) of a flow. The datapath stores it in the vport's map
 * `notes`; see <dfw/server_name.h>. */

#include <dfw/note.h>
#include <dfw/vport.h>

/* A reader, which keeps the map of the most recent vport open. Initialise it with zeros. */
struct server_names {
	char vport[DFW_VPORT_NAME_LEN]; /* "": nothing is open */
	int notes;
	char text[sizeof(struct dfw_server_name)];
};

/* Returns the server name of the flow `key`, or NULL if it has none or the name was evicted.
 * `hello` is dfw_flow_hello() of the flow. Characters that no host name has become '?'. The text is
 * valid until the next call. */
const char *server_names_get(struct server_names *names, const char *instance, const char *vport,
			     const struct dfw_flow_key *key, uint16_t hello);

/* Closes the map. `names` may be used again. */
void server_names_close(struct server_names *names);

#endif
