// SPDX-License-Identifier: GPL-2.0
/* Reads a pod's addresses from a CNI result, and finds those from which this node calls the pod. */
#include <arpa/inet.h>
#include <ifaddrs.h>

#include "common/base/addr.h"
#include "common/system/cni_result.h"
#include "common/base/json.h"
#include "common/base/log.h"

/* Replaces a destination by the source that the kernel chooses for it. No packet is sent. */
static bool find_source(struct sockaddr *address, socklen_t bytes)
{
	_cleanup_close_ int fd = socket(address->sa_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);

	return fd >= 0 && connect(fd, address, bytes) == 0 && getsockname(fd, address, &bytes) == 0;
}

/* Returns the source address that this node uses to reach `text`, or NULL without a route. */
static json_t *source_towards(const char *text)
{
	struct sockaddr_in6 ipv6 = {.sin6_family = AF_INET6, .sin6_port = htons(9)};
	struct sockaddr_in ipv4 = {.sin_family = AF_INET, .sin_port = htons(9)};
	char source[ADDR_TEXT_LEN];

	if (inet_pton(AF_INET, text, &ipv4.sin_addr) == 1 &&
	    find_source((struct sockaddr *)&ipv4, sizeof(ipv4)))
		return json_string(inet_ntop(AF_INET, &ipv4.sin_addr, source, sizeof(source)));
	if (inet_pton(AF_INET6, text, &ipv6.sin6_addr) == 1 &&
	    find_source((struct sockaddr *)&ipv6, sizeof(ipv6)))
		return json_string(inet_ntop(AF_INET6, &ipv6.sin6_addr, source, sizeof(source)));
	return NULL;
}

/* Whether this node has the address. For IPv6 the interfaces' addresses are searched, since a new
 * bridge's address is tentative at first, and a route lookup would not yet return it as the
 * source. */
static bool is_own_address(const json_t *text)
{
	struct ifaddrs *all;
	struct in6_addr address;
	bool found = false;

	if (inet_pton(AF_INET6, string_or(json_string_value(text), ""), &address) != 1) {
		_cleanup_json_ json_t *source =
			source_towards(string_or(json_string_value(text), ""));

		return json_equal(source, text);
	}
	if (getifaddrs(&all) < 0)
		return false;
	for (const struct ifaddrs *one = all; one; one = one->ifa_next)
		found |= one->ifa_addr && one->ifa_addr->sa_family == AF_INET6 &&
			 IN6_ARE_ADDR_EQUAL(&((struct sockaddr_in6 *)one->ifa_addr)->sin6_addr,
					    &address);
	freeifaddrs(all);
	return found;
}

int cni_result_addresses(json_t *nic, const json_t *result)
{
	const json_t *ip;
	size_t i;

	json_array_foreach (json_object_get(result, "ips"), i, ip) {
		const json_t *index = json_object_get(ip, "interface");
		const json_t *interface = json_array_get(json_object_get(result, "interfaces"),
							 (size_t)json_integer_value(index));
		const char *given = json_text_or(ip, "address", "");
		json_t *gateway = json_object_get(ip, "gateway");
		struct dfw_addr address;
		char text[ADDR_TEXT_LEN];

		if (index &&
		    strcmp(json_text_or(interface, "name", ""), json_text(nic, "interface")) != 0)
			continue;
		snprintf(text, sizeof(text), "%.*s", (int)strcspn(given, "/"), given);
		if (addr_parse(text, &address) < 0)
			return fail(-EINVAL, "prevResult: \"%s\" is no address", given);
		if (json_array_append_new(json_object_get(nic, "ips"),
					  json_string(addr_format(&address, text))) < 0)
			return -ENOMEM;
		json_array_append_new(json_object_get(nic, "cidrs"), json_string(given));
		json_array_append_new(json_object_get(nic, "node_ips"),
				      is_own_address(gateway) ? json_incref(gateway)
							      : source_towards(text));
	}
	return 0;
}
