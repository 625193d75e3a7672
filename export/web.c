// SPDX-License-Identifier: GPL-2.0
/* The web page. Its requests are reading operations of libdfw, and the page shows their JSON. */
#include <arpa/inet.h>
#include <sys/socket.h>

#include "api/control/request.h"
#include "api/ops/operation.h"
#include "api/pins/drop_log.h"
#include "endpoint.h"
#include "exporter.h"
#include "http.h"
#include "lib/json.h"
#include "lib/log.h"
#include "lib/util.h"
#include "api/pins/view_pins.h"

/* ---- The monitor ----------------------------------------------------------------------------- */

#define MAX_FLOWS   20000 /* as many as the page draws */
#define PATIENCE_MS 20000 /* for a daemon's reply */

/* Writes the answer for a reply of dfw_call(): notes, a NUL, and the result ("" on failure). Both
 * are present if some hosts do not answer. The page reads the start of the note on drops. */
static int write_answer(const json_t *reply, char **text, size_t *bytes)
{
	const json_t *result = json_object_get(reply, "result"), *missing;
	FILE *out = reply ? open_memstream(text, bytes) : NULL;
	size_t i;

	if (!out)
		return -ENOMEM;
	json_array_foreach (json_object_get(reply, "missing"), i, missing)
		fprintf(out, "%s%s: %s\n", json_text(missing, "host") ? "host " : "",
			json_text_or(missing, "host", "the other hosts are missing"),
			json_text(missing, "error"));
	if (json_number(reply, "hidden"))
		fprintf(out, "%lld hidden as harmless IPv6 start-up.\n",
			json_number(reply, "hidden"));
	fprintf(out, "%s%c", json_text_or(reply, "error", ""), '\0');
	if (result)
		json_dumpf(result, out, JSON_COMPACT);
	return fclose(out) == 0 ? 0 : -ENOMEM;
}

/* Runs an operation, and takes the reference of `arguments`. The words of `rest`, which '/'
 * separates, become the further arguments of `keys`. NULL ends those. */
static int query_library(const char *instance, const struct operation *operation, json_t *arguments,
			 const char *const *keys, const char *rest, char **text, size_t *bytes)
{
	_cleanup_json_ json_t *owned = arguments, *reply = NULL;

	for (size_t length; keys && *keys; keys++, rest += length + (rest[length] == '/')) {
		length = strcspn(rest, "/");
		if (!length || rest[0] == '-' ||
		    json_object_set_new(owned, *keys, json_stringn(rest, length)) < 0)
			return -EINVAL;
	}
	if (rest[0])
		return -EINVAL;
	daemon_hurry_ms = PATIENCE_MS;
	operation_call(&(struct dfw_context){.instance = instance}, operation, json_incref(owned),
		       &reply);
	drops_withhold_frames(json_object_get(reply, "result")); /* the page has no login */
	return write_answer(reply, text, bytes);
}

static int answer_vports(const char *instance, const char *rest, char **text, size_t *bytes)
{
	return query_library(instance, OPERATION(vport_list), NULL, NULL, rest, text, bytes);
}

static int answer_flows(const char *instance, const char *rest, char **text, size_t *bytes)
{
	char *end;
	const long max = strtol(rest, &end, 10);

	if (max < 1 || max > MAX_FLOWS)
		return -EINVAL;
	return query_library(instance, OPERATION(flow_find),
			     json_pack("{s:i, s:b}", "most", (int)max, "numeric", true), NULL, end,
			     text, bytes);
}

static int answer_drops(const char *instance, const char *rest, char **text, size_t *bytes)
{
	return query_library(
		instance, OPERATION(drops),
		json_pack("{s:i, s:b, s:b}", "last", 1000, "hides", true, "numeric", true), NULL,
		rest, text, bytes);
}

static int answer_rules(const char *instance, const char *rest, char **text, size_t *bytes)
{
	return query_library(instance, OPERATION(rules), json_object(),
			     (const char *[]){"vport", NULL}, rest, text, bytes);
}

static int answer_trace(const char *instance, const char *rest, char **text, size_t *bytes)
{
	return query_library(instance, OPERATION(trace_packet), json_object(),
			     (const char *[]){"from", "to", "service", NULL}, rest, text, bytes);
}

static const struct monitor_request requests[] = {
	{"vports", answer_vports}, {"flows", answer_flows}, {"drops", answer_drops},
	{"rules", answer_rules},   {"trace", answer_trace}, {},
};

/* ---- The worker ------------------------------------------------------------------------------ */

/* Answers are cached, so more viewers cause no more load. A slow answer is cached longer, so that
 * computing it takes a tenth of the time. */
#define KEEP_NS	    900000000ULL
#define KEEP_FACTOR 9
#define KEEP_MAX_NS 60000000000ULL
#define KEPT	    16

struct kept {
	char request[ASK_REQUEST_LEN];
	char *text;
	size_t bytes;
	uint64_t until_ns; /* when the answer expires */
};

struct web {
	int monitor;
	struct kept kept[KEPT];
};

/* Embeds the files of export/page. */
#define FILE_OF_PAGE(symbol, file)                                                              \
	extern const char symbol[], symbol##_end[];                                             \
	__asm__(".pushsection .rodata\n" #symbol ": .incbin \"export/page/" file "\"\n" #symbol \
		"_end:\n.popsection\n")
FILE_OF_PAGE(page_html, "index.html");
FILE_OF_PAGE(page_css, "page.css");
FILE_OF_PAGE(page_js, "page.js");

static const struct {
	const char *path;
	const char *type;
	const char *begin;
	const char *end;
} files[] = {
	{"/", "text/html; charset=utf-8", page_html, page_html_end},
	{"/page.css", "text/css; charset=utf-8", page_css, page_css_end},
	{"/page.js", "text/javascript; charset=utf-8", page_js, page_js_end},
};

/* Returns the cached answer, or else the entry to evict. */
static struct kept *find_kept_answer(struct web *web, const char *request)
{
	struct kept *oldest = &web->kept[0];

	for (size_t i = 0; i < KEPT; i++) {
		if (strcmp(web->kept[i].request, request) == 0)
			return &web->kept[i];
		if (web->kept[i].until_ns < oldest->until_ns)
			oldest = &web->kept[i];
	}
	return oldest;
}

/* A request from a click has an argument, and needs a fresh answer. */
static uint64_t keep_ns(const char *request, uint64_t took_ns)
{
	const uint64_t wanted = took_ns * KEEP_FACTOR;

	if (wanted < KEEP_NS || (strchr(request, ' ') && strncmp(request, "flows", 5) != 0))
		return KEEP_NS;
	return wanted < KEEP_MAX_NS ? wanted : KEEP_MAX_NS;
}

static int refresh_kept(struct web *web, struct kept *kept, const char *request)
{
	const uint64_t begin = monotonic_ns();
	int r;

	if (kept->text && strcmp(kept->request, request) == 0 && begin < kept->until_ns)
		return 0;
	free(TAKE_PTR(kept->text));
	r = ask(web->monitor, request, &kept->text, &kept->bytes);
	if (r < 0)
		return r;
	kept->until_ns = monotonic_ns() + keep_ns(request, monotonic_ns() - begin);
	strcpy(kept->request, request);
	return 0;
}

static void set_note(struct http_answer *answer, const char *complaints)
{
	size_t i = 0;

	for (; complaints[i] && i < sizeof(answer->note) - 1; i++)
		answer->note[i] =
			(char)(complaints[i] >= ' ' && complaints[i] < 127 ? complaints[i] : ' ');
	while (i && answer->note[i - 1] == ' ')
		i--;
	answer->note[i] = '\0';
}

/* "/api/rules/web1": the request "rules web1" */
static unsigned int answer_page_request(struct web *web, const char *path,
					struct http_answer *answer)
{
	char request[ASK_REQUEST_LEN], *slash;
	const char *json;
	struct kept *kept;
	int r;

	if (snprintf(request, sizeof(request), "%s", path) >= (int)sizeof(request))
		return 404;
	slash = strchr(request, '/');
	if (slash)
		*slash = ' ';
	kept = find_kept_answer(web, request);
	r = refresh_kept(web, kept, request);
	if (r < 0)
		return r == -EINVAL ? 404 : 503;
	json = kept->text + strlen(kept->text) + 1;
	if (json == kept->text + kept->bytes)
		return http_respond(answer, "text/plain; charset=utf-8", kept->text,
				    strlen(kept->text), 502);
	set_note(answer, kept->text);
	return http_respond(answer, "application/json", json,
			    (size_t)(kept->text + kept->bytes - json), 200);
}

/* Prevents DNS rebinding, by which a foreign page could read this one. */
static bool is_local(const char *host)
{
	static const char *const names[] = {"localhost", "127.0.0.1", "[::1]"};

	for (size_t i = 0; host && i < ARRAY_SIZE(names); i++) {
		const size_t length = strlen(names[i]);

		if (strncmp(host, names[i], length) == 0 &&
		    (host[length] == ':' || host[length] == '\0'))
			return true;
	}
	return false;
}

static unsigned int handle_web(void *data, const char *host, const char *path,
			       struct http_answer *answer)
{
	if (!is_local(host))
		return 403;
	for (size_t i = 0; i < ARRAY_SIZE(files); i++)
		if (strcmp(files[i].path, path) == 0)
			return http_respond(answer, files[i].type, files[i].begin,
					    (size_t)(files[i].end - files[i].begin), 200);
	if (strncmp(path, "/api/", 5) == 0)
		return answer_page_request(data, path + 5, answer);
	return 404;
}

static int speak_web(const char *address, int fd, int monitor)
{
	struct web web = {.monitor = monitor};

	log_info("the page is at http://%s/", address);
	return http_server_run(fd, handle_web, &web);
}

/* The page has no login, so only local users may reach it. */
static int open_loopback(const char *text)
{
	_cleanup_close_ int fd = endpoint_listen(text);
	struct sockaddr_storage address = {};
	const struct sockaddr_in *ip4 = (const void *)&address;
	const struct sockaddr_in6 *ip6 = (const void *)&address;
	socklen_t bytes = sizeof(address);

	if (fd < 0)
		return fd;
	if (getsockname(fd, (struct sockaddr *)&address, &bytes) < 0)
		return fail_errno(-errno, "%s", text);
	if (address.ss_family == AF_INET ? ntohl(ip4->sin_addr.s_addr) >> 24 == 127
					 : IN6_IS_ADDR_LOOPBACK(&ip6->sin6_addr))
		return TAKE_FD(fd);
	return fail(-EINVAL,
		    "%s: the page has no login, so it is served on loopback addresses only; put a "
		    "proxy with a login in front of it",
		    text);
}

const struct exporter exporter_web = {
	.name = "web",
	.help = "serve a page that shows the firewall, on a loopback address",
	.address = "127.0.0.1:9480",
	.open = open_loopback,
	.speak = speak_web,
	.requests = requests,
};
