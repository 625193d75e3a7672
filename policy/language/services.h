/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_SERVICES_H
#define POLICY_SERVICES_H

/* What the table of services knows besides their fixed ports. */

#include <stdint.h>

/* A service whose clients learn on a control port which other port to use. */
struct dynamic_service {
	const char *title;
	const char *service; /* allows those ports, in the policy language */
	uint16_t control[3];
	uint8_t protocol;   /* of the dynamic ports */
	uint16_t low, high; /* their range; 0: the service has a helper instead */
	bool clustered;	    /* the control port may be on another server */
	bool calls_back;    /* the dynamic ports are the client's */
};
/* The last entry has no title. */
extern const struct dynamic_service dynamic_services[];

/* A protocol in which either end may begin: its ends are equals, or its server calls back. A flow
 * log may have only the direction that happened to come first. */
struct two_way_service {
	const char *title;
	const char *protocol;
	uint16_t low, high; /* the ports that show its use; 0 for a protocol without ports */
	uint16_t beside;    /* if not 0, the same client must use this port, too */
	/* What both directions need. If there is none, that is the service that was seen. */
	struct needed_service {
		const char *text; /* in the policy language */
		const char *protocol;
		uint16_t port; /* one of its ports */
	} needs[4];
};
/* The last entry has no title, and the last of its `needs` no text. */
extern const struct two_way_service two_way_services[];
/* Whether traffic to this port of "tcp", "udp" or another protocol shows the service's use. */
bool two_way_service_has(const struct two_way_service *service, const char *protocol,
			 uint16_t port);
/* Whether it shows the use of any of them. */
bool service_is_two_way(const char *protocol, uint16_t port);

/* Returns the built-in service that is in use if this port of "tcp" or "udp" is, or NULL. Its other
 * ports may be needed only rarely, as when a member joins its cluster. */
const char *service_of_chief_port(const char *protocol, uint16_t port);
/* Whether datagrams to this UDP port normally get no reply on the same ports. */
bool service_is_one_way(uint16_t port);
/* Whether a built-in service's port has so many other uses that the name would often be wrong. */
bool service_is_ambiguous(const char *name);

#endif
