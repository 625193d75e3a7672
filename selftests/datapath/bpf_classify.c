// SPDX-License-Identifier: GPL-2.0
/*
 * Compares the classifier in the kernel with a linear scan of the rules. It uses generated rule
 * sets of ClassBench's shape, and ClassBench's own if DFW_CLASSBENCH names a folder of *.rules.
 */
#include <errno.h>
#include <glob.h>
#include <inttypes.h>

#include "common/base/addr.h"
#include "selftests/support/check.h"
#include "selftests/support/classifier/classifier.h"
#include "selftests/support/policy_files.h"
#include "selftests/support/classifier/rulegen.h"
#include "common/base/util.h"
#include "policy/language/model.h"

#define HEADERS 20000

/* The scan of a very large set takes long. */
static size_t headers_for(size_t nr_rules)
{
	return nr_rules > 10000 ? HEADERS / 10 : HEADERS;
}

static struct compiled *compile(const struct rulegen_rule *rules, size_t nr, enum row_form form,
				struct policy **policy)
{
	_cleanup_free_ char *text = NULL;
	struct policy_errors errors = {};
	struct compiled *compiled = NULL;
	struct dfw_addr address;
	const struct policy_vport vport = {
		.name = "p", .addresses = &address, .nr_addresses = 1, .here = true};

	addr_parse("192.0.2.1", &address);
	if (rulegen_text(rules, nr, &text) < 0)
		abort();
	*policy = must_parse(text);
	if (*policy) {
		(*policy)->options.row_form = form;
		policy_compile(*policy, &vport, 1, &compiled, &errors);
	}
	policy_errors_print(&errors, stdout);
	policy_errors_free(&errors);
	return compiled;
}

/* Makes headers on the edges of the rules. `wanted` gets the verdicts of a linear scan. */
static void make_headers(const struct rulegen_rule *rules, size_t nr,
			 struct classify_header *headers, uint32_t *wanted)
{
	struct rulegen generator;

	rulegen_seed(&generator, 3);
	for (size_t i = 0; i < headers_for(nr); i++) {
		struct rulegen_packet packet;

		rulegen_packet(&generator, rules, nr, &packet);
		wanted[i] = (uint32_t)rulegen_scan(rules, nr, &packet);
		headers[i] = (struct classify_header){
			.local = packet.destination,
			.remote = packet.source,
			.source_port = packet.source_port,
			.destination_port = packet.destination_port,
			.protocol = packet.protocol,
			.own = i & 1, /* an address that a rule names matches either way */
		};
	}
}

static bool compare(const struct compiled *compiled, const struct rulegen_rule *rules, size_t nr)
{
	_cleanup_free_ struct classify_header *headers = calloc(HEADERS, sizeof(*headers));
	_cleanup_free_ uint32_t *wanted = calloc(HEADERS, sizeof(*wanted));
	_cleanup_free_ uint32_t *verdicts = calloc(HEADERS, sizeof(*verdicts));
	_cleanup_classifier_ struct classifier *classifier = NULL;

	if (!headers || !wanted || !verdicts)
		abort();
	make_headers(rules, nr, headers, wanted);
	if (classifier_open(compiled, &classifier) < 0 ||
	    classifier_headers(classifier, headers, headers_for(nr)) < 0)
		return false;
	/* Three rounds: without the cache, with an empty cache, and with a filled one. */
	for (int round = 0; round < 3; round++) {
		if ((round == 1 && classifier_remember(classifier, true) < 0) ||
		    classifier_decide(classifier, compiled->vports[0].ruleset[DFW_IN], verdicts) <
			    0)
			return false;
		for (size_t i = 0; i < headers_for(nr); i++) {
			if (verdicts[i] == wanted[i])
				continue;
			printf("# round %d, header %zu: rule %" PRIu32 ", not %" PRIu32 "\n", round,
			       i, verdicts[i], wanted[i]);
			return false;
		}
	}
	return true;
}

static void test_rules(const char *name, const struct rulegen_rule *rules, size_t nr)
{
	char title[160];

	snprintf(title, sizeof(title), "%s: the kernel decides by %zu rules as a scan over them",
		 name, nr);
	TEST(title)
	{
		for (enum row_form form = ROWS_BY_CLASS; form <= ROWS_BY_PART; form++) {
			_cleanup_policy_ struct policy *policy = NULL;
			struct compiled *compiled = compile(rules, nr, form, &policy);

			if (CHECK(compiled))
				CHECK(compare(compiled, rules, nr));
			compiled_free(compiled);
		}
	}
}

static void test_generated(void)
{
	static const struct {
		const char *name;
		enum rulegen_kind kind;
		size_t nr;
	} sets[] = {
		{"access list of 10", RULEGEN_ACL, 10},
		{"access list", RULEGEN_ACL, 1500},
		{"firewall", RULEGEN_FW, 3000},
		{"chain", RULEGEN_IPC, 1025},
		{"large access list", RULEGEN_ACL, 10000},
		{"large firewall", RULEGEN_FW, 10000},
		{"large chain", RULEGEN_IPC, 10000},
		{"firewall with spans of four chunks", RULEGEN_FW, 33000},
	};

	for (size_t i = 0; i < ARRAY_SIZE(sets); i++) {
		_cleanup_free_ struct rulegen_rule *rules = calloc(sets[i].nr, sizeof(*rules));
		struct rulegen generator;

		if (!rules)
			abort();
		rulegen_seed(&generator, 11 + i);
		rulegen_make(&generator, sets[i].kind, rules, sets[i].nr);
		test_rules(sets[i].name, rules, sets[i].nr);
	}
}

static void test_classbench(void)
{
	const char *folder = getenv("DFW_CLASSBENCH");
	char pattern[4096];
	glob_t files;

	if (!folder) {
		printf("# ClassBench's own rule sets are left out: DFW_CLASSBENCH is not set\n");
		return;
	}
	/* The sets of 10,000 rules are left to `make check-long`. */
	snprintf(pattern, sizeof(pattern), "%s/*%s.rules", folder, check_quickly() ? "_1k" : "");
	if (glob(pattern, 0, NULL, &files) != 0) {
		printf("# %s: ClassBench's rule sets are not at hand\n", pattern);
		return;
	}
	for (size_t i = 0; i < files.gl_pathc; i++) {
		_cleanup_free_ struct rulegen_rule *rules = NULL;
		const char *name = strrchr(files.gl_pathv[i], '/') + 1;
		size_t nr = 0;

		if (rulegen_read(files.gl_pathv[i], &rules, &nr) == 0)
			test_rules(name, rules, nr);
	}
	globfree(&files);
}

int main(void)
{
	if (geteuid() != 0) {
		printf("ok 1 - the classifier in the kernel # SKIP needs root\n1..1\n");
		return 0;
	}
	test_generated();
	test_classbench();
	return check_done();
}
