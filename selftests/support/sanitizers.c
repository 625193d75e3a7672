// SPDX-License-Identifier: GPL-2.0
/* The sanitizers' options for the programs in build/sanitized. */

const char *__asan_default_options(void);
const char *__ubsan_default_options(void);

/*
 * A finding aborts, since a test could take exit status 1 for an expected refusal. The search for
 * leaks needs ptrace(2), which the daemons forbid themselves. They also forbid sigaltstack(2),
 * which the sanitizer would call in each new thread.
 */
const char *__asan_default_options(void)
{
	return "abort_on_error=1:detect_leaks=0:handle_sigill=1:handle_sigtrap=1:use_sigaltstack=0";
}

const char *__ubsan_default_options(void)
{
	return "abort_on_error=1:print_stacktrace=1";
}
