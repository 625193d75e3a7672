// SPDX-License-Identifier: GPL-2.0
/* Compiles seccomp filters with libseccomp. The callers load them: seccomp_load() would compile
 * again in each process, and needs seccomp(2), which systemd 252's @system-service lacks. */
#include <errno.h>
#include <fcntl.h>
#include <seccomp.h>

#include "common/system/syscall_rules.h"
#include "common/base/util.h"

#define API_WITH_KILL_PROCESS 3

static int export_program(scmp_filter_ctx filter, struct sock_fprog *program)
{
	static struct sock_filter *code;
	const size_t max_bytes = BPF_MAXINSNS * sizeof(*code);
	int ends[2], r;

	code = code ?: malloc(max_bytes);
	if (!code || pipe2(ends, O_CLOEXEC | O_NONBLOCK) < 0)
		return -errno;
	r = seccomp_export_bpf(filter, ends[1]);
	if (r == 0) {
		const ssize_t bytes = read(ends[0], code, max_bytes);

		if (bytes < 0)
			r = -errno;
		else
			*program = (struct sock_fprog){(size_t)bytes / sizeof(*code), code};
	}
	close(ends[0]);
	close(ends[1]);
	return r;
}

int syscall_rules_compile(const struct syscall_rule *rules, size_t nr, int default_error,
			  struct sock_fprog *program)
{
	scmp_filter_ctx filter;
	int r;

	seccomp_api_set(API_WITH_KILL_PROCESS); /* instead of probing with seccomp(2) */
	filter = seccomp_init(SCMP_ACT_ERRNO(default_error));
	if (!filter)
		return -ENOMEM;
	r = seccomp_attr_set(filter, SCMP_FLTATR_ACT_BADARCH, SCMP_ACT_KILL_PROCESS);
	for (const struct syscall_rule *rule = rules; r == 0 && rule < rules + nr; rule++) {
		const uint32_t action = rule->error ? SCMP_ACT_ERRNO(rule->error) : SCMP_ACT_ALLOW;
		const struct scmp_arg_cmp test = {rule->argument, SCMP_CMP_MASKED_EQ, rule->mask,
						  rule->value};

		r = seccomp_rule_add_array(filter, action, rule->call, rule->mask ? 1 : 0, &test);
	}
	if (r == 0)
		r = export_program(filter, program);
	seccomp_release(filter);
	return r;
}
