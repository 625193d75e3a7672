// SPDX-License-Identifier: GPL-2.0
/* Formats quantities, and prints results as JSON. */
#include "ctl/cli/error_output.h"
#include "common/base/decimal.h"
#include "common/base/json.h"
#include "ctl/cli/output.h"

#define EXACT_BELOW 100000U

const char *quantity_text(uint64_t value, char *text)
{
	static const char units[] = "kMGTPE";
	double scaled = (double)value;
	size_t unit = 0;

	if (value < EXACT_BELOW || table_is_csv()) {
		decimal_write(text, value);
		return text;
	}
	/* Switch to the next unit at 999.95, which would be rounded to 1000.0. */
	for (scaled /= 1000; scaled >= 999.95 && unit + 1 < sizeof(units) - 1; unit++)
		scaled /= 1000;
	snprintf(text, QUANTITY_TEXT_LEN, "%.1f%c", scaled, units[unit]);
	return text;
}

const char *plural(int64_t number)
{
	return number == 1 ? "" : "s";
}

/* Returns the exit status after JSON could not be printed. A write error is reported when dfwctl
 * exits; any other failure is a lack of memory. */
static enum exit_status unprinted(void)
{
	if (ferror(stdout))
		return EXIT_FAILED;
	return no_memory();
}

/* JSON has been printed, or begun. */
static bool printed_json;

enum exit_status print_json(json_t *json)
{
	_cleanup_json_ json_t *owned = json;

	printed_json |= json != NULL;
	if (json_dumpf(owned, stdout, JSON_INDENT(2) | JSON_ENCODE_ANY) < 0)
		return unprinted();
	putchar('\n');
	return EXIT_DONE;
}

bool print_json_element(const json_t *element, size_t nr)
{
	printed_json = true;
	fputs(nr ? ",\n  " : "[\n  ", stdout);
	return json_dumpf(element, stdout, JSON_COMPACT) == 0;
}

enum exit_status end_json_array(size_t nr, bool failed)
{
	printed_json = true;
	puts(nr ? "\n]" : "[]");
	if (failed)
		return unprinted();
	return EXIT_DONE;
}

enum exit_status print_json_array(const json_t *array)
{
	bool failed = false;

	for (size_t i = 0; i < json_array_size(array); i++)
		failed |= !print_json_element(json_array_get(array, i), i);
	return end_json_array(json_array_size(array), failed);
}

void print_failure(enum exit_status status)
{
	if (!printed_json)
		print_json(error_output_json(status));
}
