/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_CHECK_H
#define SELFTESTS_CHECK_H

/*
 * Unit tests, one line each (TAP). The name states the expected behaviour:
 *
 *	int main(void)
 *	{
 *		TEST("an empty list has no first item") {
 *			CHECK(list_first(&list) == NULL);
 *			CHECK_EQ(list.nr, 0);
 *		}
 *		return check_done();
 *	}
 *
 * DFW_CASE=TEXT selects the first case whose name contains TEXT. A case may build on the state that
 * earlier ones have left, so those still run, but are reported only if they fail. Later cases do
 * not run.
 */

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static struct {
	const char *name;
	unsigned int nr;
	unsigned int failed;
	bool ok;
	bool broken;   /* any check has failed */
	bool finished; /* the case that DFW_CASE selects has run */
} check_state;

/* Returns the text that selects one case, or NULL if all cases run. */
static inline const char *check_selection(void)
{
	const char *text = getenv("DFW_CASE");

	return text && *text ? text : NULL;
}

static inline bool check_begin(const char *name)
{
	if (check_state.finished)
		return false;
	check_state.name = name;
	check_state.ok = true;
	return true;
}

static inline bool check_end(void)
{
	const char *selection = check_selection();

	if (selection) {
		check_state.finished = strstr(check_state.name, selection);
		if (!check_state.finished && check_state.ok)
			return false;
	}
	check_state.nr++;
	if (!check_state.ok)
		check_state.failed++;
	printf("%s %u - %s\n", check_state.ok ? "ok" : "not ok", check_state.nr, check_state.name);
	fflush(stdout);
	return false;
}

static inline bool check_that(bool holds, const char *file, int line, const char *condition)
{
	/* A check between two cases may depend on a case that was skipped. */
	if (!holds && !check_state.finished) {
		printf("# %s:%d: does not hold: %s\n", file, line, condition);
		check_state.ok = false;
		check_state.broken = true;
	}
	return holds;
}

static inline bool check_numbers(bool holds, intmax_t left, intmax_t right, const char *file,
				 int line, const char *comparison)
{
	if (!check_that(holds, file, line, comparison) && !check_state.finished)
		printf("#   left:  %jd\n#   right: %jd\n", left, right);
	return holds;
}

/*
 * Whether the test runs in the tier check of selftests/table, as it does when started by hand. A
 * slow test then runs fewer rounds, or leaves out its large cases.
 */
static inline bool check_quickly(void)
{
	const char *tier = getenv("DFW_TIER");

	return !tier || strcmp(tier, "check") == 0;
}

/* Prints the plan; for `return` in main. */
static inline int check_done(void)
{
	/* A check may fail outside a test, or in one that is left before its end. */
	if (check_state.broken && !check_state.failed) {
		check_state.name = check_state.name ? check_state.name : "the preparation";
		check_state.ok = false;
		check_end();
	}
	if (check_selection() && !check_state.finished) {
		printf("not ok %u - no case has \"%s\" in its name\n", ++check_state.nr,
		       check_selection());
		check_state.failed++;
	}
	printf("1..%u\n", check_state.nr);
	return check_state.failed ? EXIT_FAILURE : EXIT_SUCCESS;
}

#define TEST(name) for (bool check_once = check_begin(name); check_once; check_once = check_end())

/* Returns whether it holds, so that a test can stop where going on makes no sense. */
#define CHECK(condition) check_that((condition), __FILE__, __LINE__, #condition)
#define CHECK_TEXT(text, wanted)                 \
	(CHECK(strcmp((text), (wanted)) == 0) || \
	 (printf("#   is:     %s\n#   wanted: %s\n", (text), (wanted)), false))

/* These compare two integers, as signed ones of 64 bits. A failure prints both values. */
#define CHECK_EQ(left, right) CHECK_NUMBERS(left, ==, right, #left " == " #right)
#define CHECK_NE(left, right) CHECK_NUMBERS(left, !=, right, #left " != " #right)
#define CHECK_LT(left, right) CHECK_NUMBERS(left, <, right, #left " < " #right)
#define CHECK_LE(left, right) CHECK_NUMBERS(left, <=, right, #left " <= " #right)
#define CHECK_GT(left, right) CHECK_NUMBERS(left, >, right, #left " > " #right)
#define CHECK_GE(left, right) CHECK_NUMBERS(left, >=, right, #left " >= " #right)
#define CHECK_NUMBERS(left, relation, right, text)                                                \
	({                                                                                        \
		intmax_t check_left = (left);                                                     \
		intmax_t check_right = (right);                                                   \
                                                                                                  \
		check_numbers(check_left relation check_right, check_left, check_right, __FILE__, \
			      __LINE__, text);                                                    \
	})

#endif
