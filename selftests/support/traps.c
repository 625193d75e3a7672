// SPDX-License-Identifier: GPL-2.0
/* Undefined behaviour traps, by SIGILL or on arm64 by SIGTRAP. AddressSanitizer then prints the
 * stack, whose first line is the place. */

[[gnu::weak]] const char *__asan_default_options(void)
{
	return "handle_sigill=1:handle_sigtrap=1";
}
