/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_DEVICE_NAME_H
#define DFW_DEVICE_NAME_H

#include <net/if.h>
#include <stdbool.h>

/*
 * Linux allows almost any bytes in a device's name, but JSON holds only UTF-8. So dfw spells each
 * other byte as a slash and two hexadecimal digits: "tap/ff". No device's name has a slash. Names
 * have this spelling everywhere, except in requests to the kernel and in maps and pins.
 */
#define DEVICE_NAME_LEN (3 * (IF_NAMESIZE - 1) + 1)

/* Both take a name or a pattern in either form. One that is too long for a device stays as it is
 * in the first, and becomes "" in the second. */
const char *device_name_text(const char *name, char text[DEVICE_NAME_LEN]);
const char *device_name_bytes(const char *name, char bytes[IF_NAMESIZE]);

/* Whether the shell's pattern matches the name's bytes. */
bool device_name_matches(const char *pattern, const char *name);

/* Whether this is dfw's spelling of a name that the kernel accepts. `name` may be NULL. */
bool device_name_valid(const char *name);

#define UPLINK_FOLDER_LEN (sizeof("uplinks/") + IF_NAMESIZE)
/* The folder of an uplink's pins in that of the instance. `name` has either spelling. */
const char *uplink_folder(const char *name, char folder[UPLINK_FOLDER_LEN]);
/* The uplink's name as text, from the last part of its folder, which is overwritten. */
const char *uplink_of_folder(char *folder, char text[DEVICE_NAME_LEN]);

#endif
