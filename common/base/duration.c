// SPDX-License-Identifier: GPL-2.0
/* Formats durations and parses timestamps. */
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "common/base/duration.h"
#include "common/base/decimal.h"

static char *write_amount(char *text, int64_t amount, const char *unit)
{
	return stpcpy(decimal_write(text, (uint64_t)amount), unit);
}

static void write_two_digits(char *text, int64_t amount, const char *unit)
{
	if (amount < 10)
		*text++ = '0';
	write_amount(text, amount, unit);
}

const char *duration_text(int64_t ms, char *text)
{
	int64_t s = ms / 1000, m = s / 60, h = m / 60, d = h / 24;

	if (ms < 0)
		snprintf(text, DURATION_TEXT_LEN, "-");
	else if (ms < 1000)
		write_amount(text, ms, "ms");
	else if (s < 60)
		write_amount(text, s, "s");
	else if (m < 60)
		write_two_digits(write_amount(text, m, "m"), s % 60, "s");
	else if (h < 24)
		write_two_digits(write_amount(text, h, "h"), m % 60, "m");
	else
		write_two_digits(write_amount(text, d, "d"), h % 24, "h");
	return text;
}

int64_t time_parse_us(const char *text)
{
	unsigned int us = 0;
	struct tm tm = {};
	const char *rest = text ? strptime(text, "%Y-%m-%dT%H:%M:%S", &tm) : NULL;

	if (!rest)
		return 0;
	sscanf(rest, ".%6u", &us);
	return (int64_t)timegm(&tm) * 1000000 + us;
}
