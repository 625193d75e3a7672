// SPDX-License-Identifier: GPL-2.0
/* Pins the tc programs, and reuses pinned ones if the build has not changed. */
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include <bpf/bpf.h>
#include <bpf/libbpf.h>

#include <dfw/maps.h>
#include <dfw/tail_calls.h>

#include "common/base/file.h"
#include "common/base/log.h"
#include "loader/kernel/maps.h"
#include "loader/kernel/programs.h"
#include "common/base/util.h"
#include "common/base/clock.h"

#define PROGRAM(name) {"dfw_" #name, #name, offsetof(struct programs, name)}

static const struct {
	const char *name;
	const char *pin;
	size_t offset;
} program_table[] = {
	PROGRAM(in),	   PROGRAM(out),     PROGRAM(sweep),	PROGRAM(exchange), PROGRAM(wire_in),
	PROGRAM(wire_out), PROGRAM(host_in), PROGRAM(host_out), PROGRAM(reclass),  PROGRAM(ips_in),
	PROGRAM(ips_out),  PROGRAM(bypass),  PROGRAM(path_end),
};

static int *program_fd(const struct programs *programs, size_t index)
{
	return (int *)((char *)programs + program_table[index].offset);
}

static const char *program_path(const char *pins, const char *build, const char *pin, char *path)
{
	snprintf(path, PATH_MAX, "%s/%s%s/%s", pins, build ? "builds/" : "programs",
		 string_or(build, ""), pin);
	return path;
}

static int loaded_program(const struct bpf_object *loaded, const char *name)
{
	const struct bpf_program *program = bpf_object__find_program_by_name(loaded, name);

	if (!program)
		return -ENOENT;
	return bpf_program__fd(program);
}

void programs_close(struct programs *programs)
{
	for (size_t i = 0; i < ARRAY_SIZE(program_table); i++)
		cleanup_close(program_fd(programs, i));
	cleanup_close(&programs->slow_path);
}

/* Returns the name of the program that a tail call reaches. */
static const char *called_program(enum dfw_tail_call call, bool nested)
{
	static const char *const names[DFW_PROGRAMS] = DFW_PROGRAM_NAMES;

	if (nested && call != DFW_PROGRAM_FAST && call != DFW_PROGRAM_BYPASS)
		return DFW_SLOW_PATH_NESTED;
	return names[call];
}

void programs_choose(struct bpf_object *opened, enum dfw_preemption preemption)
{
	const bool nested = preemption == DFW_PREEMPTION_NESTED;
	struct bpf_program *program;

	bpf_object__for_each_program(program, opened)
	{
		const char *name = bpf_program__name(program);

		for (enum dfw_tail_call call = 0; call < DFW_PROGRAMS; call++) {
			if (streq(name, called_program(call, nested)))
				bpf_program__set_autoload(program, true);
			else if (streq(name, called_program(call, !nested)))
				bpf_program__set_autoload(program, false);
		}
	}
}

int programs_link(const struct bpf_object *loaded)
{
	int map = bpf_object__find_map_fd_by_name(loaded, DFW_TAIL_CALL_MAP), r = map;
	const bool nested = loaded_program(loaded, DFW_SLOW_PATH_NESTED) >= 0;

	for (uint32_t i = 0; i < DFW_PROGRAMS && r >= 0; i++) {
		int program = loaded_program(loaded, called_program(i, nested));

		r = program < 0 ? program : map_put(map, &i, &program);
	}
	if (r < 0)
		return r;
	return map;
}

int programs_keep(const struct bpf_object *loaded, const char *pins, const char *build,
		  struct programs *programs)
{
	char path[PATH_MAX], aside[PATH_MAX], name[32];
	int map = programs_link(loaded), r;

	if (map < 0)
		return fail_errno(map, "cannot link the programs");
	/* A hook may still run the programs of an incomplete directory, so rename it instead of
	 * deleting it. */
	snprintf(name, sizeof(name), "broken-%llu", (unsigned long long)monotonic_ns());
	r = rename(program_path(pins, build, "", path), program_path(pins, name, "", aside));
	r = r < 0 && errno != ENOENT ? -errno : 0;
	if (r == 0)
		r = directory_make(path, 0700);
	if (r == 0)
		r = bpf_obj_pin(map, program_path(pins, build, DFW_TAIL_CALL_MAP, path));
	for (size_t i = 0; i < ARRAY_SIZE(program_table) && r == 0; i++)
		r = bpf_obj_pin(loaded_program(loaded, program_table[i].name),
				program_path(pins, build, program_table[i].pin, path));
	if (r == 0)
		r = programs_open(pins, build, programs, path);
	if (r < 0)
		return fail_errno(r, "%s", path);
	return 0;
}

int programs_open(const char *pins, const char *build, struct programs *programs, char *path)
{
	if (build) {
		programs->slow_path = pin_open(program_path(pins, build, DFW_TAIL_CALL_MAP, path));
		if (programs->slow_path < 0)
			return programs->slow_path;
	}
	for (size_t i = 0; i < ARRAY_SIZE(program_table); i++) {
		int fd = pin_open(program_path(pins, build, program_table[i].pin, path));

		if (fd < 0) {
			programs_close(programs);
			return fd;
		}
		*program_fd(programs, i) = fd;
	}
	return 0;
}

int programs_pin(const char *pins, const struct programs *programs)
{
	char path[PATH_MAX];
	int r = 0;

	for (size_t i = 0; i < ARRAY_SIZE(program_table) && r == 0; i++)
		r = pin_replace(*program_fd(programs, i),
				program_path(pins, NULL, program_table[i].pin, path));
	if (r < 0)
		return fail_errno(r, "cannot pin a program at %s", path);
	return 0;
}

int programs_restore_pins(const char *pins, const char *build, const struct programs *programs)
{
	char path[PATH_MAX];
	int nr = pin_restore(programs->slow_path,
			     program_path(pins, build, DFW_TAIL_CALL_MAP, path));

	for (size_t i = 0; i < ARRAY_SIZE(program_table); i++) {
		const int fd = *program_fd(programs, i);

		nr += pin_restore(fd, program_path(pins, build, program_table[i].pin, path));
		nr += pin_restore(fd, program_path(pins, NULL, program_table[i].pin, path));
	}
	return nr;
}

int programs_other_build(const char *pins, const char *build, char *path)
{
	_cleanup_folder_ DIR *builds = opendir(program_path(pins, "", "", path));
	const char *name;

	if (!builds)
		return -errno;
	while ((name = pin_folder_next(builds)) && strcmp(name, build) == 0)
		continue;
	if (name)
		program_path(pins, name, "", path);
	return name != NULL;
}
