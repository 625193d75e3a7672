/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_DEVICE_NAME_H
#define DFW_DEVICE_NAME_H

#include <net/if.h>

/* Linux allows almost any bytes in a network device's name, but JSON holds only UTF-8. So dfw
 * escapes each byte that is not valid UTF-8 as a slash and two hexadecimal digits: "tap/ff". No
 * real name has a slash. Names are escaped everywhere, except in requests to the kernel, in BPF
 * maps and in bpffs paths. */
#define DEVICE_NAME_LEN (3 * (IF_NAMESIZE - 1) + 1)

/* These convert a name or pattern to the escaped and to the raw form, and accept either form. If
 * the name is too long for a device, the first returns it unchanged and the second returns "". */
const char *device_name_text(const char *name, char text[DEVICE_NAME_LEN]);
const char *device_name_bytes(const char *name, char bytes[IF_NAMESIZE]);

/* Whether the shell's pattern matches the name's bytes. If the pattern has "%d", that matches a
 * number, and all else is literal. */
bool device_name_matches(const char *pattern, const char *name);

/* Whether this is the escaped form of a name that the kernel accepts. `name` may be NULL. */
bool device_name_valid(const char *name);

#define UPLINK_FOLDER_LEN (sizeof("uplinks/") + IF_NAMESIZE)
/* Returns the bpffs directory of an uplink's pinned objects, relative to that of the dfw instance.
 * `name` may be raw or escaped. */
const char *uplink_folder(const char *name, char folder[UPLINK_FOLDER_LEN]);
/* Returns an uplink's escaped name, given the last component of its pin directory. Overwrites
 * `folder`. */
const char *uplink_of_folder(char *folder, char text[DEVICE_NAME_LEN]);

#endif
