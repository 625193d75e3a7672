// SPDX-License-Identifier: GPL-2.0
/* Reads SELinux's mode, looks for dfw's policy module, and finds the denials that concern dfw. */
#include <fcntl.h>
#include <time.h>

#include "common/system/broker.h"
#include "ops/status/selinux.h"

/* The kernel lists no modules, but it lists their booleans. */
#define MODULE_BOOLEAN "/sys/fs/selinux/booleans/virt_use_dfw"
/* Without auditd, denials go to the kernel's log. */
#define AUDIT_LOG	 "/var/log/audit/audit.log"
#define KERNEL_LOG	 "/dev/kmsg"
#define LOG_TAIL_BYTES	 (8L << 20)
#define LOG_RECORD_BYTES 8192 /* the kernel's log refuses a read that is shorter than its record */
#define DENIAL_SECONDS	 3600

enum selinux_mode selinux_current_mode(void)
{
	_cleanup_close_ int fd = broker_open(SELINUX_ENFORCE_FILE, 0);
	char enforces;

	if (fd == -ENOENT)
		return SELINUX_DISABLED;
	/* If the file cannot be read, it is SELinux that forbids it. */
	if (fd < 0 || read(fd, &enforces, 1) != 1 || enforces != '0')
		return SELINUX_ENFORCING;
	return SELINUX_PERMISSIVE;
}

bool selinux_has_module(void)
{
	return access(MODULE_BOOLEAN, F_OK) == 0;
}

/* Opens the log that has the denials, at most LOG_TAIL_BYTES before its end. */
static int open_denials(void)
{
	int fd = open(AUDIT_LOG, O_RDONLY | O_CLOEXEC);

	if (fd >= 0) {
		lseek(fd, -LOG_TAIL_BYTES, SEEK_END); /* this fails for a shorter file */
		return fd;
	}
	fd = open(KERNEL_LOG, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	lseek(fd, 0, SEEK_DATA); /* skips what `dmesg --clear` has cleared */
	return fd;
}

/* Returns the part of a log's line that describes a denial, if that is recent and names dfw. */
static const char *recent_denial(const char *line)
{
	const char *stamp = strstr(line, "audit("), *denial = strstr(line, "avc:  denied ");

	if (!stamp || !denial || !strstr(denial, "dfw"))
		return NULL;
	if (strtoll(stamp + strlen("audit("), NULL, 10) < time(NULL) - DENIAL_SECONDS)
		return NULL;
	return denial + strlen("avc:  ");
}

static void judge_denials(struct findings at)
{
	char buffer[LOG_RECORD_BYTES], line[LOG_RECORD_BYTES], latest[512] = "";
	_cleanup_fclose_ FILE *log = fdopen(open_denials(), "r");
	size_t nr = 0;

	if (!log)
		return;
	setvbuf(log, buffer, _IOFBF, sizeof(buffer));
	while (fgets(line, sizeof(line), log)) {
		const char *denial = recent_denial(line);

		if (!denial)
			continue;
		nr++;
		/* auditd appends names after a group separator. */
		snprintf(latest, sizeof(latest), "%.*s", (int)strcspn(denial, "\x1d\n"), denial);
	}
	if (nr)
		add_problem(
			at, PROBLEM_SELINUX,
			"SELinux's denials that name dfw, in the last hour: %zu. The latest: %s",
			nr, latest);
}

void judge_selinux(struct findings at)
{
	if (selinux_current_mode() == SELINUX_DISABLED)
		return;
	if (!selinux_has_module() && access("/etc/libvirt", F_OK) == 0)
		add_problem(at, PROBLEM_SELINUX,
			    "SELinux lacks the policy module dfw, which libvirt's hook needs");
	judge_denials(at);
}
