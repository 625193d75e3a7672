// SPDX-License-Identifier: GPL-2.0
#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "control.h"
#include "file.h"
#include "json.h"
#include "loader/kernel/object.h"
#include "log.h"
#include "refusal.h"

#define VERIFIER_LOG	 "verifier.log"
#define LOG_BYTES_MOST	 (1U << 20) /* we keep the end, which has the cause */
#define PROGRAM_NAME_LEN 32

static const char *state_file_path(const char *state_dir, const char *file, char *path)
{
	snprintf(path, PATH_MAX, "%s/%s", state_dir, file);
	return path;
}

/* libbpf says "prog 'NAME': BPF program load failed: ...". */
static void find_program(const char *text, char name[PROGRAM_NAME_LEN])
{
	const char *failed = strstr(text, "': BPF program load failed"), *begin = failed;

	strcpy(name, "the datapath");
	while (begin && begin > text && begin[-1] != '\'')
		begin--;
	if (begin && failed - begin < PROGRAM_NAME_LEN)
		snprintf(name, PROGRAM_NAME_LEN, "%.*s", (int)(failed - begin), begin);
}

static const char *error_meaning(int error)
{
	switch (error) {
	case -E2BIG:
		return "it is too complex for this kernel's verifier";
	case -EACCES:
	case -EINVAL:
		return "this kernel's verifier does not find it safe";
	case -EPERM:
		return "this kernel does not permit it: look for lockdown mode and security "
		       "modules";
	case -ENOMEM:
		return "there is no memory";
	}
	return strerror(-error);
}

static void write_log(const char *state_dir, const char *text, char *path)
{
	size_t bytes = strlen(text), most = LOG_BYTES_MOST;
	int r = file_replace(state_file_path(state_dir, VERIFIER_LOG, path),
			     bytes > most ? text + bytes - most : text,
			     bytes > most ? most : bytes);

	if (r < 0)
		log_errno(r, "cannot write %s", path);
}

static void write_refusal(const struct instance *instance, const char *sentence, bool shut)
{
	_cleanup_json_ json_t *json = json_pack("{s:s, s:b}", "why", sentence, "shut", shut);
	_cleanup_free_ char *text = json ? json_dumps(json, JSON_INDENT(1)) : NULL;
	char path[PATH_MAX];

	log_error("%s", sentence);
	state_file_path(instance->run_dir, CONTROL_REFUSAL_FILE, path);
	if (!text || file_replace(path, text, strlen(text)) < 0)
		log_error("cannot write %s", path);
}

void refusal_tell_start(const struct instance *instance, const char *why, bool all)
{
	char sentence[PATH_MAX];

	snprintf(sentence, sizeof(sentence), "dfwd cannot start: %s. %s", why,
		 all ? "It cannot tell which devices had a vport, so the devices of all guests are "
		       "shut"
		     : "Vports that were enforced stay so, and the devices of all others are shut");
	/* A damaged file may have put any bytes into the message, and JSON takes only UTF-8. */
	for (char *letter = sentence; *letter; letter++)
		if (!isascii(*letter))
			*letter = '?';
	write_refusal(instance, sentence, true);
}

void refusal_tell(const struct object *object, const struct instance *instance, int error)
{
	const bool shut = !object->adopted && !object->joins;
	char program[PROGRAM_NAME_LEN], sentence[PATH_MAX + 512], log[PATH_MAX];
	struct utsname kernel = {};

	find_program(object->load_log, program);
	write_log(instance->state_dir, object->load_log, log);
	uname(&kernel);
	snprintf(sentence, sizeof(sentence),
		 "kernel %s refuses %s, since %s; %s: boot the kernel that worked before, or "
		 "install a dfw that is made for this one, and send %s to its developers",
		 kernel.release, program, error_meaning(error),
		 shut ? "the devices of all vports are shut" : "the former datapath goes on", log);
	write_refusal(instance, sentence, shut);
}

bool refusal_lasts(const struct object *object, int error)
{
	return object->load_log && error != -ENOMEM;
}

void refusal_forget(const struct instance *instance)
{
	char path[PATH_MAX];

	unlink(state_file_path(instance->run_dir, CONTROL_REFUSAL_FILE, path));
	unlink(state_file_path(instance->state_dir, VERIFIER_LOG, path));
}
