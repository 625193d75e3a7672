// SPDX-License-Identifier: GPL-2.0
#include <arpa/inet.h>
#include <dlfcn.h>
#include <errno.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/addr.h"
#include "common/base/clock.h"
#include "selftests/bench/dpdk.h"
#include "common/base/util.h"

/* ---- The library's binary interface ---------------------------------------------------------- */

#define FIRST_ABI 23 /* Debian 12 */
#define LAST_ABI  26

enum field_kind { BY_PREFIX, BY_RANGE, BY_MASK };
enum { FIELDS = 5, MAX_FIELDS = 64 };

struct acl_shape {
	uint32_t categories;
	uint32_t nr_fields;
	struct {
		uint8_t kind, bytes, field, input;
		uint32_t offset;
	} fields[MAX_FIELDS];
	size_t max_bytes;
};

union acl_number {
	uint8_t u8;
	uint16_t u16;
	uint32_t u32;
	uint64_t u64;
};

struct acl_rule {
	uint32_t categories;
	int32_t priority; /* the highest wins */
	uint32_t verdict; /* not 0 */
	union acl_number fields[FIELDS][2];
};

struct acl_size {
	const char *name;
	int socket;
	uint32_t rule_bytes;
	uint32_t max_rules;
};

static struct {
	int (*rte_eal_init)(int argc, const char **argv);
	void *(*rte_acl_create)(const struct acl_size *size);
	int (*rte_acl_add_rules)(void *acl, const struct acl_rule *rules, uint32_t nr);
	int (*rte_acl_build)(void *acl, const struct acl_shape *shape);
	int (*rte_acl_classify)(const void *acl, const void **headers, uint32_t *verdicts,
				uint32_t nr, uint32_t categories);
	void (*rte_acl_free)(void *acl);
} library;

int dpdk_start(void)
{
	char name[32], cpu[32];
	const char *words[] = {"dpdk",	      "--no-huge", "-m", "3000",	   "--no-pci",
			       "--no-shconf", "--lcores",  cpu,	 "--no-telemetry", "--log-level=3"};
	const int ours = optind;
	void *handle = NULL;
	int r;

	for (int abi = FIRST_ABI; !handle && abi <= LAST_ABI; abi++) {
		snprintf(name, sizeof(name), "librte_acl.so.%d", abi);
		handle = dlopen(name, RTLD_NOW | RTLD_GLOBAL);
	}
#define FIND(function) (*(void **)&library.function = dlsym(handle, #function))
	if (!handle || !FIND(rte_eal_init) || !FIND(rte_acl_create) || !FIND(rte_acl_add_rules) ||
	    !FIND(rte_acl_build) || !FIND(rte_acl_classify) || !FIND(rte_acl_free)) {
		fprintf(stderr, "DPDK's classifier is missing: `apt-get install librte-acl%d`\n",
			FIRST_ABI);
		return -ENOPKG;
	}
#undef FIND
	snprintf(cpu, sizeof(cpu), "0@%d", sched_getcpu());
	/* DPDK uses getopt(3), too. */
	optind = 1;
	r = library.rte_eal_init(ARRAY_SIZE(words), words);
	optind = ours;
	return r < 0 ? -EIO : 0;
}

/* ---- Rules and packets ----------------------------------------------------------------------- */

/* Network byte order. */
struct dpdk_header {
	uint8_t protocol;
	uint32_t source, destination;
	uint16_t source_port, destination_port;
};

struct dpdk {
	void *acl;
	uint32_t nr_rules;
	size_t nr;
	struct dpdk_header headers[];
};

static uint32_t v4_word(const struct dfw_addr *address)
{
	uint32_t word;

	memcpy(&word, &address->bytes[12], sizeof(word));
	return word;
}

static struct acl_rule acl_rule(const struct rulegen_rule *rule, uint32_t index, uint32_t nr)
{
	const bool ports = !rule->any_protocol &&
			   (rule->protocol == IPPROTO_TCP || rule->protocol == IPPROTO_UDP);

	return (struct acl_rule){
		.categories = 1,
		.priority = (int32_t)(nr - index),
		.verdict = index + 1,
		.fields = {
			{{.u8 = rule->protocol}, {.u8 = rule->any_protocol ? 0 : UINT8_MAX}},
			{{.u32 = ntohl(v4_word(&rule->source))},
			 {.u32 = rule->source_bits - DFW_V4_PREFIX_BITS}},
			{{.u32 = ntohl(v4_word(&rule->destination))},
			 {.u32 = rule->destination_bits - DFW_V4_PREFIX_BITS}},
			{{.u16 = ports ? rule->source_low : 0},
			 {.u16 = ports ? rule->source_high : UINT16_MAX}},
			{{.u16 = ports ? rule->destination_low : 0},
			 {.u16 = ports ? rule->destination_high : UINT16_MAX}},
		}};
}

static int build(struct dpdk *dpdk, const struct rulegen_rule *rules)
{
	static const struct acl_shape shape = {
		.categories = 1,
		.nr_fields = FIELDS,
		.fields = {{BY_MASK, 1, 0, 0, offsetof(struct dpdk_header, protocol)},
			   {BY_PREFIX, 4, 1, 1, offsetof(struct dpdk_header, source)},
			   {BY_PREFIX, 4, 2, 2, offsetof(struct dpdk_header, destination)},
			   {BY_RANGE, 2, 3, 3, offsetof(struct dpdk_header, source_port)},
			   {BY_RANGE, 2, 4, 3, offsetof(struct dpdk_header, destination_port)}}};
	const struct acl_size size = {"bench", -1, sizeof(struct acl_rule), dpdk->nr_rules};
	int r = 0;

	dpdk->acl = library.rte_acl_create(&size);
	if (!dpdk->acl)
		return -ENOMEM;
	for (uint32_t i = 0; i < dpdk->nr_rules && r == 0; i++) {
		const struct acl_rule rule = acl_rule(&rules[i], i, dpdk->nr_rules);

		r = library.rte_acl_add_rules(dpdk->acl, &rule, 1);
	}
	return r ?: library.rte_acl_build(dpdk->acl, &shape);
}

struct dpdk *dpdk_open(const struct rulegen_rule *rules, size_t nr_rules,
		       const struct rulegen_packet *packets, size_t nr_packets)
{
	struct dpdk *dpdk = calloc(1, sizeof(*dpdk) + nr_packets * sizeof(dpdk->headers[0]));
	int r = -ENOMEM;

	if (dpdk) {
		dpdk->nr_rules = (uint32_t)nr_rules;
		dpdk->nr = nr_packets;
		r = build(dpdk, rules);
	}
	if (r < 0) {
		fprintf(stderr, "DPDK does not take the rules: %s\n", strerror(-r));
		dpdk_close(dpdk);
		return NULL;
	}
	for (size_t i = 0; i < nr_packets; i++)
		dpdk->headers[i] = (struct dpdk_header){
			packets[i].protocol, v4_word(&packets[i].source),
			v4_word(&packets[i].destination), htons(packets[i].source_port),
			htons(packets[i].destination_port)};
	return dpdk;
}

void dpdk_close(struct dpdk *dpdk)
{
	if (dpdk)
		library.rte_acl_free(dpdk->acl);
	free(dpdk);
}

double dpdk_decide(const struct dpdk *dpdk, uint32_t *verdicts)
{
	const uint64_t begin = monotonic_ns();
	uint64_t end;

	for (size_t i = 0; i < dpdk->nr; i++) {
		const void *header = &dpdk->headers[i];

		library.rte_acl_classify(dpdk->acl, &header, &verdicts[i], 1, 1);
	}
	end = monotonic_ns();
	for (size_t i = 0; i < dpdk->nr; i++)
		verdicts[i] = verdicts[i] ? verdicts[i] - 1 : dpdk->nr_rules;
	return (double)(end - begin) / (double)dpdk->nr;
}
