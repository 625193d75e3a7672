/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_CLUSTER_FOLDER_H
#define DFWCTL_CLUSTER_FOLDER_H

#include "libdfw/model/cluster_settings.h"
#include "ctl/cli/command.h"
#include "sync/secure/identity.h"

/* Manages an instance's folder cluster/, whose key, certificate and settings make this host a
 * cluster member. dfwsyncd checks it for changes once a second. */

/* Writes "/var/lib/dfw/INSTANCE/cluster" to `path`, which has PATH_MAX bytes. */
const char *cluster_folder(const char *instance, char *path);
/* Creates the folder if it is missing. Prints any error. */
enum exit_status cluster_folder_make(const char *directory);

/* Loads this host's identity. Prints an error and returns EXIT_FAILED if the host is not a member
 * or the files are damaged. */
enum exit_status cluster_folder_identity(const struct invocation *call, struct identity **identity);
bool cluster_folder_is_member(const char *directory);

/* Merges the trust bundle into the stored one. It replaces one that is missing, damaged or of
 * another cluster. Returns 0 or a negative errno. */
int cluster_folder_trust(const char *directory, const struct trust_bundle *trust_bundle);
/* Writes trust bundle and certificate, in an order that keeps the membership through a power
 * failure. The key must exist already, as the key in use or as host.key.new. The stored trust
 * bundle loses no revocation. */
enum exit_status cluster_folder_certify(const char *directory,
					const struct certificate *certificate,
					const struct trust_bundle *trust_bundle);

/* Notifies dfwsyncd that the folder has changed, and waits until it has read the change. */
void cluster_folder_changed(const struct invocation *call);

#define START_SYNCD "install the package dfw-sync, and run `systemctl start dfwsyncd`"
/* Whether dfwd and dfwsyncd run. Prints a note if not. */
bool cluster_daemons_run(const struct invocation *call);
/* These wait until dfwsyncd listens for other hosts, or until one of them has answered. They print
 * the reason if that does not happen. */
enum exit_status cluster_await_listening(const struct invocation *call);
enum exit_status cluster_await_contact(const struct invocation *call);

/* Explains a negative errno on stderr. */
enum exit_status cluster_folder_failed(const char *directory, int r);
/* Reads cluster.json. Prints any error. */
enum exit_status cluster_folder_config(const struct invocation *call, struct arena *arena,
				       struct cluster_settings *settings);

#endif
