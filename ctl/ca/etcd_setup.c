// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <pwd.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "authority.h"
#include "cluster_folder.h"
#include "ctl/cli/input.h"
#include "ctl/cli/output.h"
#include "etcd_setup.h"
#include "json.h"
#include "private_file.h"
#include "program.h"
#include "store.h"
#include "sync/secure/address.h"
#include "x509.h"

#define MEMBERS	    3
#define TEXT_BYTES  65536
#define DAYS	    "3650"
#define MEMBER_NAME "dfw-etcd-member" /* only this CommonName may speak to the peer port */
#define ETCD_USER   "etcd"
#define SETTINGS    "/etc/default/etcd"
#define TLS_FOLDER  "/etc/etcd/dfw"
#define HEAD	    "# Written by `dfwctl cluster store`, see dfw-etcd(7).\n"

/* ---- Installing a host's part ---------------------------------------------------------------- */

static enum exit_status etcd_failed(const char *path, int r)
{
	complain("%s: %s", path, strerror(-r));
	return EXIT_FAILED;
}

/* Returns "NAME=https://IP:PORT,..", without the names unless `named`. NULL: a member is malformed,
 * or there is no memory. */
static char *member_urls(json_t *members, bool named, int port)
{
	_cleanup_json_ json_t *text = json_string("");
	const json_t *ip;
	const char *name;

	json_object_foreach (members, name, ip) {
		const char *before = json_string_value(text);
		char address[2 * WIRE_TEXT_LEN], canonical[WIRE_TEXT_LEN];
		json_t *longer;

		snprintf(address, sizeof(address), "%s:%d", json_string_value(ip) ?: "", port);
		if (!before || !host_name_valid(name) || address_canonical(address, canonical) < 0)
			return NULL;
		longer = json_sprintf("%s%s%s%shttps://%s", before, before[0] ? "," : "",
				      named ? name : "", named ? "=" : "", canonical);
		json_decref(text);
		text = longer;
	}
	return text && json_object_size(members) == MEMBERS ? strdup(json_string_value(text))
							    : NULL;
}

/* Debian's file has only comments. Any setting means that this etcd serves another purpose. */
static enum exit_status check_etcd(void)
{
	_cleanup_free_ char *text = NULL;
	size_t nr;

	if (!getpwnam(ETCD_USER) || file_read(SETTINGS, TEXT_BYTES, &text, &nr) < 0) {
		complain("this host shall run etcd: install the package etcd-server first");
		return EXIT_FAILED;
	}
	if (strncmp(text, HEAD, strlen(HEAD)) == 0)
		return EXIT_DONE;
	for (const char *line = text; *(line += strspn(line, " \t\n"));
	     line += strcspn(line, "\n")) {
		if (*line == '#')
			continue;
		complain(SETTINGS " has settings of its own; to use that etcd, run `cluster store "
				  "etcd=URL`");
		return EXIT_FAILED;
	}
	return EXIT_DONE;
}

static int write_pem(const char *folder, const char *file, const json_t *part, const char *key)
{
	const char *text = json_text(part, key);

	return cluster_file_write(folder, file, text, strlen(text));
}

static int write_member_files(const json_t *part)
{
	const struct passwd *user = getpwnam(ETCD_USER);
	int r = user ? directory_make(TLS_FOLDER, 0700) : -ENOENT;

	if (r == 0 && chown(TLS_FOLDER, user->pw_uid, user->pw_gid) < 0)
		r = -errno;
	return r ?: write_pem(TLS_FOLDER, "ca.pem", part, "ca")
		?: write_pem(TLS_FOLDER, "cert.pem", part, "member_cert")
		?: write_pem(TLS_FOLDER, "key.pem", part, "member_key");
}

static enum exit_status start_member(const json_t *part, const char *host, const char *ip)
{
	_cleanup_free_ char *peers = member_urls(json_object_get(part, "members"), true, 2380);
	_cleanup_json_ json_t *text =
		json_sprintf(HEAD "ETCD_NAME=%s\n"
				  "ETCD_DATA_DIR=/var/lib/etcd/dfw\n"
				  "ETCD_LISTEN_CLIENT_URLS=https://%s:2379\n"
				  "ETCD_ADVERTISE_CLIENT_URLS=https://%s:2379\n"
				  "ETCD_LISTEN_PEER_URLS=https://%s:2380\n"
				  "ETCD_INITIAL_ADVERTISE_PEER_URLS=https://%s:2380\n"
				  "ETCD_INITIAL_CLUSTER=%s\n"
				  "ETCD_INITIAL_CLUSTER_TOKEN=dfw-%s\n"
				  "ETCD_AUTO_COMPACTION_RETENTION=1\n"
				  "ETCD_CLIENT_CERT_AUTH=true\n"
				  "ETCD_TRUSTED_CA_FILE=" TLS_FOLDER "/ca.pem\n"
				  "ETCD_CERT_FILE=" TLS_FOLDER "/cert.pem\n"
				  "ETCD_KEY_FILE=" TLS_FOLDER "/key.pem\n"
				  "ETCD_PEER_CLIENT_CERT_AUTH=true\n"
				  "ETCD_PEER_CERT_ALLOWED_CN=" MEMBER_NAME "\n"
				  "ETCD_PEER_TRUSTED_CA_FILE=" TLS_FOLDER "/ca.pem\n"
				  "ETCD_PEER_CERT_FILE=" TLS_FOLDER "/cert.pem\n"
				  "ETCD_PEER_KEY_FILE=" TLS_FOLDER "/key.pem\n",
			     host, ip, ip, ip, ip, peers ?: "", json_text(part, "cluster"));
	int r = peers && text ? write_member_files(part) : -ENOMEM;

	if (r < 0)
		return etcd_failed(TLS_FOLDER, r);
	r = file_replace(SETTINGS, json_string_value(text), json_string_length(text));
	if (r < 0)
		return etcd_failed(SETTINGS, r);
	if (access("/run/systemd/system", F_OK) < 0) {
		complain("note: systemd does not run; start etcd as the user " ETCD_USER
			 ", with the variables of " SETTINGS);
		return EXIT_DONE;
	}
	/* etcd is ready only when a second member runs. */
	return tool_run(WORDS("systemctl", "--quiet", "enable", "etcd"), -1, -1) ||
			       tool_run(WORDS("systemctl", "--no-block", "restart", "etcd"), -1, -1)
		       ? EXIT_FAILED
		       : EXIT_DONE;
}

static enum exit_status install_part(const struct invocation *call, const json_t *part,
				     json_t **store)
{
	json_t *members = json_object_get(part, "members");
	const char *host = json_text_or(part, "host", ""), *ip = json_text(members, host);
	_cleanup_free_ char *urls = member_urls(members, false, 2379);
	_cleanup_json_ json_t *value = json_sprintf("etcd=%s", urls ?: "");
	enum exit_status status = EXIT_DONE;
	char folder[PATH_MAX];
	int r;

	if (!urls || !value || !json_text(part, "ca") || !json_text(part, "cert") ||
	    !json_text(part, "key") ||
	    (ip && (!json_text(part, "member_cert") || !json_text(part, "member_key")))) {
		complain("the file of `cluster store --setup` is damaged");
		return EXIT_INPUT;
	}
	if (ip)
		status = check_etcd() ?: start_member(part, host, ip);
	if (status != EXIT_DONE)
		return status;
	cluster_folder(call->instance, folder);
	r = write_pem(folder, "etcd-ca.pem", part, "ca")
		?: write_pem(folder, "etcd-cert.pem", part, "cert")
		?: write_pem(folder, "etcd-key.pem", part, "key");
	if (r < 0)
		return etcd_failed(folder, r);
	*store = store_json(json_string_value(value));
	return *store ? EXIT_DONE : no_memory();
}

enum exit_status etcd_join(const struct invocation *call, json_t **store)
{
	const char *file = given_value(call, "--join");
	_cleanup_identity_ struct identity *self = NULL;
	char cluster[2 * sizeof(struct uuid) + 1];
	_cleanup_json_ json_t *json = NULL;
	_cleanup_free_ char *text = NULL;
	const json_t *part;
	size_t nr = 0;
	enum exit_status status =
		cluster_folder_identity(call, &self) ?: input_read(file, TEXT_BYTES, &text, &nr);

	if (status != EXIT_DONE)
		return status;
	json = json_loadb(text, nr, 0, NULL);
	part = json_object_get(json, "etcd");
	sodium_bin2hex(cluster, sizeof(cluster), self->certificate.cluster.bytes,
		       sizeof(struct uuid));
	if (strcmp(json_text_or(part, "cluster", ""), cluster) != 0 ||
	    strcmp(json_text_or(part, "host", ""), self->certificate.name) != 0) {
		complain("%s: is not the file that `cluster store --setup` has made for this host, "
			 "%s",
			 file, self->certificate.name);
		return EXIT_INPUT;
	}
	return install_part(call, part, store);
}

/* ---- Making the parts ------------------------------------------------------------------------ */

/* Returns the part of one host, or NULL. A client's certificate has no CommonName, which etcd's
 * gateway would refuse once there are users. */
static json_t *make_part(const struct authority *authority, json_t *members, const char *host)
{
	const char *ip = json_text(members, host);
	char subject[2 * WIRE_TEXT_LEN], names[128];
	struct x509_order order = {subject, DAYS, .extension = "extendedKeyUsage=clientAuth"};
	_cleanup_json_ json_t *part = NULL, *member = NULL;

	snprintf(subject, sizeof(subject), "/O=dfw/OU=%s", host);
	part = x509_issue(authority->directory, "etcd", &order);
	if (part && ip) {
		ip += *ip == '[';
		snprintf(names, sizeof(names), "subjectAltName=IP:%.*s", (int)strcspn(ip, "]"), ip);
		order = (struct x509_order){"/O=dfw/CN=" MEMBER_NAME, DAYS, .extension = names};
		member = x509_issue(authority->directory, "etcd", &order);
	}
	if (!part || (ip && !member) ||
	    json_object_update_new(part, json_pack("{s:s, s:s, s:O, s:O*, s:O*}", "cluster",
						   json_text(authority->hosts, "cluster"), "host",
						   host, "members", members, "member_cert",
						   json_object_get(member, "cert"), "member_key",
						   json_object_get(member, "key"))) < 0)
		return NULL;
	return TAKE_PTR(part);
}

static enum exit_status find_members(const struct authority *authority, json_t *members)
{
	_cleanup_free_ char *list = strdup(given_value(authority->call, "--setup"));
	char *rest = list, ip[WIRE_TEXT_LEN];
	unsigned int port;

	for (const char *name; (name = strsep(&rest, ","));) {
		const json_t *host = authority_find(authority, name);

		if (address_split(json_text_or(authority_known(authority, host), "address", ""), ip,
				  &port) < 0) {
			complain("--setup: dfwsyncd knows no host \"%s\"", name);
			return EXIT_INPUT;
		}
		json_object_set_new(members, json_text(host, "name"), json_string(ip));
	}
	if (json_object_size(members) == MEMBERS)
		return EXIT_DONE;
	complain("--setup: name three different hosts, such as a,b,c");
	return EXIT_INPUT;
}

static enum exit_status write_part(const struct authority *authority, json_t *members,
				   const char *host)
{
	_cleanup_json_ json_t *json =
		json_pack("{s:o}", "etcd", make_part(authority, members, host));
	_cleanup_free_ char *text = json ? json_dumps(json, JSON_INDENT(2)) : NULL;
	char path[PATH_MAX];
	int r;

	snprintf(path, sizeof(path), "%s/%s.etcd", given_value(authority->call, "--out") ?: ".",
		 host);
	r = text ? private_file_write(path, text) : -EIO;
	if (r < 0)
		return etcd_failed(path, r);
	if (!authority->call->json)
		printf("copy %s to host %s, and run `dfwctl cluster store --join %s.etcd` there\n",
		       path, host, host);
	return EXIT_DONE;
}

enum exit_status etcd_setup(const struct invocation *call, json_t **store)
{
	_cleanup_json_ json_t *members = json_object(), *own = NULL;
	_cleanup_authority_ struct authority *authority = NULL;
	_cleanup_identity_ struct identity *self = NULL;
	enum exit_status status = authority_open(call, &authority);
	const json_t *host;
	size_t i;

	status = status ?: cluster_folder_identity(call, &self);
	status = status ?: find_members(authority, members);
	if (status == EXIT_DONE && json_object_get(members, self->certificate.name))
		status = check_etcd();
	if (status != EXIT_DONE)
		return status;
	own = make_part(authority, members, self->certificate.name);
	if (!own)
		return complain_failure(X509_ADVICE);
	json_array_foreach (authority_hosts(authority), i, host)
		if (status == EXIT_DONE && authority_known(authority, host) &&
		    json_number(host, "id") != self->certificate.host)
			status = write_part(authority, members, json_text(host, "name"));
	return status ?: install_part(call, own, store);
}
