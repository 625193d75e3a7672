// SPDX-License-Identifier: GPL-2.0
/* Records why dfwd cannot start, for the log and for `dfwctl status`. */
#include <sys/param.h>
#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <bpf/libbpf.h>

#include "libdfw/control/control.h"
#include "common/encoding/record_file.h"
#include "common/base/file.h"
#include "common/base/json.h"
#include "loader/kernel/object.h"
#include "common/base/log.h"
#include "loader/state/refusal.h"

#define VERIFIER_LOG	 "verifier.log"
#define LOG_BYTES_MAX	 (1U << 20) /* a longer log is cut to its end, which shows the cause */
#define PROGRAM_NAME_LEN 32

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

/* A security module answers EACCES, as the verifier does. But the verifier also writes a log. */
static bool is_forbidden(const char *text, int error)
{
	return error == -EPERM || (error == -EACCES && !strstr(text, "\nprocessed "));
}

static const char *error_meaning(const char *text, int error)
{
	if (is_forbidden(text, error))
		return "dfwd is not permitted to load it";
	switch (error) {
	case -E2BIG:
		return "it is too complex for this kernel's verifier";
	case -EACCES:
	case -EINVAL:
		return "this kernel's verifier does not find it safe";
	case -ENOMEM:
		return "there is no memory";
	}
	return strerror(-error);
}

/* Returns advice for the error. The caller appends the path of the verifier's log. */
static const char *error_remedy(const char *text, int error)
{
	if (is_forbidden(text, error))
		return "let the security module or the seccomp filter allow dfwd to load BPF "
		       "programs, and start it again; the details are in";
	if (error == -ENOMEM)
		return "free memory or raise dfwd's limit, and start it again; the details are in";
	return "boot the kernel that worked before, or install a dfw that is made for this one, "
	       "and send its developers";
}

static void write_log(const struct instance *instance, const char *text, char *path)
{
	size_t bytes = strlen(text), max = LOG_BYTES_MAX;
	int r = file_replace(state_dir_path(instance, VERIFIER_LOG, path),
			     text + bytes - MIN(bytes, max), MIN(bytes, max));

	if (r < 0)
		log_errno(r, "cannot write %s", path);
}

static void write_refusal(const struct instance *instance, const char *sentence, bool blocked)
{
	_cleanup_json_ json_t *json = json_pack("{s:s, s:b}", "why", sentence, "blocked", blocked);
	char path[PATH_MAX];

	log_error("%s", sentence);
	run_dir_path(instance, CONTROL_REFUSAL_FILE, path);
	if (!json || json_save(path, json, JSON_INDENT(1)) < 0)
		log_error("cannot write %s", path);
}

void refusal_tell_start(const struct instance *instance, const char *why, bool all)
{
	char sentence[PATH_MAX];

	snprintf(sentence, sizeof(sentence), "dfwd cannot start: %s. %s", why,
		 all ? "It cannot tell which devices had a vport, so the devices of all guests are "
		       "blocked"
		     : "Vports that were enforced stay so, and the devices of all others are "
		       "blocked");
	/* A damaged file may have put any bytes into the message, and JSON takes only UTF-8. */
	for (char *letter = sentence; *letter; letter++)
		if (!isascii(*letter))
			*letter = '?';
	write_refusal(instance, sentence, true);
}

static const char *enforcement_text(bool has_previous_datapath, bool blocked)
{
	if (has_previous_datapath)
		return "the previous datapath goes on";
	if (blocked)
		return "the devices of all vports are blocked";
	return "no program loads at all, so the devices of vports are OPEN";
}

void refusal_tell(const struct object *object, const struct instance *instance, int error)
{
	const bool previous = object->reopened || object->joins;
	/* Devices can be blocked only if the kernel loads any BPF program at all. */
	const bool blocked =
		!previous && libbpf_probe_bpf_prog_type(BPF_PROG_TYPE_SCHED_CLS, NULL) > 0;
	const char *state = enforcement_text(previous, blocked);
	char program[PROGRAM_NAME_LEN], sentence[PATH_MAX + 512], log[PATH_MAX];
	struct utsname kernel = {};

	find_program(object->load_log, program);
	write_log(instance, object->load_log, log);
	uname(&kernel);
	snprintf(sentence, sizeof(sentence), "kernel %s refuses %s, since %s; %s: %s %s",
		 kernel.release, program, error_meaning(object->load_log, error), state,
		 error_remedy(object->load_log, error), log);
	write_refusal(instance, sentence, blocked);
}

bool refusal_lasts(const struct object *object, int error)
{
	return object->load_log && error != -ENOMEM;
}

void refusal_forget(const struct instance *instance)
{
	char path[PATH_MAX];

	unlink(run_dir_path(instance, CONTROL_REFUSAL_FILE, path));
	unlink(state_dir_path(instance, VERIFIER_LOG, path));
}
