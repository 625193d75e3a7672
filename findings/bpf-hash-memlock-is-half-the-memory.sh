#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# Linux 6.12.122 (Debian 12): a BPF hash without preallocation may take twice the memory that it
# reports, and an empty one takes an element for each CPU.
#
# `memlock`, which bpftool prints, counts the elements in use by their size. But each element comes
# from kmalloc, which rounds up to a power of two, and the kernel adds 64 bytes to a value with a
# short key. So a value of one page takes two pages. The allocator also sets one such element aside
# for each possible CPU when the map is made. `memlock` shows neither.
#
# Output seen with four CPUs, in bytes by `memlock` and by the slab's growth:
#   value 4032 element: memlock 4112 slab 4106
#   value 4096 element: memlock 4176 slab 8208
#   value 4032 empty-map: memlock 976 slab 18907
#
# Needs Debian with gcc, cpio, qemu-system-x86, apt-get and dpkg-deb. Exit status 1: Linux behaves
# differently now.
set -euo pipefail
PACKAGE=linux-image-6.12.122+deb12-cloud-amd64-unsigned=6.12.122-1~deb12u1
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
chmod 755 .
apt-get -o APT::Sandbox::User=root download -qq "$PACKAGE" >/dev/null
dpkg-deb --fsys-tarfile ./*.deb | tar x ./boot

cat >init.c <<'EOC'
#include <linux/bpf.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/reboot.h>
#include <sys/syscall.h>
#include <unistd.h>

static long number(const char *path, const char *format)
{
	FILE *file = fopen(path, "r");
	char line[256];
	long found = 0;

	while (file && fgets(line, sizeof(line), file))
		sscanf(line, format, &found);
	if (file)
		fclose(file);
	return found;
}

static long slab(void)
{
	sleep(2); /* the counters of each CPU are added up once a second */
	return 1024 * number("/proc/meminfo", "Slab: %ld");
}

/* Prints the bytes for each element, or for each map if they stay empty. */
static void measure(int maps, int elements, int bytes)
{
	static char value[4096], path[64];
	long before = slab(), said = 0, each = elements ? elements : maps;

	while (maps--) {
		union bpf_attr map = {.map_type = BPF_MAP_TYPE_HASH, .key_size = 4,
				      .value_size = bytes, .max_entries = elements + 1,
				      .map_flags = BPF_F_NO_PREALLOC};
		int fd = syscall(SYS_bpf, BPF_MAP_CREATE, &map, sizeof(map));

		for (int key = 0; key < elements; key++) {
			static union bpf_attr put;

			put.map_fd = fd;
			put.key = (long)&key;
			put.value = (long)value;
			syscall(SYS_bpf, BPF_MAP_UPDATE_ELEM, &put, sizeof(put));
		}
		sprintf(path, "/proc/self/fdinfo/%d", fd);
		said += number(path, "memlock: %ld");
	}
	printf("\nvalue %d %s: memlock %ld slab %ld\n", bytes, elements ? "element" : "empty-map",
	       said / each, (slab() - before) / each);
}

int main(void)
{
	mount("proc", "/proc", "proc", 0, NULL);
	measure(1, 4000, 4032);
	measure(1, 4000, 4096);
	measure(500, 0, 4032);
	sleep(1);
	return reboot(RB_AUTOBOOT);
}
EOC
gcc -O1 -static init.c -o init
mkdir proc
printf 'init\nproc\n' | cpio --quiet -o -H newc >initrd
timeout 300 qemu-system-x86_64 -m 512 -smp 4 -nographic -no-reboot -nic none -initrd initrd \
    -kernel boot/vmlinuz-* -append 'console=ttyS0 quiet panic=-1' </dev/null |
    tr -d '\r' | grep -a '^value' | tee out
awk 'NR == 1 && $7 < 1.1 * $5 || NR == 2 && $7 > 1.9 * $5 || NR == 3 && $7 - $5 > 15000 { n++ }
    END { exit n != 3 }' out || { echo "memlock and the slab differ otherwise now"; exit 1; }
