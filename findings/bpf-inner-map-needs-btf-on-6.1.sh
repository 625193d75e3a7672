#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# Linux 6.1.195 (Debian 12): a map of maps refuses an inner map that differs from its template only
# in having no BTF, if the value is a struct. With a plain number as the value it takes such a map.
# Linux 6.12.122 takes both.
#
# Type, key size, value size and flags are equal, and the struct has no lock, timer or pointer.
# libbpf gives each template the object's BTF, and bpf_map_create() gives a new map none by default.
# So a program that works on a newer kernel gets a bare EINVAL on 6.1.
#
# Output seen:
#   6.1 number, no BTF: Success
#   6.1 struct, no BTF: Invalid argument
#   6.1 struct, BTF: Success
#   6.12 number, no BTF: Success
#   6.12 struct, no BTF: Success
#   6.12 struct, BTF: Success
#
# Needs Debian with gcc, cpio, qemu-system-x86, apt-get and dpkg-deb. Exit status 1: Linux behaves
# differently now.
set -euo pipefail
PACKAGES=(linux-image-6.1.0-59-cloud-amd64-unsigned=6.1.195-1
    linux-image-6.12.122+deb12-cloud-amd64-unsigned=6.12.122-1~deb12u1)
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
chmod 755 .
apt-get -o APT::Sandbox::User=root download -qq "${PACKAGES[@]}" >/dev/null
for package in ./*.deb; do dpkg-deb --fsys-tarfile "$package" | tar x ./boot; done

cat >init.c <<'EOC'
#include <errno.h>
#include <linux/bpf.h>
#include <linux/btf.h>
#include <stdio.h>
#include <string.h>
#include <sys/reboot.h>
#include <sys/syscall.h>
#include <unistd.h>

enum type { NONE, NUMBER, STRUCT };

/* NUMBER is `unsigned n`, and STRUCT is `struct n { NUMBER n; }`. */
static const struct {
	struct btf_header header;
	__u32 types[10];
	char names[4];
} types = {
	{BTF_MAGIC, BTF_VERSION, 0, sizeof(types.header), 0, 40, 40, 4},
	{1, BTF_KIND_INT << 24, 4, 32, 1, BTF_KIND_STRUCT << 24 | 1, 4, 1, NUMBER, 0},
	"\0n",
};
static union bpf_attr attr;
static int btf;

static int call(int command)
{
	int r = syscall(SYS_bpf, command, &attr, sizeof(attr));

	memset(&attr, 0, sizeof(attr));
	return r;
}

static int make(int kind, enum type value, int template)
{
	attr.map_type = kind;
	attr.key_size = attr.value_size = 4;
	attr.max_entries = 1;
	attr.inner_map_fd = template;
	attr.btf_fd = value ? btf : 0;
	attr.btf_key_type_id = value ? NUMBER : NONE;
	attr.btf_value_type_id = value;
	return call(BPF_MAP_CREATE);
}

static void put(const char *name, enum type of_template, enum type of_inner)
{
	int template = make(BPF_MAP_TYPE_ARRAY, of_template, 0);
	int outer = make(BPF_MAP_TYPE_ARRAY_OF_MAPS, NONE, template);
	int inner = make(BPF_MAP_TYPE_ARRAY, of_inner, 0), key = 0;

	if (btf < 0 || template < 0 || outer < 0 || inner < 0)
		return;
	attr.map_fd = outer;
	attr.key = (long)&key;
	attr.value = (long)&inner;
	printf("\nput %s: %s\n", name, strerror(call(BPF_MAP_UPDATE_ELEM) ? errno : 0));
}

int main(void)
{
	attr.btf = (long)&types;
	attr.btf_size = sizeof(types);
	btf = call(BPF_BTF_LOAD);
	put("number, no BTF", NUMBER, NONE);
	put("struct, no BTF", STRUCT, NONE);
	put("struct, BTF", STRUCT, STRUCT);
	sleep(1);
	return reboot(RB_AUTOBOOT);
}
EOC
gcc -O1 -static init.c -o init
echo init | cpio --quiet -o -H newc >initrd
for series in 6.1 6.12; do
    timeout 300 qemu-system-x86_64 -m 256 -nographic -no-reboot -nic none -initrd initrd \
        -kernel boot/vmlinuz-"$series".* -append 'console=ttyS0 quiet panic=-1' </dev/null |
        tr -d '\r' | sed -n "s/^put/$series/p"
done | tee out
if [[ $(grep -c ': Success$' out) != 5 ]] || ! grep -q '^6.1 struct, no BTF: Invalid arg' out; then
    echo "Linux compares inner maps differently now"
    exit 1
fi
