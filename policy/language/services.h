/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_SERVICES_H
#define POLICY_SERVICES_H

/* What the table of services knows besides their fixed ports. */

#include <stdbool.h>
#include <stdint.h>

/* A service whose clients learn on a control port which other port to use. */
struct dynamic_service {
	const char *title;
	const char *service; /* allows those ports, in the policy language */
	uint16_t control[3];
	uint8_t protocol;   /* of the dynamic ports */
	uint16_t low, high; /* their range; 0: the service has a helper instead */
	bool clustered;	    /* the control port may be on another server */
};
/* The last entry has no title. */
extern const struct dynamic_service dynamic_services[];

/* Returns the built-in service that is in use if this port of "tcp" or "udp" is, or NULL. Its other
 * ports may be needed only rarely, as when a member joins its cluster. */
const char *service_of_chief_port(const char *protocol, uint16_t port);
/* Whether datagrams to this UDP port normally get no reply on the same ports. */
bool service_is_one_way(uint16_t port);
/* Whether a built-in service's port has so many other uses that the name would often be wrong. */
bool service_is_ambiguous(const char *name);

#endif
