// SPDX-License-Identifier: GPL-2.0
/* Parses and checks a cluster's store setting, which says whether etcd elects the host that writes
 * the policy. Also copies the credentials for etcd. */
#include <ctype.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/file.h"
#include "common/base/json.h"
#include "ctl/ca/store.h"
#include "sync/secure/identity.h"

#define FILE_MAX (256 << 10)

/* ---- The value ------------------------------------------------------------------------------- */

static bool port_valid(const char *text)
{
	return strspn(text, "0123456789") == strlen(text) && strlen(text) && strlen(text) <= 5 &&
	       strtoul(text, NULL, 10) > 0 && strtoul(text, NULL, 10) <= 65535;
}

/* Whether the text is HOST, HOST:PORT, [IPV6] or [IPV6]:PORT. */
static bool authority_valid(const char *text)
{
	const char *end = *text == '[' ? strchr(text, ']') : text + strcspn(text, ":");

	if (!end || end == text || (*text == '[' && end == text + 1))
		return false;
	for (const char *at = text; at < end; at++)
		if (!isalnum((unsigned char)*at) && !strchr("-._[:", *at))
			return false;
	if (*end == ']')
		end++;
	return !*end || (*end == ':' && port_valid(end + 1));
}

/* Returns the part of an HTTP or HTTPS URL that follows "//", or NULL for another scheme. */
static const char *after_scheme(const char *url)
{
	if (strncmp(url, "http://", 7) == 0)
		return url + 7;
	if (strncmp(url, "https://", 8) == 0)
		return url + 8;
	return NULL;
}

static bool url_valid(char *url)
{
	const char *rest = after_scheme(url);
	size_t nr = strlen(url);

	if (nr && url[nr - 1] == '/')
		url[nr - 1] = '\0';
	return rest && authority_valid(rest);
}

bool cluster_store_parse(const char *value, struct arena *arena, struct string_list *urls)
{
	char *rest, *url;

	*urls = (struct string_list){};
	if (streq(value, "local"))
		return true;
	if (strncmp(value, "etcd=", 5) != 0)
		return false;
	rest = arena_strdup(arena, value + 5);
	while ((url = strsep(&rest, ","))) {
		if (!url_valid(url) || urls->nr == CLUSTER_ETCD_URLS_MAX)
			return false;
		*list_push(arena, urls) = url;
	}
	return true;
}

const char *cluster_store_text(struct arena *arena, const struct string_list *urls)
{
	if (urls->nr == 0)
		return "local";
	return arena_printf(arena, "etcd=%s", strings_joined(arena, urls, ","));
}

const char *check_store(const char *value)
{
	_cleanup_arena_ struct arena arena = {};
	struct string_list urls;

	if (cluster_store_parse(value, &arena, &urls))
		return NULL;
	return "is neither local nor etcd=URL[,URL].., with 1 to 8 URLs such as "
	       "http://10.0.0.7:2379";
}

/* ---- The files ------------------------------------------------------------------------------- */

static const struct store_file {
	const char *option;
	const char *name; /* name of the file's copy in the cluster folder */
} store_files[] = {
	{"--etcd-ca", "etcd-ca.pem"},
	{"--etcd-cert", "etcd-cert.pem"},
	{"--etcd-key", "etcd-key.pem"},
	{"--etcd-password", "etcd-password"},
};
enum { CA, CERTIFICATE, KEY, PASSWORD };

static bool has_file(const struct invocation *call, const char *directory, size_t file)
{
	return given(call, store_files[file].option) ||
	       directory_has(directory, store_files[file].name);
}

static bool wants_tls(const struct string_list *urls)
{
	list_for_each (url, urls)
		if (strncmp(*url, "https:", 6) == 0)
			return true;
	return false;
}

enum exit_status cluster_store_check(const struct invocation *call, const struct string_list *urls,
				     const char *directory)
{
	for (size_t i = 0; i < ARRAY_SIZE(store_files); i++) {
		if (urls->nr == 0 && given(call, store_files[i].option))
			return input_error("%s: the local store has no etcd",
					   store_files[i].option);
	}
	if (wants_tls(urls) && !has_file(call, directory, CA))
		return input_error("https needs --etcd-ca: the CA that certifies etcd's endpoints");
	if (has_file(call, directory, CERTIFICATE) != has_file(call, directory, KEY))
		return input_error("--etcd-cert and --etcd-key go together");
	return EXIT_DONE;
}

struct content {
	char *bytes; /* the file's content; NULL if its option was not given */
	size_t nr;
};

static void contents_free(struct content (*contents)[ARRAY_SIZE(store_files)])
{
	for (size_t i = 0; i < ARRAY_SIZE(store_files); i++) {
		if ((*contents)[i].bytes)
			explicit_bzero((*contents)[i].bytes, (*contents)[i].nr);
		free((*contents)[i].bytes);
	}
}

static enum exit_status read_store_file(const char *from, size_t file, struct content *content)
{
	int r = file_read(from, FILE_MAX, &content->bytes, &content->nr);

	if (r < 0)
		return input_error("%s: %s", from, strerror(-r));
	if (file == PASSWORD && (*content->bytes == ':' || !strchr(content->bytes, ':')))
		return input_error("%s: its first line is not USER:PASSWORD", from);
	return EXIT_DONE;
}

static enum exit_status write_cluster_file(const char *directory, const char *name,
					   const char *bytes, size_t nr)
{
	const int r = identity_write_file(directory, name, bytes, nr);

	if (r < 0)
		return command_error("%s/%s: %s", directory, name, strerror(-r));
	return EXIT_DONE;
}

static void remove_files(const char *directory)
{
	char path[PATH_MAX];

	for (size_t i = 0; i < ARRAY_SIZE(store_files); i++)
		unlink(path_in(directory, store_files[i].name, path));
}

/* Reads all files before it writes any, so that an unreadable one changes nothing. */
enum exit_status cluster_store_files_copy(const struct invocation *call,
					  const struct string_list *urls, const char *directory)
{
	_cleanup_(contents_free) struct content contents[ARRAY_SIZE(store_files)] = {};
	enum exit_status status = cluster_store_check(call, urls, directory);

	for (size_t i = 0; status == EXIT_DONE && i < ARRAY_SIZE(store_files); i++)
		if (given(call, store_files[i].option))
			status = read_store_file(given_value(call, store_files[i].option), i,
						 &contents[i]);
	for (size_t i = 0; status == EXIT_DONE && i < ARRAY_SIZE(store_files); i++)
		if (contents[i].bytes)
			status = write_cluster_file(directory, store_files[i].name,
						    contents[i].bytes, contents[i].nr);
	if (status == EXIT_DONE && urls->nr == 0)
		remove_files(directory);
	return status;
}

enum exit_status cluster_config_save(const char *directory, const struct cluster_settings *settings)
{
	_cleanup_json_ json_t *json = record_encode(cluster_settings, settings);
	_cleanup_free_ char *text = must_have(json_dumps(json, JSON_INDENT(2)));

	return write_cluster_file(directory, "cluster.json", text, strlen(text));
}
