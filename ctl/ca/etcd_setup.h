/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_ETCD_SETUP_H
#define DFWCTL_ETCD_SETUP_H

#include <jansson.h>

#include "ctl/cli/command.h"

/*
 * Sets up Debian's etcd on three hosts of the cluster. openssl makes the certificates, with an
 * X.509 CA that lies beside the cluster's. Each host gets a file:
 *
 *	{"etcd": {"cluster", "host", "members": {NAME: IP}, "ca", "cert", "key",
 *		  "member_cert", "member_key"}}
 *
 * The last two are for members only. Both functions install this host's part, and set *store to
 * "store" of cluster.json. They complain.
 */

/* cluster store --setup: writes the other hosts' files into the folder of --out. */
enum exit_status etcd_setup(const struct invocation *call, json_t **store);
/* cluster store --join */
enum exit_status etcd_join(const struct invocation *call, json_t **store);

#endif
