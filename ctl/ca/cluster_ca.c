// SPDX-License-Identifier: GPL-2.0
/* cluster init, invite, revoke, rotate: the commands for the CA's host. */
#include <errno.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "authority.h"
#include "ctl/cli/client.h"
#include "cluster_config.h"
#include "cluster_folder.h"
#include "file.h"
#include "api/ops/instance.h"
#include "ctl/cli/input.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "sync/secure/invitation.h"
#include "ctl/cli/options.h"
#include "store.h"

/* ---- init ------------------------------------------------------------------------------------ */

/* The machine's name up to its first dot, unless another one is given. */
static enum exit_status own_name(const struct invocation *call, char name[WIRE_TEXT_LEN])
{
	const char *chosen = given_value(call, "--name");
	char host[HOST_NAME_MAX + 1] = "";

	if (!chosen) {
		gethostname(host, sizeof(host) - 1);
		host[strcspn(host, ".")] = '\0';
		chosen = host;
	}
	if (!host_name_valid(chosen)) {
		complain("this machine's name, \"%s\", is not a valid host name: give one with "
			 "--name",
			 chosen);
		return EXIT_INPUT;
	}
	strcpy(name, chosen);
	return EXIT_DONE;
}

static enum exit_status certify_self(struct authority *authority, json_t *host, const char *name,
				     const char *directory)
{
	struct certificate certificate;
	struct secret_key secret;
	struct public_key key;
	enum exit_status status;
	int r;

	secret_key_make(&secret);
	key = secret_key_public(&secret);
	r = identity_keep_next_secret(directory, &secret);
	secret_key_wipe(&secret);
	if (r < 0)
		return cluster_folder_failed(directory, r);
	status = authority_certify(authority, host, name, &key, ROLE_OPERATOR, &certificate);
	if (status == EXIT_DONE)
		status = cluster_folder_certify(directory, &certificate, &authority->trust_bundle);
	return status;
}

static enum exit_status refuse_member(const char *directory)
{
	if (!cluster_folder_is_member(directory))
		return EXIT_DONE;
	complain("this host is in a cluster already: run `cluster leave` first");
	return EXIT_FAILED;
}

static enum exit_status run_cluster_init(const struct invocation *call)
{
	_cleanup_authority_ struct authority *authority = NULL;
	char directory[PATH_MAX], name[WIRE_TEXT_LEN];
	enum exit_status status = own_name(call, name);

	cluster_folder(call->instance, directory);
	if (status == EXIT_DONE)
		status = refuse_member(directory);
	if (status == EXIT_DONE)
		status = cluster_config_check(call, directory, NULL);
	if (status == EXIT_DONE)
		status = cluster_folder_make(directory);
	if (status == EXIT_DONE)
		status = authority_make(call, &authority);
	if (status == EXIT_DONE)
		status = certify_self(authority, NULL, name, directory);
	if (status == EXIT_DONE)
		status = cluster_config_write(call, directory, name, NULL, true);
	if (status != EXIT_DONE)
		return status;
	cluster_folder_changed(call);
	if (call->json)
		return print_json(json_pack("{s:s, s:i, s:s}", "host", name, "id", 1, "cluster",
					    json_text(authority->hosts, "cluster")));
	printf("cluster made; this host, %s, is its first member and the writer of its policy\n"
	       "its CA is in %s: keep a copy at a safe place\n",
	       name, authority->directory);
	return EXIT_DONE;
}

/* ---- invite ---------------------------------------------------------------------------------- */

/* Adds the live hosts that dfwsyncd knows as seeds. This host may be down when the new host looks
 * for the cluster. */
static void add_living(const struct invocation *call, struct invitation *invitation)
{
	_cleanup_json_ json_t *reply = NULL;
	const json_t *host;
	size_t i;

	dfw_call(&(struct dfw_context){.instance = call->instance}, "cluster-status", NULL, &reply);
	json_array_foreach (json_object_get(json_object_get(reply, "result"), "hosts"), i, host) {
		const char *state = json_text(host, "state"), *address = json_text(host, "address");

		if (state && address && strcmp(state, "alive") == 0)
			cluster_config_add_seed(invitation, address);
	}
}

static enum exit_status read_request(const struct invocation *call, const char *name,
				     struct public_key *key)
{
	const char *file = given_value(call, "--request");
	_cleanup_free_ char *text = NULL;
	struct request request;
	size_t nr;
	enum exit_status status = input_read(file, INVITATION_MAX, &text, &nr);
	int r;

	if (status != EXIT_DONE)
		return status;
	r = request_read(&request, text, nr);
	if (r < 0) {
		complain("%s: is not a request of `cluster request`%s", file,
			 r == -EKEYREJECTED ? ": its signature is wrong" : "");
		return EXIT_INPUT;
	}
	if (strcmp(request.name, name) != 0) {
		complain("%s: is a request of %s, not of %s", file, request.name, name);
		return EXIT_INPUT;
	}
	*key = request.key;
	return EXIT_DONE;
}

static void make_key(struct invitation *invitation, struct public_key *key)
{
	secret_key_make(&invitation->secret);
	invitation->has_secret = true;
	*key = secret_key_public(&invitation->secret);
}

/* A member keeps its key, unless it asks for another one. */
static enum exit_status present_key(const struct invocation *call,
				    const struct authority *authority, const json_t *host,
				    struct public_key *key)
{
	const char *name = given_argument(call);
	struct certificate certificate;
	enum exit_status status;

	if (!given(call, "--operator")) {
		complain("there is a host %s already; to give it a new key, run `cluster request "
			 "%s` there and pass the output with --request",
			 name, name);
		return EXIT_INPUT;
	}
	status = authority_certificate(authority, host, &certificate);
	*key = certificate.key;
	return status;
}

static enum exit_status certify_by_authority(const struct invocation *call,
					     struct authority *authority,
					     struct invitation *invitation)
{
	const char *name = given_argument(call);
	json_t *host = authority_find(authority, name);
	uint32_t roles = (uint32_t)json_number(host, "roles");
	enum exit_status status = EXIT_DONE;
	struct public_key key;

	if (given(call, "--request"))
		status = read_request(call, name, &key);
	else if (host)
		status = present_key(call, authority, host, &key);
	else
		make_key(invitation, &key);
	if (given(call, "--operator"))
		roles |= ROLE_OPERATOR;
	if (status == EXIT_DONE)
		status = authority_certify(authority, host, name, &key, roles,
					   &invitation->certificate);
	return status;
}

static enum exit_status write_invitation(const struct invocation *call,
					 const struct invitation *invitation)
{
	const char *out = given_value(call, "--out");
	char *text = NULL;
	int r = invitation_write(invitation, &text);

	if (r == 0 && out && strcmp(out, "-") != 0)
		r = file_replace(out, text, strlen(text));
	else if (r == 0)
		puts(text);
	if (text)
		sodium_memzero(text, strlen(text));
	free(text);
	if (r == 0)
		return EXIT_DONE;
	complain("%s: %s", out ? out : "invitation", strerror(-r));
	return EXIT_FAILED;
}

static enum exit_status run_cluster_invite(const struct invocation *call)
{
	_cleanup_invitation_ struct invitation *invitation = calloc(1, sizeof(*invitation));
	_cleanup_authority_ struct authority *authority = NULL;
	enum exit_status status;

	if (!invitation)
		return no_memory();
	if (!given(call, "--request") && !given(call, "--out") && isatty(STDOUT_FILENO)) {
		complain("cluster invite: the invitation holds the secret key of the new host, "
			 "which "
			 "should not stay on a terminal: write it into a file with --out FILE");
		return EXIT_INPUT;
	}
	status = authority_open(call, &authority);
	if (status == EXIT_DONE)
		status = cluster_config_seeds(call, invitation);
	if (status == EXIT_DONE)
		status = certify_by_authority(call, authority, invitation);
	if (status != EXIT_DONE)
		return status;
	add_living(call, invitation);
	invitation->trust_bundle = authority->trust_bundle;
	return write_invitation(call, invitation);
}

/* ---- revoke ---------------------------------------------------------------------------------- */

/* Saves the trust bundle in the cluster folder. dfwsyncd reads it within a second and distributes
 * it. */
static enum exit_status publish_trust_bundle(const struct invocation *call,
					     const struct authority *authority)
{
	char directory[PATH_MAX];
	int r = identity_keep_trust_bundle(cluster_folder(call->instance, directory),
					   &authority->trust_bundle);

	return r < 0 ? cluster_folder_failed(directory, r) : EXIT_DONE;
}

static enum exit_status print_trust_bundle(const struct invocation *call,
					   const struct authority *authority, const char *done)
{
	cluster_folder_changed(call);
	if (call->json)
		return print_json(
			json_pack("{s:I}", "charter", (json_int_t)authority->trust_bundle.version));
	printf("%s; the hosts follow trust bundle %llu as soon as they hear of it\n", done,
	       (unsigned long long)authority->trust_bundle.version);
	return EXIT_DONE;
}

static enum exit_status run_cluster_revoke(const struct invocation *call)
{
	_cleanup_authority_ struct authority *authority = NULL;
	_cleanup_identity_ struct identity *self = NULL;
	const char *name = given_argument(call);
	bool old = given(call, "--old");
	enum exit_status status = authority_open(call, &authority);
	json_t *host;
	uint32_t id;

	if (status == EXIT_DONE)
		status = cluster_folder_identity(call, &self);
	if (status != EXIT_DONE)
		return status;
	host = authority_find(authority, name);
	if (!host) {
		complain("there is no host %s that is not revoked", name);
		return EXIT_INPUT;
	}
	id = (uint32_t)json_number(host, "id");
	if (!old && id == self->certificate.host) {
		complain("%s is this host, with the cluster's CA: use `cluster leave` to remove it",
			 name);
		return EXIT_INPUT;
	}
	if (trust_bundle_revoke(&authority->trust_bundle, id,
				old ? (uint64_t)json_number(host, "serial") : REVOKED_FOR_GOOD) <
	    0) {
		complain("more than %d hosts were revoked: rotate the CA's key, then retire the "
			 "old one",
			 TRUST_BUNDLE_REVOKED);
		return EXIT_FAILED;
	}
	status = authority_sign_trust_bundle(authority);
	if (status == EXIT_DONE)
		status = publish_trust_bundle(call, authority);
	if (status == EXIT_DONE && !old)
		status = authority_mark_revoked(authority, host);
	if (status != EXIT_DONE)
		return status;
	return print_trust_bundle(call, authority,
				  old ? "previous certificates revoked" : "host revoked");
}

/* ---- rotate ---------------------------------------------------------------------------------- */

static enum exit_status rotate_host(const struct invocation *call)
{
	_cleanup_authority_ struct authority *authority = NULL;
	_cleanup_identity_ struct identity *self = NULL;
	char directory[PATH_MAX], path[PATH_MAX];
	enum exit_status status = cluster_folder_identity(call, &self);

	if (status != EXIT_DONE)
		return status;
	if (access(state_path(call->instance, "ca/ca.key", path), F_OK) < 0 && errno == ENOENT) {
		complain("the CA is not here. Three steps give this host a new key:\n"
			 "  here:                   dfwctl cluster request %s > request\n"
			 "  on the operator's host: dfwctl cluster invite %s --request request "
			 "--out "
			 "certificate\n"
			 "  here:                   dfwctl cluster join certificate",
			 self->certificate.name, self->certificate.name);
		return EXIT_FAILED;
	}
	status = authority_open(call, &authority);
	if (status == EXIT_DONE)
		status = certify_self(authority, authority_find(authority, self->certificate.name),
				      self->certificate.name,
				      cluster_folder(call->instance, directory));
	if (status != EXIT_DONE)
		return status;
	cluster_folder_changed(call);
	if (call->json)
		return print_json(json_pack("{s:s}", "host", self->certificate.name));
	printf("this host has a new key; `cluster revoke %s --old` revokes the previous one\n",
	       self->certificate.name);
	return EXIT_DONE;
}

/* Certifies every host with the new key. The certificates stay in the cluster folder until dfwsyncd
 * has handed them out. */
static enum exit_status renew_all(const struct invocation *call, struct authority *authority,
				  const struct identity *self)
{
	size_t capacity = json_array_size(authority_hosts(authority)) * (CERTIFICATE_MAX + 2);
	_cleanup_free_ uint8_t *bytes = malloc(capacity + 1);
	char directory[PATH_MAX];
	enum exit_status status = EXIT_DONE;
	struct certificate certificate, previous;
	struct writer writer;
	json_t *host;
	size_t i;
	int r;

	if (!bytes)
		return no_memory();
	cluster_folder(call->instance, directory);
	writer_init(&writer, bytes, capacity);
	json_array_foreach (json_object_get(authority->hosts, "hosts"), i, host) {
		if (json_is_true(json_object_get(host, "revoked")))
			continue;
		status = authority_certificate(authority, host, &previous);
		if (status == EXIT_DONE)
			status = authority_certify(authority, host, previous.name, &previous.key,
						   previous.roles, &certificate);
		if (status != EXIT_DONE)
			return status;
		if (certificate.host == self->certificate.host &&
		    public_key_equal(&certificate.key, &self->certificate.key)) {
			r = identity_keep_certificate(directory, &certificate);
			if (r < 0)
				return cluster_folder_failed(directory, r);
		} else {
			put_slice(&writer, (struct slice){certificate.bytes, certificate.nr});
		}
	}
	r = identity_keep_renewals(directory, bytes, writer_used(&writer));
	return r < 0 ? cluster_folder_failed(directory, r) : EXIT_DONE;
}

static enum exit_status rotate_ca(const struct invocation *call, struct authority *authority,
				  const struct identity *self)
{
	enum exit_status status = authority_add_key(authority);
	struct public_key key = secret_key_public(&authority->keys[0]);

	if (status != EXIT_DONE)
		return status;
	if (trust_bundle_trust(&authority->trust_bundle, &key) < 0) {
		complain("%d CA keys are trusted: retire the old ones first, with --retire",
			 TRUST_BUNDLE_KEYS);
		return EXIT_FAILED;
	}
	status = authority_sign_trust_bundle(authority);
	if (status == EXIT_DONE)
		status = publish_trust_bundle(call, authority);
	if (status == EXIT_DONE)
		status = renew_all(call, authority, self);
	if (status != EXIT_DONE)
		return status;
	return print_trust_bundle(
		call, authority,
		"the CA has a new key, and every host gets a certificate signed by it");
}

/* A host whose certificate is still signed by an old key would be locked out. */
static enum exit_status check_renewed(const struct invocation *call,
				      const struct public_key *newest)
{
	_cleanup_json_ json_t *result = NULL;
	char issuer[2 * KEY_BYTES + 1];
	enum exit_status status;
	const json_t *host;
	size_t i;

	if (given(call, "--force"))
		return EXIT_DONE;
	sodium_bin2hex(issuer, sizeof(issuer), newest->bytes, KEY_BYTES);
	status = call_operation(call, "cluster-status", NULL, &result);
	if (status != EXIT_DONE)
		return status;
	json_array_foreach (json_object_get(result, "hosts"), i, host) {
		const char *state = json_text(host, "state"),
			   *shown = json_text(json_object_get(host, "certificate"), "issuer");

		if (state && strcmp(state, "left") == 0)
			continue;
		if (shown && strcmp(shown, issuer) == 0)
			continue;
		complain("host %s has no certificate of the new key yet and would be locked out; "
			 "--force goes on anyway",
			 json_text(host, "host"));
		status = EXIT_FAILED;
	}
	return status;
}

static enum exit_status retire_keys(const struct invocation *call, struct authority *authority)
{
	struct public_key newest = secret_key_public(&authority->keys[0]);
	enum exit_status status = check_renewed(call, &newest);

	if (status != EXIT_DONE)
		return status;
	authority->trust_bundle.nr_keys = 0;
	trust_bundle_trust(&authority->trust_bundle, &newest);
	status = authority_sign_trust_bundle(authority);
	if (status == EXIT_DONE)
		status = publish_trust_bundle(call, authority);
	if (status != EXIT_DONE)
		return status;
	return print_trust_bundle(call, authority, "only the newest key of the CA is trusted");
}

static enum exit_status run_cluster_rotate(const struct invocation *call)
{
	_cleanup_authority_ struct authority *authority = NULL;
	_cleanup_identity_ struct identity *self = NULL;
	enum exit_status status;

	if (!given(call, "--ca") && (given(call, "--retire") || given(call, "--force"))) {
		complain("--retire and --force go with --ca");
		return EXIT_INPUT;
	}
	if (!given(call, "--ca"))
		return rotate_host(call);
	status = authority_open(call, &authority);
	if (status == EXIT_DONE)
		status = cluster_folder_identity(call, &self);
	if (status != EXIT_DONE)
		return status;
	return given(call, "--retire") ? retire_keys(call, authority)
				       : rotate_ca(call, authority, self);
}

static const struct option_spec cluster_init_options[] = {
	{.name = "--name",
	 .argument = "NAME",
	 .help = "name of this host (the machine's)",
	 .check = check_host_name},
	OWN_ADDRESS(true),
	REPLICAS,
	OWN_STORE("where the policy is kept: local, or etcd=URL[,URL].. (local)"),
	STORE_OPTIONS,
};

static const struct option_spec cluster_invite_options[] = {
	{.name = "--request",
	 .argument = "FILE",
	 .help = "the output of `cluster request` on the new host; - is the standard input",
	 .check = check_file,
	 .completion = COMPLETE_FILE},
	{.name = "--operator", .help = "the new host may change the policy and other hosts"},
	{.name = "--out",
	 .argument = "FILE",
	 .help = "write the invitation to this file, mode 0600, instead of the standard output",
	 .check = check_file,
	 .completion = COMPLETE_FILE},
};

static const struct option_spec cluster_revoke_options[] = {
	{.name = "--old", .help = "revoke only its previous certificates; it stays a member"},
};

static const struct option_spec cluster_rotate_options[] = {
	{.name = "--ca", .help = "make a new key for the CA, and new certificates for all hosts"},
	{.name = "--retire", .help = "with --ca: trust only the CA's newest key"},
	{.name = "--force",
	 .help = "with --retire: go on even if hosts have no new certificate yet"},
};

static const struct field cluster_init_fields[] = {
	{"host", IS_STRING, "name of this host"},
	{"id", IS_INTEGER, "its number in certificates"},
	{"cluster", IS_STRING, "the cluster's id"},
};

static const struct field trust_bundle_fields[] = {
	{"charter", IS_INTEGER, "version of the new trust bundle"},
	{"host", IS_STRING, "instead, for rotate without --ca: name of this host"},
};

const struct command cluster_init_command = {
	.name = "cluster init",
	OPTIONS(cluster_init_options),
	.help = "make a cluster, with this host as its first member",
	.details = "This host gets the cluster's CA, and a certificate as operator and writer of "
		   "the policy. dfwsyncd notices within a second.",
	.json = "An object:",
	FIELDS(cluster_init_fields),
	.run = run_cluster_init,
};

const struct command cluster_invite_command = {
	.name = "cluster invite",
	.argument = {.name = "NAME", .help = "name of the new host", .check = check_host_name},
	OPTIONS(cluster_invite_options),
	.help = "on the CA's host: make an invitation for a new host",
	.details = "An invitation holds a certificate, the trust bundle and the cluster's "
		   "addresses. Without --request it also holds the new host's secret key: keep it "
		   "secret on its way. For a host that is a member already, the invitation holds "
		   "another certificate: for its new key with --request, with the operator's role "
		   "with --operator.",
	.run = run_cluster_invite,
};

const struct command cluster_revoke_command = {
	.name = "cluster revoke",
	.argument = {.name = "NAME", .help = "name of the host", .check = check_host_name},
	OPTIONS(cluster_revoke_options),
	.help = "on the CA's host: remove a host from the cluster",
	.details = "The trust bundle records the revocation, and spreads from host to host. Each "
		   "host ends its sessions with the revoked one at once. The revoked host's own "
		   "vports stay as they are.",
	.json = "An object:",
	FIELDS(trust_bundle_fields),
	.run = run_cluster_revoke,
};

const struct command cluster_rotate_command = {
	.name = "cluster rotate",
	OPTIONS(cluster_rotate_options),
	.help = "replace keys without downtime",
	.details = "Without --ca this host gets a new key. If the CA is on another host, the "
		   "command prints the steps instead. With --ca, on the CA's host, the CA gets a "
		   "new key beside the old one. Each host gets a new certificate as soon as it is "
		   "reachable. When `cluster status` shows all new certificates, use --ca "
		   "--retire to stop trusting the old key.",
	.json = "An object:",
	FIELDS(trust_bundle_fields),
	.run = run_cluster_rotate,
};
