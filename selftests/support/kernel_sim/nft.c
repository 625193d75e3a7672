// SPDX-License-Identifier: GPL-2.0
/* Replaces nft(8) for the table of guarded bridges, see loader/guards/bridge_guard.h. The table's
 * text is a file in the kernel's folder. Commands that change its set are appended. */
#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "loader/kernel/nft.h"
#include "selftests/support/kernel_sim/calls.h"
#include "selftests/support/kernel_sim/kernel.h"

#define MAX_ARGUMENTS 32

static const char *table_path(char *path)
{
	snprintf(path, PATH_MAX, "%s/nft", getenv(KERNEL_FOLDER));
	return path;
}

bool kernel_has_table(void)
{
	char path[PATH_MAX];

	return access(table_path(path), F_OK) == 0;
}

void kernel_delete_table(void)
{
	char path[PATH_MAX];

	unlink(table_path(path));
}

static void copy(FILE *from, FILE *to)
{
	char line[4096];

	while (fgets(line, sizeof(line), from))
		fputs(line, to);
}

static bool is_for_bridges(FILE *script)
{
	char line[4096];
	bool found = false;

	while (!found && fgets(line, sizeof(line), script))
		found = strstr(line, " bridge dfw-");
	fseek(script, 0, SEEK_SET);
	return found;
}

static int run(const char *script)
{
	FILE *from = fopen(script, "re"), *to;
	char word[16] = {}, path[PATH_MAX];
	const char *mode;

	if (!from)
		return -errno;
	if (!is_for_bridges(from)) {
		fclose(from);
		return 0;
	}
	mode = fscanf(from, "%15s", word) == 1 && strcmp(word, "flush") == 0 ? "ae" : "we";
	fseek(from, 0, SEEK_SET);
	if ((to = fopen(table_path(path), mode))) {
		copy(from, to);
		fclose(to);
	}
	fclose(from);
	return 0;
}

/* Other tools, such as tar, are the real ones. They get the redirected paths as arguments. */
int posix_spawnp(pid_t *pid, const char *file, const posix_spawn_file_actions_t *actions,
		 const posix_spawnattr_t *attributes, char *const arguments[],
		 char *const environment[])
{
	const bool nft = strcmp(file, "/bin/sh") == 0 && strstr(arguments[2], "| nft -f -");
	char *words[MAX_ARGUMENTS + 1] = {}, paths[MAX_ARGUMENTS][PATH_MAX];

	if (nft)
		count_call();
	if (nft && world && run(arguments[3]) < 0)
		return EIO;
	/* No world may change this machine's SELinux policy. */
	if (strstr(file, "/selinux/module"))
		return ENOENT;
	for (size_t i = 0; arguments[i]; i++) {
		if (i == MAX_ARGUMENTS)
			return E2BIG;
		words[i] = (char *)kernel_path(arguments[i], paths[i]);
	}
	return NEXT(posix_spawnp)(pid, nft && world ? "true" : file, actions, attributes, words,
				  environment);
}

/* Whether a rule's comparison such as `iifname "tap*"` holds for the name, or is absent. */
static bool name_matches(const char *rule, const char *keyword, const char *name)
{
	const char *comparison = strstr(rule, keyword);
	char pattern[32], mask[32];

	if (comparison &&
	    sscanf(comparison, "%*s & \"%31[^\"]\" == \"%31[^\"]", mask, pattern) == 2) {
		for (size_t i = 0; mask[i]; i++)
			if ((name[i] & mask[i]) != pattern[i])
				return false;
		return true;
	}
	if (!comparison || sscanf(comparison, "%*s \"%31[^\"]", pattern) != 1)
		return true;
	return fnmatch(pattern, name, 0) == 0;
}

/* Whether the line is a rule or a set's element that drops the frames from a device. */
static bool drops_sender(const char *line, const struct device *device)
{
	const struct device *bridge = device_of(device->bridge);

	if (bridge && strstr(line, " guests { \""))
		return name_matches(line, "{", device->name);
	if (!bridge || strstr(line, "@guests") || !strstr(line, " drop\n") ||
	    strstr(line, "oifname") || strstr(line, "obrname"))
		return false;
	return name_matches(line, "iifname", device->name) &&
	       name_matches(line, "ibrname", bridge->name);
}

/* Whether the line is the rule that lets the device's group pass. */
static bool spares_group(const char *line, const struct device *device)
{
	unsigned int group;

	return sscanf(line, " iifgroup != %u", &group) == 1 && group == device->group;
}

bool kernel_lets_speak(uint32_t ifindex)
{
	char path[PATH_MAX], line[4096];
	FILE *file = fopen(table_path(path), "re");
	bool found = false, is_covered = false, in_group = false;

	while (file && fgets(line, sizeof(line), file)) {
		const char *list = strstr(line, "set") || strstr(line, "element")
					   ? strstr(line, " open")
					   : NULL;

		is_covered |= drops_sender(line, device_of(ifindex));
		in_group |= spares_group(line, device_of(ifindex));
		if (!list)
			continue;
		found = false;
		while ((list = strpbrk(list, "0123456789"))) {
			char *end;

			found |= strtoul(list, &end, 10) == nft_index(ifindex);
			list = end;
		}
	}
	if (file)
		fclose(file);
	return in_group || found || !is_covered;
}
