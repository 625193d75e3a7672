// SPDX-License-Identifier: GPL-2.0
#include "filter.h"

#include "api/pins/view.h"

const char *check_end(const char *value)
{
	return vport_name_valid(value) ? NULL : check_prefix(value);
}

static bool is_number(const char *value)
{
	return !value[strspn(value, "0123456789")];
}

const char *check_named_port(const char *value)
{
	return is_number(value) || value[0] == '-' ? check_port(value) : NULL;
}

static json_t *as_text(const char *value)
{
	return value ? json_string_nocheck(value) : json_true();
}

static json_t *as_number(const char *value)
{
	return is_number(value) ? json_integer((json_int_t)number_value(value)) : as_text(value);
}

static json_t *as_duration(const char *value)
{
	return json_integer(duration_value_ms(value));
}

static json_t *as_seconds(const char *value)
{
	return json_integer((json_int_t)(seconds_value(value) * 1000));
}

json_t *filter_arguments(const struct invocation *call)
{
	static const struct {
		const char *option;
		const char *key;
		json_t *(*convert)(const char *value);
	} keys[] = {
		{"--vport", "vport", as_text},
		{"--proto", "proto", as_text},
		{"--addr", "addr", as_text},
		{"--from", "from", as_text},
		{"--to", "to", as_text},
		{"--tag", "tag", as_text},
		{"--port", "port", as_number},
		{"--service", "service", as_text},
		{"--numeric", "numeric", as_text},
		{"--state", "state", as_text},
		{"--rule", "rule", as_text},
		{"--reason", "reason", as_text},
		{"--older", "older_ms", as_duration},
		{"--younger", "younger_ms", as_duration},
		{"--since", "ago_ms", as_duration},
		{"--min-rate", "min_rate", as_number},
		{"--sort", "sort", as_text},
		{"--most", "most", as_number},
		{"--last", "last", as_number},
		{"--count", "count", as_number},
		{"--seconds", "ms", as_seconds},
		{"--force", "force", as_text},
		{"--verbose", "advice", as_text},
		{"--flows", "flows", as_text},
		{"--verdicts", "verdicts", as_text},
		{"--drops", "drops", as_text},
	};
	json_t *arguments = json_object();

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		if (given(call, keys[i].option))
			json_object_set_new(arguments, keys[i].key,
					    keys[i].convert(given_value(call, keys[i].option)));
	return arguments;
}
