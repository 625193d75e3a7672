// SPDX-License-Identifier: GPL-2.0
/* The names of directions, flow states, drop reasons, actions and IP protocols. */
#include <strings.h>

#include "libdfw/model/reasons.h"
#include "policy/language/words.h"
#include "common/base/util.h"
#include "libdfw/pins/view.h"

#define PROTOCOL_TEXT_LEN 16

const char *direction_name(unsigned int direction)
{
	return direction == DFW_IN ? "in" : "out";
}

const char *flow_state_name(uint8_t state)
{
	return string_or(word_name(state_words, state), "unknown");
}

const char *reason_name(uint8_t reason)
{
	return reason_texts[reason < DFW_REASON_COUNT ? reason : DFW_REASON_COUNT].name;
}

const char *action_name(uint8_t action)
{
	if (action == DFW_ACTION_NONE)
		return "none";
	return string_or(word_name(action_words, action), "unknown");
}

const char *protocol_name(uint8_t protocol, char *text)
{
	const char *name = word_name(protocol_words, protocol);

	if (name)
		return strcpy(text, name);
	snprintf(text, PROTOCOL_TEXT_LEN, "%u", protocol);
	return text;
}

int protocol_parse(const char *text)
{
	uint64_t number;

	for (const struct word *word = protocol_words; word->name; word++)
		if (strcasecmp(word->name, text) == 0)
			return word->value;
	if (strcasecmp(text, "icmpv6") == 0)
		return 58;
	if (number_parse(text, UINT8_MAX, &number) < 0)
		return -EINVAL;
	return (int)number;
}
