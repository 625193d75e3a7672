// SPDX-License-Identifier: GPL-2.0
/* Reads the domains of libvirt's driver for QEMU from its files. So it needs no libvirtd, which a
 * hook must not call. libvirt replaces each file at once. */
#include <expat.h>
#include <limits.h>
#include <sys/inotify.h>

#include "import/firewall.h"
#include "follow/core/files.h"
#include "libvirt.h"

#define XML_DEPTH 64 /* deeper elements are left out */
#define METADATA  "urn:dfw vport"
/* The frames of these types of interfaces pass no device of the host. */
#define UNSEEN "hostdev user vhostuser vdpa mcast udp server client null vds"

/* ---- XML ------------------------------------------------------------------------------------- */

/* An element is a JSON object with its attributes, "<" for its name, ">" for its text, and "/" for
 * its children. */
struct xml_tree {
	json_t *open[XML_DEPTH + 1];
	size_t depth;
	bool failed;
};

static void xml_begins(void *data, const char *name, const char **attributes)
{
	struct xml_tree *tree = data;
	json_t *element;

	if (++tree->depth > XML_DEPTH)
		return;
	element = json_pack("{s:s, s:s, s:[]}", "<", name, ">", "", "/");
	for (; *attributes; attributes += 2)
		tree->failed |=
			json_object_set_new(element, attributes[0], json_string(attributes[1]));
	tree->failed |=
		json_array_append_new(json_object_get(tree->open[tree->depth - 1], "/"), element);
	tree->open[tree->depth] = tree->failed ? NULL : element;
}

static void xml_ends(void *data, const char *name)
{
	struct xml_tree *tree = data;

	(void)name;
	tree->depth--;
}

/* Only short texts are needed: names and uuids. */
static void xml_text(void *data, const char *text, int bytes)
{
	const struct xml_tree *tree = data;
	json_t *element = tree->depth > XML_DEPTH ? NULL : tree->open[tree->depth];
	const char *before = json_text_or(element, ">", "");

	if (element && strlen(before) < NAME_MAX)
		json_object_set_new(element, ">", json_pack("s+#", before, text, bytes));
}

static bool xml_is(const json_t *element, const char *name)
{
	return strcmp(json_text_or(element, "<", ""), name) == 0;
}

/* Returns the first child of that name, or NULL. */
static json_t *xml_child(const json_t *element, const char *name)
{
	json_t *child;
	size_t i;

	json_array_foreach (json_object_get(element, "/"), i, child)
		if (xml_is(child, name))
			return child;
	return NULL;
}

/* Returns the element of that name, which is the root or, in a file of a running object, its child.
 * NULL: there is none, or the text is no XML. */
static json_t *xml_read(const json_t *text, const char *name)
{
	_cleanup_json_ json_t *top = json_pack("{s:[]}", "/");
	XML_Parser parser = XML_ParserCreateNS(NULL, ' ');
	struct xml_tree tree = {.open = {top}};
	const json_t *root;

	if (!parser)
		return NULL;
	XML_SetUserData(parser, &tree);
	XML_SetElementHandler(parser, xml_begins, xml_ends);
	XML_SetCharacterDataHandler(parser, xml_text);
	tree.failed |= XML_Parse(parser, json_string_value(text) ?: "",
				 (int)json_string_length(text), true) != XML_STATUS_OK;
	XML_ParserFree(parser);
	root = json_array_get(json_object_get(top, "/"), 0);
	return tree.failed ? NULL : json_incref(xml_child(top, name) ?: xml_child(root, name));
}

/* ---- Networks and domains -------------------------------------------------------------------- */

static json_t *local_network(json_t *local, const char *kind, const char *name, json_t *value)
{
	char key[NAME_MAX + 16];

	snprintf(key, sizeof(key), "%s %s", kind, name ?: "");
	if (value && name)
		json_object_set(local, key, value);
	return json_object_get(local, key);
}

void libvirt_network(const json_t *xml, json_t *local)
{
	_cleanup_json_ json_t *network = xml_read(xml, "network"), *plain = NULL, *name = NULL;
	const char *bridge = json_text(xml_child(network, "bridge"), "name");

	/* A network without <forward> is isolated, and the mode is NAT unless it is given. */
	if (!bridge ||
	    strcmp(json_text_or(xml_child(network, "forward"), "mode", "nat"), "nat") != 0)
		return;
	plain = nic_vport_name(bridge + strspn(bridge, "_-:."), 0);
	name = json_pack("s+", "local/", json_string_value(plain));
	local_network(local, "network", json_text(xml_child(network, "name"), ">"), name);
	local_network(local, "bridge", bridge, name);
}

/* Returns the words of an attribute such as "a, b". */
static json_t *attribute_words(const char *text)
{
	json_t *words = json_array();

	for (size_t bytes; text && *(text += strspn(text, ", ")); text += bytes) {
		size_t end = bytes = strcspn(text, ",");

		while (text[end - 1] == ' ')
			end--;
		json_array_append_new(words, json_stringn(text, end));
	}
	return words;
}

static json_t *attribute_tags(const char *text)
{
	_cleanup_json_ json_t *words = attribute_words(text);
	json_t *tags = json_object(), *word;
	size_t i;

	json_array_foreach (words, i, word) {
		const char *tag = json_string_value(word), *value = strchrnul(tag, '=');

		json_object_setn_new(tags, tag, (size_t)(value - tag),
				     json_string(value + !!*value));
	}
	return tags;
}

/* Returns the VLANs whose tags reach the guest. A single <tag> is that of an access port. */
static json_t *trunk_vlans(const json_t *vlan)
{
	const json_t *tags = json_object_get(vlan, "/"), *tag;
	json_t *vlans = json_array();
	size_t i;

	if (strcmp(json_text_or(vlan, "trunk", ""), "yes") == 0 || json_array_size(tags) > 1)
		json_array_foreach (tags, i, tag)
			if (strcmp(json_text_or(tag, "nativeMode", ""), "untagged") != 0 &&
			    strcmp(json_text_or(tag, "id", "0"), "0") != 0)
				json_array_append(vlans, json_object_get(tag, "id"));
	return vlans;
}

struct domain_reading {
	const json_t *domain;
	json_t *local;
	const char *profile;
	json_t *vports;
	json_t *warnings;
	json_t *macs; /* MAC: the number of this text's NICs that have it */
	json_t *ids;  /* those that are done */
	const char *place;
};

/* Returns the guest's wishes for a NIC: its <card>, or else those for all. */
static const json_t *nic_wishes(const json_t *wishes, const char *mac)
{
	const json_t *nic;
	size_t i;

	json_array_foreach (json_object_get(wishes, "/"), i, nic)
		if (strcasecmp(json_text_or(nic, "mac", ""), mac) == 0)
			return nic;
	return NULL;
}

static json_t *interface_addresses(const json_t *interface, const char *wished)
{
	json_t *ips = attribute_words(wished), *parameter;
	const bool given = json_array_size(ips);
	size_t i;

	json_array_foreach (json_object_get(xml_child(interface, "filterref"), "/"), i, parameter)
		if (!given && strcmp(json_text_or(parameter, "name", ""), "IP") == 0)
			json_array_append(ips, json_object_get(parameter, "value"));
	/* "10.0.0.11/24" is an address, not a prefix. */
	json_array_foreach (ips, i, parameter)
		json_string_setn(parameter, json_string_value(parameter),
				 strcspn(json_string_value(parameter), "/"));
	return ips;
}

static json_t *interface_networks(const struct domain_reading *reading, const json_t *interface,
				  const char *wished)
{
	const json_t *source = xml_child(interface, "source");

	if (wished)
		return attribute_words(wished);
	return json_pack(
		"[O*]", local_network(reading->local, "network", json_text(source, "network"), NULL)
				?: local_network(reading->local, "bridge",
						 json_text(source, "bridge"), NULL));
}

static void read_interface(struct domain_reading *reading, const json_t *interface,
			   unsigned int nic)
{
	const json_t *actual = xml_child(interface, "actual") ?: interface;
	const json_t *all = xml_child(xml_child(reading->domain, "metadata"), METADATA), *own;
	const char *name = json_text_or(xml_child(reading->domain, "name"), ">", "");
	const char *mac = json_text(xml_child(interface, "mac"), "address");
	const char *type = json_text_or(actual, "type", "");
	const json_t *vlan = xml_child(actual, "vlan") ?: xml_child(interface, "vlan");
	const json_t *limit = xml_child(actual, "bandwidth") ?: xml_child(interface, "bandwidth");
	const char *uuid = json_text_or(xml_child(reading->domain, "uuid"), ">", name);
	/* libvirt lets the NICs of a guest have one MAC. Each has a tap that needs a vport. */
	const json_int_t twins = json_number(reading->macs, mac ?: "");
	_cleanup_json_ json_t *id = twins ? json_sprintf("%s/%s/%lld", uuid, mac ?: "", twins)
					  : json_sprintf("%s/%s", uuid, mac ?: "");

	json_object_set_new(reading->macs, mac ?: "", json_integer(twins + 1));
	if (strcmp(json_text_or(all, "enforce", ""), "no") == 0 ||
	    json_object_get(reading->ids, json_string_value(id) ?: ""))
		return;
	json_object_set(reading->ids, json_string_value(id), json_true());
	if (word_listed(UNSEEN, type))
		json_array_append_new(
			reading->warnings,
			json_sprintf("%s has a NIC of type %s, which dfw cannot filter", name,
				     type));
	if (!mac || word_listed(UNSEEN, type))
		return;
	own = nic_wishes(all, mac);
#define WISH(key) json_text_or(own, key, json_text(all, key))
	json_array_append_new(
		reading->vports,
		json_pack("{s:o, s:O, s:s*, s:[s], s:s, s:o, s:o, s:s, s:o, s:o, s:b}", "name",
			  nic_vport_name(name, nic), "id", id, "place", reading->place, "macs", mac,
			  "dev", json_text_or(xml_child(interface, "target"), "dev", ""), "ips",
			  interface_addresses(interface, json_text(own ?: all, "ip")), "tags",
			  attribute_tags(WISH("tag")), "profile",
			  *(WISH("profile") ?: "") ? WISH("profile") : reading->profile, "vlans",
			  WISH("vlan") ? attribute_words(WISH("vlan")) : trunk_vlans(vlan),
			  "networks", interface_networks(reading, interface, WISH("network")),
			  "limited", xml_child(limit, "outbound") != NULL));
#undef WISH
}

json_t *libvirt_domain(const json_t *live, const json_t *defined, const json_t *local,
		       const char *profile)
{
	_cleanup_json_ json_t *vports = json_array(), *warnings = json_array();
	_cleanup_json_ json_t *ids = json_object(), *uuid = NULL;
	_cleanup_json_ json_t *job = live ? xml_read(live, "job") : NULL;
	const bool arrives = strcmp(json_text_or(job, "async", ""), "migration in") == 0;
	const json_t *const texts[] = {live, defined}, *device;

	/* A NIC that only the definition has gets its vport before it is plugged in. */
	for (size_t k = 0; k < ARRAY_SIZE(texts); k++) {
		_cleanup_json_ json_t *domain = texts[k] ? xml_read(texts[k], "domain") : NULL;
		_cleanup_json_ json_t *macs = json_object();
		struct domain_reading reading = {
			domain, (json_t *)local,	   profile, vports, warnings, macs,
			ids,	arrives ? NULL : "defined"};
		unsigned int nic = 0;
		size_t i;

		if (!domain && texts[k] && !(k && live))
			return NULL;
		uuid = uuid ?: json_incref(json_object_get(xml_child(domain, "uuid"), ">"));
		json_array_foreach (json_object_get(xml_child(domain, "devices"), "/"), i, device)
			if (xml_is(device, "interface"))
				read_interface(&reading, device, nic++);
	}
	return json_pack("{s:O*, s:O, s:O}", "guest", uuid, "vports", vports, "warnings", warnings);
}

/* ---- The reader ------------------------------------------------------------------------------ */

enum libvirt_folder { DEFINED, RUNNING, NETWORKS_DEFINED, NETWORKS_RUNNING, LIBVIRT_FOLDERS };

struct libvirt {
	char folders[LIBVIRT_FOLDERS][PATH_MAX];
	char patterns[LIBVIRT_FOLDERS][PATH_MAX + 8];
	struct platform_files domains;
	struct platform_files networks;
	json_t *local;
	int inotify;
};

static int libvirt_open(struct follow *follow, void **state)
{
	static const char *const below[] = {"qemu", "qemu", "qemu/networks", "network"};
	const char *const roots[] = {follow_setting(follow, "etc", "/etc/libvirt"),
				     follow_setting(follow, "run", "/run/libvirt")};
	struct libvirt *libvirt = *state = calloc(1, sizeof(*libvirt));

	if (!libvirt)
		return fail_errno(-ENOMEM, "libvirt");
	libvirt->inotify = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
	follow_wake_on(follow, libvirt->inotify);
	for (size_t i = 0; i < LIBVIRT_FOLDERS; i++) {
		if (strpbrk(roots[i % 2], "*?[\\") || strlen(roots[i % 2]) > PATH_MAX / 2)
			return fail(-EINVAL, "%s: this folder has an odd name", roots[i % 2]);
		snprintf(libvirt->folders[i], PATH_MAX, "%s/%s", roots[i % 2], below[i]);
		snprintf(libvirt->patterns[i], PATH_MAX + 8, "%s/%s/*.xml", roots[i % 2], below[i]);
	}
	return 0;
}

static void libvirt_close(void *state)
{
	struct libvirt *libvirt = state;

	platform_files_free(&libvirt->domains);
	platform_files_free(&libvirt->networks);
	json_decref(libvirt->local);
	if (libvirt->inotify >= 0)
		close(libvirt->inotify);
	free(libvirt);
}

static int read_libvirt_networks(struct libvirt *libvirt)
{
	const int r = platform_files_scan(
		&libvirt->networks, (const char *[]){libvirt->patterns[NETWORKS_DEFINED],
						     libvirt->patterns[NETWORKS_RUNNING], NULL});
	const char *path;
	json_t *xml;

	if (r < 0 || !libvirt->networks.changed)
		return r;
	json_decref(libvirt->local);
	libvirt->local = json_object();
	json_object_foreach (libvirt->networks.texts, path, xml)
		libvirt_network(xml, libvirt->local);
	libvirt->networks.changed = false;
	libvirt->domains.changed = true;
	return 0;
}

static json_t *domain_xml(const struct libvirt *libvirt, enum libvirt_folder folder,
			  const char *file)
{
	char path[PATH_MAX + NAME_MAX + 2];

	snprintf(path, sizeof(path), "%s/%s", libvirt->folders[folder], file);
	return json_object_get(libvirt->domains.texts, path);
}

static int libvirt_read(struct follow *follow, void *state)
{
	struct libvirt *libvirt = state;
	char events[4096];
	const char *path;
	json_t *xml;
	int r;

	while (read(libvirt->inotify, events, sizeof(events)) > 0)
		;
	for (size_t i = 0; i < LIBVIRT_FOLDERS; i++)
		inotify_add_watch(libvirt->inotify, libvirt->folders[i],
				  IN_MOVE | IN_DELETE | IN_CLOSE_WRITE);
	r = read_libvirt_networks(libvirt)
		    ?: platform_files_scan(&libvirt->domains,
					   (const char *[]){libvirt->patterns[DEFINED],
							    libvirt->patterns[RUNNING], NULL});
	if (r == 0 && access(libvirt->folders[DEFINED], X_OK) < 0)
		return fail_errno(-errno, "%s", libvirt->folders[DEFINED]);
	if (r < 0 || !libvirt->domains.changed)
		return r;
	json_object_foreach (libvirt->domains.texts, path, xml) {
		const char *file = basename(path);
		_cleanup_json_ json_t *name =
			json_stringn(file, strlen(file) - 4) ?: ascii_json(file, strlen(file) - 4);
		json_t *live = domain_xml(libvirt, RUNNING, file);
		json_t *defined = domain_xml(libvirt, DEFINED, file);

		if (name &&
		    !follow_unchanged(follow, json_string_value(name),
				      json_pack("[O?, O?, O]", live, defined, libvirt->local)))
			follow_put(follow, json_string_value(name),
				   libvirt_domain(live, defined, libvirt->local,
						  follow_setting(follow, "profile", "default")));
	}
	follow_sweep(follow);
	libvirt->domains.changed = false;
	return 0;
}

/* libvirt gives its hook the XML on standard input. The domain has no file yet. */
static int libvirt_guest(struct follow *follow, void *state, const char *guest)
{
	struct libvirt *libvirt = state;
	_cleanup_free_ char *text = malloc(PLATFORM_FILE_BYTES);
	_cleanup_json_ json_t *xml =
		text ? json_stringn_nocheck(text, fread(text, 1, PLATFORM_FILE_BYTES, stdin))
		     : NULL;
	_cleanup_json_ json_t *name = ascii_json(guest, strlen(guest));
	const int r = read_libvirt_networks(libvirt);
	json_t *object = r == 0 && xml
				 ? libvirt_domain(xml, NULL, libvirt->local,
						  follow_setting(follow, "profile", "default"))
				 : NULL;

	if (!object)
		return r ?: fail(-EINVAL, "standard input has no XML of a domain");
	follow_put(follow, json_string_value(name) ?: "guest", object);
	return 0;
}

static int libvirt_setup(struct follow *follow, void *state)
{
	(void)follow, (void)state;
	puts("Install the hook, so that a guest runs only when it is filtered, and moves with its "
	     "flows:\n"
	     "  ln -s /usr/share/dfw/hooks/libvirt /etc/libvirt/hooks/qemu\n"
	     "  systemctl restart libvirtd\n"
	     "Guard the guests' bridges, so that a NIC that is plugged in waits for its vport:\n"
	     "  dfwctl bridge guard br0 --trust eno1");
	return 0;
}

const struct follow_reader libvirt_follower = {
	.name = "libvirt",
	.settings = "etc run profile",
	.open = libvirt_open,
	.read = libvirt_read,
	.close = libvirt_close,
	.guest = libvirt_guest,
	.setup = libvirt_setup,
};
