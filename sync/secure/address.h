/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_SECURE_ADDRESS_H
#define SYNC_SECURE_ADDRESS_H

#include "sync/wire.h"

#define ADDRESS_PORT_DEFAULT 7472

/* A host's listening address: "10.0.0.1:7472", "[2001:db8::1]:7472". It is numeric, so it needs no
 * resolver. It has one canonical form, since hosts compare addresses as text. The host also listens
 * on the next port, for bulk transfers. */

/* Splits "HOST:PORT". An IPv6 `host` keeps its brackets. Text buffers need WIRE_TEXT_LEN bytes.
 * Returns 0 or -EINVAL. */
int address_split(const char *text, char *host, unsigned int *port);
int address_canonical(const char *text, char *canonical);
/* Returns 0 if this machine has the address, else -EADDRNOTAVAIL or another negative errno. */
int address_is_here(const char *text);

#endif
