// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <bpf/bpf.h>
#include <bpf/libbpf.h>

#include "selftests/support/classifier/classifier.h"
#include "selftests/support/classifier/installer.h"
#include "loader/kernel/maps.h"
#include "loader/kernel/object.h"
#include "common/base/util.h"

struct classifier {
	struct bpf_object *object;
	struct object maps;
	const struct compiled *compiled;
	size_t nr; /* headers */
};

static int report_failure(const char *what, int r)
{
	fprintf(stderr, "classifier: %s: %s\n", what, strerror(-r));
	return r;
}

static int quiet(enum libbpf_print_level level, const char *format, va_list list)
{
	return level == LIBBPF_WARN ? vfprintf(stderr, format, list) : 0;
}

void classifier_close(struct classifier *classifier)
{
	if (!classifier)
		return;
	bpf_object__close(classifier->object);
	free(classifier);
}

static int map_of(const struct classifier *classifier, const char *name)
{
	return bpf_object__find_map_fd_by_name(classifier->object, name);
}

int classifier_open(const struct compiled *compiled, struct classifier **classifier)
{
	_cleanup_classifier_ struct classifier *new = calloc(1, sizeof(*new));
	const char *build = getenv("DFW_BUILD");
	char path[4096];
	int r;

	if (!new)
		return -ENOMEM;
	snprintf(path, sizeof(path), "%s/selftests/bench/classify.bpf.o", build ? build : "build");
	libbpf_set_print(quiet);
	new->object = installer_load(path, &new->maps);
	if (!new->object)
		return -EIO;
	new->compiled = compiled;
	r = installer_tables(&new->maps, compiled, 0, 0);
	if (r < 0)
		return report_failure("the kernel does not take the tables", r);
	*classifier = TAKE_PTR(new);
	return 0;
}

/* ---- Headers --------------------------------------------------------------------------------- */

int classifier_headers(struct classifier *classifier, const struct classify_header *headers,
		       size_t nr)
{
	const int map = map_of(classifier, "headers");
	int r = nr > CLASSIFY_HEADERS ? -E2BIG : 0;

	for (uint32_t i = 0; i < nr && r == 0; i++)
		r = map_put(map, &i, &headers[i]);
	if (r < 0)
		return report_failure("headers", r);
	classifier->nr = nr;
	return 0;
}

int classifier_remember(struct classifier *classifier, bool remember)
{
	int r = 0;

	for (uint32_t i = 0; i < classifier->compiled->nr_rulesets && r == 0; i++) {
		struct dfw_ruleset header = classifier->compiled->rulesets[i].header;

		header.serial = remember ? i + 1 : 0;
		r = bpf_map_update_elem(map_of(classifier, "rulesets"), &i, &header, BPF_ANY);
	}
	return r < 0 ? report_failure("rulesets", r) : 0;
}

static int run(const struct classifier *classifier, const char *name, size_t ruleset,
	       uint32_t *duration_ns)
{
	const struct classify_request request = {(uint32_t)ruleset, (uint32_t)classifier->nr};
	uint8_t packet[64] = {}; /* an Ethernet frame at least */
	LIBBPF_OPTS(bpf_test_run_opts, options, .data_in = packet, .data_size_in = sizeof(packet),
		    .repeat = 1);
	const struct bpf_program *program =
		bpf_object__find_program_by_name(classifier->object, name);
	int r;

	memcpy(packet, &request, sizeof(request));
	r = bpf_prog_test_run_opts(bpf_program__fd(program), &options);
	if (r == 0 && options.retval != classifier->nr)
		r = -EIO;
	if (r < 0)
		return report_failure(name, r);
	*duration_ns = options.duration;
	return 0;
}

int classifier_decide(struct classifier *classifier, size_t ruleset, uint32_t *verdicts)
{
	LIBBPF_OPTS(bpf_map_batch_opts, options);
	_cleanup_free_ uint32_t *keys = calloc(classifier->nr + 1, sizeof(*keys));
	uint32_t last, count = (uint32_t)classifier->nr, ns;
	int r = keys ? run(classifier, "run_classify", ruleset, &ns) : -ENOMEM;

	if (r < 0 || count == 0)
		return r;
	r = bpf_map_lookup_batch(map_of(classifier, "verdicts"), NULL, &last, keys, verdicts,
				 &count, &options);
	if (r == -ENOENT) /* the end of the map */
		r = 0;
	return r < 0 ? report_failure("verdicts", r) : 0;
}

int classifier_cost(struct classifier *classifier, size_t ruleset, unsigned int rounds, double *ns)
{
	double best[2] = {0, 0};

	for (unsigned int round = 0; round < 2 * rounds; round++) {
		static const char *const programs[] = {"run_touch", "run_classify"};
		uint32_t duration;
		int r = run(classifier, programs[round % 2], ruleset, &duration);

		if (r < 0)
			return r;
		if (round < 2 || duration < best[round % 2])
			best[round % 2] = duration;
	}
	*ns = classifier->nr ? (best[1] - best[0]) / (double)classifier->nr : 0;
	return 0;
}
