/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SYSCALL_RULES_H
#define DFW_SYSCALL_RULES_H

#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/syscall.h>

/* Matches a system call if the bits `mask` of an argument equal `value`. */
struct syscall_rule {
	int call;
	int error; /* the call's errno, or 0 to allow it */
	uint32_t argument, mask, value;
};

#define ALLOW(name)			{.call = SYS_##name}
#define ALLOW_IF(name, argument, value) {SYS_##name, 0, (argument), UINT32_MAX, (value)}

/* Makes a seccomp filter, under which calls without a rule fail with `default_error`, and those of
 * another ABI kill the process. The next call overwrites it. Returns 0 or a negative errno. */
int syscall_rules_compile(const struct syscall_rule *rules, size_t nr, int default_error,
			  struct sock_fprog *program);

#endif
