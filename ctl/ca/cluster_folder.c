// SPDX-License-Identifier: GPL-2.0
/* Reads and writes the folder with this host's cluster key, certificate and settings. */
#include <errno.h>
#include <limits.h>
#include <string.h>

#include "ctl/ca/cluster_folder.h"
#include "common/base/file.h"
#include "libdfw/control/control.h"
#include "libdfw/control/request.h"
#include "ops/cluster/cluster_contact.h"
#include "ops/rpc/instance.h"
#include "common/base/clock.h"
#include "common/base/json.h"
#include "common/encoding/record_file.h"
#include "common/base/log.h"

#define PROOF_NS      (15 * SECOND_NS)
#define PROOF_POLL_MS 50

const char *cluster_folder(const char *instance, char *path)
{
	return state_path(instance, "cluster", path);
}

enum exit_status cluster_folder_failed(const char *directory, int r)
{
	if (r == -EACCES || r == -EPERM)
		print_error("not allowed to use %s: run this as root", directory);
	else if (r == -EBADMSG)
		print_error("key, certificate or trust bundle in %s is damaged", directory);
	else if (r == -EKEYREJECTED)
		print_error("key, certificate and trust bundle in %s do not belong together",
			    directory);
	else if (r == -EKEYREVOKED)
		print_error(
			"this host is revoked: `cluster leave`, then join with a new invitation");
	else
		print_error("%s: %s", directory, strerror(-r));
	return EXIT_FAILED;
}

/* Creates the folder if it is missing. An existing folder keeps its mode and owner, which give
 * dfwsyncd access to it. */
enum exit_status cluster_folder_make(const char *directory)
{
	int r;

	if (access(directory, F_OK) == 0)
		return EXIT_DONE;
	r = directory_make(directory, 0700);
	if (r < 0)
		return cluster_folder_failed(directory, r);
	return EXIT_DONE;
}

bool cluster_folder_is_member(const char *directory)
{
	return directory_has(directory, "cluster.json");
}

enum exit_status cluster_folder_identity(const struct invocation *call, struct identity **identity)
{
	char directory[PATH_MAX];
	int r = identity_load(cluster_folder(call->instance, directory), identity);

	if (r == -ENOENT)
		return command_error(
			"this host is in no cluster: `cluster init` or `cluster join` makes it a "
			"member");
	if (r < 0)
		return cluster_folder_failed(directory, r);
	return EXIT_DONE;
}

int cluster_folder_trust(const char *directory, const struct trust_bundle *trust_bundle)
{
	_cleanup_free_ struct trust_bundle *here = must_have(malloc(sizeof(*here)));
	int r = identity_load_trust_bundle(directory, here);

	if (r == 0)
		r = trust_bundle_merge(here, trust_bundle);
	if (r == 0 || r == -ENOMEM)
		return r;
	if (r > 0)
		return identity_keep_trust_bundle(directory, here);
	return identity_keep_trust_bundle(directory, trust_bundle);
}

/* Renames host.key.new to host.key if it holds the certificate's key. This only tidies up: the new
 * key has been in use since its certificate was written. */
static int name_folder_key(const char *directory, const struct certificate *certificate)
{
	struct secret_key secret;
	struct public_key key;
	int r = identity_next_secret(directory, &secret);

	if (r == -ENOENT)
		return 0;
	if (r < 0)
		return r;
	key = secret_key_public(&secret);
	secret_key_wipe(&secret);
	return public_key_equal(&key, &certificate->key) ? identity_take_next_secret(directory) : 0;
}

enum exit_status cluster_folder_certify(const char *directory,
					const struct certificate *certificate,
					const struct trust_bundle *trust_bundle)
{
	int r = cluster_folder_trust(directory, trust_bundle);

	if (r == 0)
		r = identity_keep_certificate(directory, certificate);
	if (r == 0)
		r = name_folder_key(directory, certificate);
	if (r < 0)
		return cluster_folder_failed(directory, r);
	return EXIT_DONE;
}

enum exit_status cluster_folder_config(const struct invocation *call, struct arena *arena,
				       struct cluster_settings *settings)
{
	char path[PATH_MAX];
	const int r = record_load(cluster_settings,
				  state_path(call->instance, CONTROL_CLUSTER_FILE, path), arena,
				  settings);

	if (r == 0)
		return EXIT_DONE;
	if (r == -ENOENT)
		print_error("this host is in no cluster");
	else if (r == -EACCES)
		print_error("not allowed to read %s: run this as root", path);
	else if (r != -EBADMSG) /* -EBADMSG has been reported already */
		print_error("%s: %s", path, strerror(-r));
	return EXIT_FAILED;
}

void cluster_folder_changed(const struct invocation *call)
{
	_cleanup_json_ json_t *reply = NULL;

	/* If the request fails, dfwsyncd notices the change within a second. */
	dfw_call(&(struct dfw_context){.instance = call->instance}, "cluster-reload", NULL, &reply);
}

bool cluster_daemons_run(const struct invocation *call)
{
	if (daemon_running(call->instance, DFWSYNCD) == 0)
		print_error("note: the cluster needs dfwsyncd, which does not run: " START_SYNCD);
	else if (daemon_running(call->instance, DFWD) == 0)
		print_error("note: the cluster needs dfwd, which does not run");
	else
		return true;
	return false;
}

static int check_listening(const char *instance)
{
	_cleanup_json_ json_t *result = NULL;
	const struct dfw_context context = {.instance = instance};

	return dfw_run(&context, OPERATION(cluster_certificates), NULL, &result);
}

static enum exit_status await_proof(const struct invocation *call,
				    int (*check)(const char *instance))
{
	const uint64_t end_ns = monotonic_ns() + PROOF_NS;
	int r;

	log_set_level(LOG_CRIT);
	while ((r = check(call->instance)) < 0 && monotonic_ns() < end_ns)
		sleep_ms(PROOF_POLL_MS);
	if (r == 0)
		return EXIT_DONE;
	print_error("%s", failure_text(r));
	return command_error("this host takes no part in the cluster yet. Its settings are saved, "
			     "and dfwsyncd keeps trying: see `dfwctl status`");
}

enum exit_status cluster_await_listening(const struct invocation *call)
{
	return await_proof(call, check_listening);
}

enum exit_status cluster_await_contact(const struct invocation *call)
{
	return await_proof(call, cluster_contact_check);
}
