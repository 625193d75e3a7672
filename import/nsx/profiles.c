// SPDX-License-Identifier: GPL-2.0
/* Translates what limits a rule of NSX beyond addresses and ports: its context profiles, and the
 * schedule of its section. */
#include <time.h>

#include "import/nsx/writer.h"
#include "common/base/util.h"
#include "policy/language/build.h"

#define SCHEDULER_FIELDS  \
	NSX_COMMON_FIELDS \
	"days start_date end_date start_time end_time recurring time_interval timezone"

/* ---- Context profiles ------------------------------------------------------------------------ */

/* Returns false unless each value is a host name that dfw takes. */
static bool add_domains(struct nsx_writer *writer, const json_t *values, json_t *domains)
{
	const json_t *value;
	size_t i;

	json_array_foreach (values, i, value) {
		const char *name = arena_lower(&writer->firewall->arena,
					       string_or(json_string_value(value), ""));

		if (!fqdn_valid(name))
			return false;
		json_array_append_new(domains, operand_json("fqdn", name, false));
	}
	return json_array_size(values) > 0;
}

/* A flow must have all attributes of one of the rule's profiles. So a profile without names lets
 * any destination pass. */
struct nsx_profiles nsx_profiles_of(struct nsx_writer *writer, const json_t *rule)
{
	const json_t *paths = json_object_get(rule, "profiles"), *attribute;
	_cleanup_json_ json_t *domains = json_array();
	struct nsx_profiles profiles = {};
	bool all_have_names = true;
	size_t j;

	if (nsx_is_any(paths))
		return profiles;
	for (size_t i = 0; i < MAX(json_array_size(paths), 1); i++) {
		const char *path = string_or(json_string_value(json_array_get(paths, i)), "?");
		const json_t *profile = nsx_find(&writer->export, "PolicyContextProfile", path);
		const json_t *attributes = json_object_get(profile, "attributes");
		bool has_names = false;

		json_array_foreach (attributes, j, attribute)
			if (nsx_text_is(attribute, "key", "DOMAIN_NAME") &&
			    add_domains(writer, json_object_get(attribute, "value"), domains))
				has_names = true;
		if (!has_names || json_array_size(attributes) > 1)
			profiles.unchecked = import_text(writer->firewall, "the context profile %s",
							 profile ? nsx_name(profile) : path);
		all_have_names &= has_names;
	}
	if (all_have_names)
		profiles.domains = arena_take_json(&writer->firewall->arena, TAKE_PTR(domains));
	return profiles;
}

void check_nsx_resolvers(struct firewall *firewall, const char *text)
{
	struct policy_errors errors = {};
	struct policy *policy = NULL;
	bool has_resolver = false;

	if (!strstr(text, " fqdn ") ||
	    document_parse((const char *[2]){text}, &policy, &errors) < 0) {
		policy_errors_free(&errors);
		return;
	}
	for (size_t i = 0; i < policy->nr_rules; i++)
		has_resolver |= policy->rules[i]->resolver;
	for (size_t i = 0; i < policy->nr_rules && !has_resolver; i++)
		if (policy->rules[i]->names)
			diagnose(firewall,
				 rule_denies(policy->rules[i]) ? RANK_WIDER : RANK_NARROWER,
				 policy->rules[i]->name,
				 "matches no name until a rule names the "
				 "resolvers: " RESOLVER_ADVICE);
	policy_free(policy);
}

/* ---- Schedules ------------------------------------------------------------------------------- */

/* Parses "12/24/2026" with "18:00" or "", in UTC. Returns 0 without a date, and -1 on an error. */
static time_t parse_moment(const char *date, const char *hour)
{
	struct tm moment = {};
	const char *rest = strptime(date, "%m/%d/%Y", &moment);

	if (!date[0])
		return 0;
	if (rest && !*rest && hour[0])
		rest = strptime(hour, "%H:%M", &moment);
	if (!rest || *rest)
		return -1;
	return timegm(&moment);
}

static const char *days_text(struct nsx_writer *writer, const json_t *days)
{
	struct arena *arena = &writer->firewall->arena;
	struct string_list names = {};
	const json_t *day;
	size_t i;

	json_array_foreach (days, i, day) {
		const char *name = string_or(json_string_value(day), "");

		if (!word_listed("MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY", name))
			return NULL;
		*list_push(arena, &names) = arena_lower(arena, arena_printf(arena, "%.3s", name));
	}
	return strings_joined(arena, &names, ", ");
}

static const char *hour_text(struct nsx_writer *writer, const json_t *interval, const char *key)
{
	struct tm hour = {};
	const char *rest = strptime(json_text_or(interval, key, ""), "%H:%M", &hour);

	if (!rest || *rest)
		return NULL;
	return import_text(writer->firewall, "%02d:%02d", hour.tm_hour, hour.tm_min);
}

/* Returns the text of `schedule`, "" for all times, or NULL if a field is malformed. */
static const char *weekly_text(struct nsx_writer *writer, const json_t *scheduler)
{
	const char *days = days_text(writer, json_object_get(scheduler, "days"));
	struct arena *arena = &writer->firewall->arena;
	struct string_list parts = {};
	const json_t *interval;
	size_t i;

	json_array_foreach (json_object_get(scheduler, "time_interval"), i, interval) {
		const char *start = hour_text(writer, interval, "start_interval");
		const char *end = hour_text(writer, interval, "end_interval");

		if (!days || !start || !end || streq(start, end))
			return NULL;
		*list_push(arena, &parts) =
			arena_printf(arena, "%s%s%s-%s", days, days[0] ? " " : "", start, end);
	}
	if (!parts.nr)
		return days;
	return strings_joined(arena, &parts, ", ");
}

/* The time zone LOCAL is that of the hosts, and ESXi always has UTC. */
struct nsx_times nsx_times_of(struct nsx_writer *writer, const json_t *section)
{
	const char *path = json_text_or(section, "scheduler_path", "");
	const json_t *scheduler = nsx_find(&writer->export, "PolicyFirewallScheduler", path);
	const bool recurs = !nsx_flag(scheduler, "recurring", false);
	const char *first_day = json_text_or(scheduler, "start_date", "");
	const char *last_day = json_text_or(scheduler, "end_date", "");
	const char *start_hour = "", *end_hour = "", *weekly = "";
	time_t start, end;
	struct nsx_times times = {};
	const char *fault = NULL;
	char until[32];

	if (!path[0])
		return times;
	if (recurs) {
		weekly = weekly_text(writer, scheduler);
	} else {
		start_hour = json_text_or(scheduler, "start_time", "");
		end_hour = json_text_or(scheduler, "end_time", "");
	}
	start = parse_moment(first_day, start_hour);
	end = parse_moment(last_day, end_hour);
	if (!scheduler)
		fault = "is not in the files";
	else if (!weekly || start < 0 || end < 0 || unknown_key(scheduler, SCHEDULER_FIELDS))
		fault = "has an unknown form";
	else if (start > time(NULL))
		fault = "has not begun";
	if (fault) {
		times.unsupported =
			import_text(writer->firewall, "the schedule %s, which %s", path, fault);
		return times;
	}
	if (weekly[0])
		times.schedule = weekly;
	if (end && !end_hour[0])
		end += 24 * 60 * 60;
	if (end && strftime(until, sizeof(until), "%Y-%m-%d %H:%M", gmtime(&end)))
		times.until = arena_strdup(&writer->firewall->arena, until);
	return times;
}
