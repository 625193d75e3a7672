// SPDX-License-Identifier: GPL-2.0
/*
 * Real namespaces as the ground of world_year.c, see <ground.h>. This file replaces the calls for
 * tests of <kernel.h>, so the test starts the real programs on the real kernel.
 *
 * A machine is a network namespace and a mount namespace, with its own bpffs and folders. A power
 * cut discards both. Each VM and the wire is a tap, whose frames the test writes and reads. The
 * process 1 has the bridge between the hosts: selftests/cluster/year.sh prepares that.
 */
#include <fcntl.h>
#include <net/if.h>
#include <poll.h>
#include <sched.h>
#include <spawn.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <linux/if_tun.h>

#include "selftests/support/ground.h"
#include "selftests/support/kernel_sim/calls.h"
#include "selftests/support/kernel_sim/kernel.h"

#define SUBNET	  "10.99.0"
#define SWITCH	  "year-switch"
#define ARRIVE_MS 5 /* the kernel forwards a frame while it is written, so this is ample */

static struct machine {
	char *folder;
	int net, mounts;
	uint32_t wire;
	struct tap {
		uint32_t ifindex; /* 0: the place is free */
		int fd;
	} taps[MAX_DEVICES];
} machines[MAX_KERNELS], *here;

#define EACH_MACHINE(one) for (struct machine *one = machines; one->folder; one++)

static _Noreturn void bail_out(const char *what)
{
	printf("Bail out! %s: %m\n", what);
	exit(EXIT_FAILURE);
}

__attribute__((format(printf, 1, 2))) static void shell(const char *format, ...)
{
	char command[1024];
	va_list list;

	va_start(list, format);
	vsnprintf(command, sizeof(command), format, list);
	va_end(list);
	if (system(command) != 0)
		bail_out(command);
}

static int open_or_bail_out(const char *path, int flags)
{
	const int fd = open(path, flags | O_CLOEXEC);

	if (fd < 0)
		bail_out(path);
	return fd;
}

/* The test would preload the simulated kernel. */
int posix_spawn(pid_t *pid, const char *path, const posix_spawn_file_actions_t *actions,
		const posix_spawnattr_t *options, char *const arguments[],
		char *const environment[])
{
	(void)environment;
	return NEXT(posix_spawn)(pid, path, actions, options, arguments, environ);
}

/* ---- Machines -------------------------------------------------------------------------------- */

static int number_of(const struct machine *machine)
{
	return (int)(machine - machines) + 1;
}

static void enter(struct machine *machine)
{
	if (setns(machine->net, CLONE_NEWNET) < 0 || setns(machine->mounts, CLONE_NEWNS) < 0)
		bail_out("cannot enter a machine");
	here = machine;
}

static struct machine *machine_in(const char *folder)
{
	struct machine *machine = machines;

	while (machine->folder && strcmp(machine->folder, folder) != 0)
		machine++;
	return machine;
}

void kernel_enter(const char *folder)
{
	enter(machine_in(folder));
}

static void discard(struct machine *machine)
{
	shell("ip link del m%d", number_of(machine));
	for (struct tap *tap = machine->taps; tap < machine->taps + MAX_DEVICES; tap++)
		if (tap->ifindex)
			close(tap->fd);
	memset(machine->taps, 0, sizeof(machine->taps));
	close(machine->net);
	close(machine->mounts);
}

static void enter_switch(void)
{
	struct machine first = {.net = open_or_bail_out("/proc/1/ns/net", O_RDONLY),
				.mounts = open_or_bail_out("/proc/1/ns/mnt", O_RDONLY)};

	enter(&first);
	here = NULL;
	close(first.net);
	close(first.mounts);
}

int kernel_make(const char *folder, const char *object)
{
	struct machine *machine = machine_in(folder);
	const int number = number_of(machine);

	(void)object;
	enter_switch();
	if (machine->folder) {
		discard(machine);
	} else {
		machine->folder = strdup(folder);
		shell("cd %s && mkdir var && mount -t tmpfs -o size=64m disk var && "
		      "mkdir -p var/lib/dfw",
		      folder);
	}
	if (unshare(CLONE_NEWNET | CLONE_NEWNS) < 0)
		bail_out("cannot make a machine");
	machine->net = open_or_bail_out("/proc/self/ns/net", O_RDONLY);
	machine->mounts = open_or_bail_out("/proc/self/ns/mnt", O_RDONLY);
	here = machine;
	shell("mount -t bpf bpf /sys/fs/bpf && mount -t tmpfs run /run/dfw && "
	      "mount -t tmpfs etc /etc/dfw && mount --bind %s/var/lib/dfw /var/lib/dfw && "
	      "touch /etc/dfw/simulated.conf && "
	      "sysctl -qw net.ipv6.conf.default.disable_ipv6=1",
	      folder);
	shell("ip link set lo up && "
	      "ip link add m0 up address 02:99:00:00:00:%1$02x type veth peer name m%1$d netns 1 "
	      "&& "
	      "ip addr add " SUBNET ".%1$d/24 dev m0 && "
	      "nsenter -t 1 -n ip link set m%1$d master " SWITCH " up",
	      number);
	return 0;
}

const char *kernel_path(const char *path, char *buffer)
{
	(void)buffer;
	return path;
}

void kernel_collect(void)
{
}

/* ---- Devices --------------------------------------------------------------------------------- */

static struct tap *tap_of(uint32_t ifindex)
{
	for (struct tap *tap = here->taps; tap < here->taps + MAX_DEVICES; tap++)
		if (tap->ifindex == ifindex)
			return tap;
	bail_out("no such tap");
}

uint32_t kernel_add_device(const char *name)
{
	struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI};
	struct tap *tap = tap_of(0);

	snprintf(request.ifr_name, sizeof(request.ifr_name), "%s", name);
	tap->fd = open_or_bail_out("/dev/net/tun", O_RDWR | O_NONBLOCK);
	if (ioctl(tap->fd, TUNSETIFF, &request) < 0)
		bail_out(name);
	shell("ip link set %s master br0 up", name);
	return tap->ifindex = if_nametoindex(name);
}

/* The wire sends with the MACs of VMs too, so the bridge must not learn from it. */
uint32_t kernel_add_device_of(const char *name, const char *kind, uint32_t bridge)
{
	if (!bridge) {
		shell("ip link add %s up type %s mcast_snooping 0", name, kind);
		return if_nametoindex(name);
	}
	here->wire = kernel_add_device(name);
	shell("bridge link set dev %s learning off", name);
	return here->wire;
}

void kernel_remove_device(uint32_t ifindex)
{
	struct tap *tap = tap_of(ifindex);

	close(tap->fd);
	tap->ifindex = 0;
}

static bool passes(uint32_t ifindex, bool to_vm, const uint8_t *frame, size_t bytes)
{
	const int from = tap_of(to_vm ? here->wire : ifindex)->fd;
	struct pollfd to = {tap_of(to_vm ? ifindex : here->wire)->fd, POLLIN, 0};
	uint8_t got[2048];

	while (read(to.fd, got, sizeof(got)) > 0)
		;
	if (write(from, frame, bytes) != (ssize_t)bytes)
		bail_out("cannot send a frame");
	while (poll(&to, 1, ARRIVE_MS) > 0)
		if (read(to.fd, got, sizeof(got)) == (ssize_t)bytes &&
		    memcmp(got, frame, bytes) == 0)
			return true;
	return false;
}

/* ---- Faults ---------------------------------------------------------------------------------- */

static void begin(uint64_t seed, bool sleepy)
{
	(void)seed;
	(void)sleepy;
	if (if_nametoindex(SWITCH) == 0)
		bail_out("only selftests/cluster/year.sh can run this program");
}

static void part(bool (*parts)(const char *one, const char *other))
{
	struct machine *before = here;

	EACH_MACHINE (one) {
		char silent[256] = "";

		EACH_MACHINE (other)
			if (other != one && parts(one->folder, other->folder))
				sprintf(strchr(silent, '\0'), "ip saddr " SUBNET ".%d drop; ",
					number_of(other));
		enter(one);
		shell("nft 'table ip cut; flush table ip cut; "
		      "table ip cut { chain in { type filter hook input priority -300; %s }; }'",
		      silent);
	}
	enter(before);
}

static void fill_disk(bool full)
{
	shell(full ? "! cat /dev/zero 2>/dev/null >>%s/var/filler" : "rm -f %s/var/filler",
	      here->folder);
}

const struct ground ground = {
	.subnet = SUBNET, .passes = passes, .begin = begin, .part = part, .fill_disk = fill_disk};
