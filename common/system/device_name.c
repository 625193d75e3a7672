// SPDX-License-Identifier: GPL-2.0
/* Converts between a network device's raw name and its escaped UTF-8 form. */
#include <ctype.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/system/device_name.h"
#include "common/base/utf8.h"

const char *device_name_bytes(const char *name, char bytes[IF_NAMESIZE])
{
	size_t nr = 0;

	for (; *name && nr < IF_NAMESIZE - 1; nr++) {
		const bool spelled = name[0] == '/' && name[1] && strchr("89abcdef", name[1]) &&
				     isxdigit((unsigned char)name[2]);

		if (spelled)
			bytes[nr] = (char)strtoul((char[]){name[1], name[2], '\0'}, NULL, 16);
		else
			bytes[nr] = name[0];
		name += spelled ? 3 : 1;
	}
	bytes[*name ? 0 : nr] = '\0';
	return bytes;
}

const char *device_name_text(const char *name, char text[DEVICE_NAME_LEN])
{
	char bytes[IF_NAMESIZE], *to = text;
	const unsigned char *at = (const unsigned char *)device_name_bytes(name, bytes);

	*to = '\0';
	if (!*at && *name)
		return name;
	while (*at) {
		const size_t length = character_length(at, strlen((const char *)at));

		to += length ? sprintf(to, "%.*s", (int)length, at) : sprintf(to, "/%02x", *at);
		at += length ?: 1;
	}
	return text;
}

static bool matches_template(const char *form, const char *name)
{
	while (*form) {
		if (strncmp(form, "%d", 2) == 0 && isdigit((unsigned char)*name)) {
			form += 2;
			name += strspn(name, "0123456789");
		} else if (*form++ != *name++) {
			return false;
		}
	}
	return !*name;
}

bool device_name_matches(const char *pattern, const char *name)
{
	char wanted[IF_NAMESIZE], bytes[IF_NAMESIZE];

	if (strstr(pattern, "%d"))
		return matches_template(pattern, name);
	return fnmatch(device_name_bytes(pattern, wanted), device_name_bytes(name, bytes), 0) == 0;
}

bool device_name_valid(const char *name)
{
	char bytes[IF_NAMESIZE], text[DEVICE_NAME_LEN];

	return name && *device_name_bytes(name, bytes) && !strpbrk(bytes, "/: \t\n\v\f\r") &&
	       strcmp(name, ".") != 0 && strcmp(name, "..") != 0 &&
	       strcmp(name, device_name_text(name, text)) == 0;
}

static char *replace_letter(char *text, char old, char new)
{
	for (char *at = text; (at = strchr(at, old));)
		*at = new;
	return text;
}

/* bpffs refuses a dot in a name. A colon takes its place, since no device's name has one. */
const char *uplink_folder(const char *name, char folder[UPLINK_FOLDER_LEN])
{
	device_name_bytes(name, stpcpy(folder, "uplinks/"));
	return replace_letter(folder, '.', ':');
}

const char *uplink_of_folder(char *folder, char text[DEVICE_NAME_LEN])
{
	return device_name_text(replace_letter(folder, ':', '.'), text);
}
