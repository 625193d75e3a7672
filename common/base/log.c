// SPDX-License-Identifier: GPL-2.0
/* Rate-limited logging, and the message that goes with a returned error code. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/hash.h"
#include "common/base/log.h"
#include "common/base/utf8.h"
#include "common/base/rate.h"

#define LOG_LINE_BYTES	 2048
#define FAILURE_BYTES	 8192 /* a refusal may list many findings */
#define KINDS		 1024
#define SUBJECTS	 4096
#define SUBJECT_BURST	 10
#define SUBJECT_A_SECOND 0.1
#define RESERVE_BURST	 100

static const char *log_ident = "dfw";
static int log_level = LOG_INFO;
static bool log_journal;
static struct {
	int r;
	unsigned long serial;
	char text[FAILURE_BYTES];
} failure;

static struct limited_format {
	const char *format; /* the message's format string; NULL in a free slot */
	struct rate rate;
	struct rate reserve; /* extra allowance for lines about a rarely logged subject */
	uint64_t left_out;
} *log_kinds; /* a hash table by the format's address; NULL while rate limiting is off */
static struct rate *log_subjects; /* by a hash of the format and the subject */
static uint64_t log_left_out;
static uint64_t log_reported_ns;

void log_init(const char *ident)
{
	log_ident = ident;
	log_journal = getenv("JOURNAL_STREAM") != NULL;
}

void log_set_level(int level)
{
	log_level = level;
}

const char *failure_text(int r)
{
	if (failure.r == r)
		return failure.text;
	return strerror(-r);
}

unsigned long failure_serial(int r)
{
	if (r && failure.r == r)
		return failure.serial;
	return 0;
}

void failure_forget(void)
{
	failure.r = 0;
}

/* ---- How much -------------------------------------------------------------------------------- */

void log_limit(void)
{
	log_kinds = calloc(KINDS, sizeof(*log_kinds));
	log_subjects = calloc(SUBJECTS, sizeof(*log_subjects));
}

/* Finds or adds the rate limiter of a format string. A program has fewer formats than KINDS; if the
 * table were full, formats would share a limiter. */
static struct limited_format *kind_of_message(const char *format)
{
	size_t first = ((uintptr_t)format >> 3) % KINDS, at = first;

	while (log_kinds[at].format && log_kinds[at].format != format) {
		at = (at + 1) % KINDS;
		if (at == first)
			break;
	}
	if (!log_kinds[at].format)
		log_kinds[at].format = format;
	return &log_kinds[at];
}

/* A line's subject is its text before the first ": ", such as a vport's name. Charges the line to
 * the rate limit for its subject and format, and returns whether it is within that limit. */
static bool subject_logs_little(const char *format, const char *line)
{
	const char *end = strstr(line, ": ");
	uint64_t hash;

	if (!end || !log_subjects)
		return false;
	hash = hash_bytes(hash_bytes(0, format, strlen(format)), line, (size_t)(end - line));
	return rate_take(&log_subjects[hash % SUBJECTS], monotonic_ns(), SUBJECT_A_SECOND,
			 SUBJECT_BURST);
}

static bool may_log(const char *format, const char *line)
{
	const bool logs_little = subject_logs_little(format, line);
	struct limited_format *kind;

	if (!log_kinds)
		return true;
	kind = kind_of_message(format);
	if (rate_take(&kind->rate, monotonic_ns(), LOG_A_SECOND, LOG_BURST))
		return true;
	if (logs_little && rate_take(&kind->reserve, monotonic_ns(), LOG_A_SECOND, RESERVE_BURST))
		return true;
	kind->left_out++;
	log_left_out++;
	return false;
}

void log_tell_left_out(void)
{
	uint64_t now = monotonic_ns();
	char line[LOG_LINE_BYTES];

	if (!log_left_out || now - log_reported_ns < LOG_TELL_S * SECOND_NS)
		return;
	log_reported_ns = now;
	log_left_out = 0;
	for (size_t i = 0; i < KINDS; i++) {
		struct limited_format *kind = &log_kinds[i];

		if (!kind->left_out)
			continue;
		snprintf(line, sizeof(line), "%llu lines were left out that look like \"%s\"",
			 (unsigned long long)kind->left_out, kind->format);
		kind->left_out = 0;
		log_unlimited(LOG_WARNING, line);
	}
}

/* ---- Lines ----------------------------------------------------------------------------------- */

void log_unlimited(int level, const char *text)
{
	char line[LOG_LINE_BYTES];

	if (level > log_level)
		return;
	snprintf(line, sizeof(line), "%s", text);
	hide_controls(line);
	if (log_journal)
		fprintf(stderr, "<%d>%s\n", level, line);
	else
		fprintf(stderr, "%s: %s\n", log_ident, line);
}

void log_at(int level, const char *format, ...)
{
	char line[LOG_LINE_BYTES];
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(line, sizeof(line), format, arguments);
	va_end(arguments);
	if (level <= log_level && may_log(format, line))
		log_unlimited(level, line);
}

static void log_with_errno(int r, const char *format, va_list arguments, char *line)
{
	size_t used;

	vsnprintf(line, LOG_LINE_BYTES, format, arguments);
	used = strlen(line);
	snprintf(line + used, LOG_LINE_BYTES - used, ": %s", strerror(-r));
	if (may_log(format, line))
		log_unlimited(LOG_ERR, line);
}

void log_errno(int r, const char *format, ...)
{
	char line[LOG_LINE_BYTES];
	va_list arguments;

	va_start(arguments, format);
	log_with_errno(r, format, arguments, line);
	va_end(arguments);
	failure_forget();
}

/* ---- Failures -------------------------------------------------------------------------------- */

static void set_failure(int level, int r, const char *format, va_list arguments)
{
	char line[FAILURE_BYTES];

	/* Format into a separate buffer, since failure.text may be among the arguments. */
	vsnprintf(line, sizeof(line), format, arguments);
	if (level <= log_level && may_log(format, line))
		log_unlimited(level, line);
	failure.r = r;
	failure.serial++;
	strcpy(failure.text, line);
}

int fail(int r, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	set_failure(LOG_ERR, r, format, arguments);
	va_end(arguments);
	return r;
}

int fail_quietly(int r, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	set_failure(LOG_DEBUG, r, format, arguments);
	va_end(arguments);
	return r;
}

int fail_errno(int r, const char *format, ...)
{
	char line[LOG_LINE_BYTES];
	va_list arguments;

	va_start(arguments, format);
	log_with_errno(r, format, arguments, line);
	va_end(arguments);
	if (failure.r != r) {
		failure.serial++;
		strcpy(failure.text, line);
	}
	failure.r = r;
	return r;
}
