/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_KERNEL_H
#define SELFTESTS_KERNEL_H

/*
 * A kernel in user space, with the parts that dfw needs: bpf(2) with maps, programs, links and
 * pins; network devices with clsact and XDP; nft(8) for guarded bridges; the folders under /sys,
 * /run, /var and /etc. LD_PRELOAD loads it, so the real dfwd, dfwctl and dfwsyncd run on it
 * unchanged and without root. It interprets the instructions of the compiled datapath.
 *
 * The state is stored in the folder that DFW_KERNEL names, in files that every process maps. So the
 * state outlives dfwd, and a test can send packets from another process.
 *
 *	objects/ID	a map, a program, a link: its data, then a page with a `struct object`
 *	sys/fs/bpf	the bpffs: a pin is one more name of the object's file
 *	state		`struct world`
 *
 * DIE_AT names a file with an 8-byte counter n. The process is killed as it begins its n-th call
 * that changes the kernel or the disk. With 0 it lives. Without DFW_KERNEL the library only counts
 * and kills, and the kernel is the real one.
 *
 * An unknown command of bpf(2) fails, and an unknown helper function ends the process. Both print a
 * message.
 */

#include <pthread.h>
#include <stddef.h>
#include <stdint.h>

#include <linux/bpf.h>

#define KERNEL_FOLDER "DFW_KERNEL"
#define DIE_AT	      "DIE_AT"
#define POLLS_CHANGES "POLLS_CHANGES" /* 1: dfwsyncd reads its ring of changes every 10 ms */

#define PAGE	     4096UL
#define MAX_KERNELS  8 /* that a test may make */
#define MAX_DEVICES  128
#define MAX_ATTACHED 256
#define CPUS	     1 /* CPUs that run programs; per-CPU maps have space for all CPUs */

#define DEVICE_ADDRESSES 4

struct device {
	uint32_t ifindex; /* 0: none */
	char name[16];
	uint8_t mac[6];
	char kind[12];
	uint32_t bridge; /* the bridge that it is a port of */
	uint32_t pid;	 /* for a veth: the process at its other end, and the id of its namespace */
	uint32_t peer;	 /* for a veth: the ifindex of that end, if a test sets it */
	uint32_t group;
	uint64_t received;
	bool clsact;
	uint32_t xdp; /* its program */
	bool generic; /* the program sees skbs */
	/* A test may change the rest, and then calls kernel_announce_device(). */
	bool down;
	char addresses[DEVICE_ADDRESSES][40]; /* IP addresses, as text; "": none */
};

/* A TCX link. Links are listed in the order in which they see a packet. */
struct attached {
	uint32_t ifindex;
	uint32_t type; /* TCX_INGRESS, TCX_EGRESS */
	uint32_t link;
};

/* A filter of a clsact qdisc. */
struct filter {
	uint32_t ifindex; /* 0: none */
	uint32_t point;	  /* BPF_TC_INGRESS, BPF_TC_EGRESS */
	uint32_t priority, handle, program;
};

/* An IPv4 connection in conntrack, whose destination netfilter has changed. */
struct dnat_entry {
	uint8_t protocol;
	struct dnat_end {
		uint8_t address[4];
		uint16_t port;
	} client, service, endpoint;
};

struct world {
	pthread_mutex_t lock;
	uint32_t last_id;
	uint32_t last_ifindex;
	uint32_t last_user, last_group; /* the ids to which a process has changed last */
	int64_t clock_offset_s; /* in selftests/support/world/: the error of the time of day */
	bool disk_full;		/* files in /var/lib/dfw get no more blocks */
	bool no_zones;		/* the host lacks the package tzdata */
	bool no_owned_tables;	/* nftables refuses them */
	bool disk_stuck;	/* renames and writes to databases fail there */
	/* Faults of dfwd's bpf(2) calls, which then return ENOMEM: */
	bool no_new_maps; /* no map can be created */
	int fail_at;	  /* counts the calls down; the call that reaches 0 fails */
	int dies_at;	  /* likewise, but that call kills dfwd */
	struct device devices[MAX_DEVICES];
	struct attached attached[MAX_ATTACHED];
	uint32_t nr_attached;
	struct filter filters[MAX_ATTACHED];
	struct dnat_entry dnat[8];
	uint32_t nr_dnat;
};

enum object_kind { OBJECT_MAP = 0x6466770a, OBJECT_PROGRAM, OBJECT_LINK, OBJECT_BTF };

struct object {
	uint32_t kind;
	uint32_t id;
	char name[BPF_OBJ_NAME_LEN];
	uint64_t data_bytes;
	union {
		struct {
			uint32_t type, key_bytes, value_bytes, entries, flags;
			uint32_t btf, btf_key, btf_value;
			struct {
				uint32_t type, key_bytes, value_bytes, entries, flags;
			} inner;	  /* the template of a map of maps */
			uint32_t count;	  /* elements in a hash */
			uint32_t highest; /* slots that have been in use */
			uint32_t free;	  /* the first free slot below `highest`, plus 1 */
			uint64_t clock;	  /* counts uses */
		} map;
		struct {
			uint32_t type, nr_insns;
		} program;
		struct {
			uint32_t program, ifindex, type;
		} link;
		uint32_t btf_bytes;
	};
};

/* An object as this process has it mapped. Programs get it as their pointer to a map, and read
 * its first member. */
struct handle {
	uint32_t max_entries;
	uint8_t *data;
	struct object *object;
	struct bpf_insn *program; /* with this process's addresses */
};

/* In selftests/support/world/ a process is a thread, and the Makefile defines this as
 * thread_local. */
#ifndef PER_PROCESS
#define PER_PROCESS
#endif

extern PER_PROCESS struct world *world;

/* Reads DFW_KERNEL and DIE_AT. It runs when a process starts. */
void kernel_begin(void);
/* Redirects a path of the kernel or of an instance into DFW_KERNEL. Returns others unchanged. */
const char *kernel_path(const char *path, char *buffer);
void kernel_lock(void);
void kernel_unlock(void);

/* ---- Objects: negative errnos ---------------------------------------------------------------- */

/* Does the instruction load a map, or a value in a map? Then its `imm` is the map's id. */
static inline bool insn_names_map(const struct bpf_insn *insn)
{
	return insn->code == (BPF_LD | BPF_IMM | BPF_DW) &&
	       (insn->src_reg == BPF_PSEUDO_MAP_FD || insn->src_reg == BPF_PSEUDO_MAP_VALUE);
}

/* Makes the object's file and returns an fd. */
int object_make(const struct object *object, uint64_t data_bytes);
int object_open(const char *path); /* opens a pin */
int object_open_id(uint32_t id, enum object_kind kind);
struct handle *object_of(int fd, enum object_kind kind);
struct handle *object_by_id(uint32_t id);
/* Unmaps all objects of this kernel. */
void objects_forget(void);
/* Puts the mapped objects of one kernel aside, and takes those of another. `from` may be NULL. */
void objects_switch(const struct world *from, const struct world *to);
/* Is the object pinned, or open in some process? */
bool object_is_held(uint32_t id);

/* ---- Maps ------------------------------------------------------------------------------------ */

int map_make(const union bpf_attr *attr);
void *map_find(struct handle *map, const void *key);
long map_write(struct handle *map, const void *key, const void *value, uint64_t flags);
long map_erase(struct handle *map, const void *key);
size_t map_value_stride(const struct object *map);
/* Returns the next used slot after `slot`, or 0 after the last. Start with 0. */
uint32_t map_next(struct handle *map, uint32_t slot, void **key, void **value);
/* The slot of a key, or 0. */
uint32_t map_slot(struct handle *map, const void *key);

void *ring_reserve(struct handle *map, uint64_t bytes);
void ring_submit(void *record);
uint64_t ring_query(struct handle *map, uint64_t what);

/* ---- Packets --------------------------------------------------------------------------------- */

struct skb {
	union { /* the program's context */
		struct __sk_buff shown;
		struct xdp_md xdp;
	};
	bool in_xdp;
	uint8_t summed; /* all that programs read of struct sk_buff if a frame has no offload */
	uint8_t *data;
	uint32_t bytes;
	uint32_t headroom, capacity; /* the buffer's bytes before `data`, and from `data` on */
};

uint32_t program_run(struct handle *program, struct skb *skb);

/* ---- For tests ------------------------------------------------------------------------------- */

/* Makes a kernel in the folder and enters it. The BPF file `object` supplies the kernel's BTF. */
int kernel_make(const char *folder, const char *object);
/* Switches this process to the kernel in `folder`. */
void kernel_enter(const char *folder);
uint32_t kernel_add_device(const char *name);
/* `kind` is the kernel's name, such as "bridge". `bridge` is 0 for a device outside bridges. */
uint32_t kernel_add_device_of(const char *name, const char *kind, uint32_t bridge);
/* Adds a tap as libvirt does: with the guest's MAC, but 0xfe as its first byte. */
uint32_t kernel_add_tap(const char *name, uint32_t bridge, const uint8_t guest[6]);
/* Adds a veth that leads into the network namespace of that process. */
uint32_t kernel_add_veth(const char *name, uint32_t bridge, uint32_t pid);
void kernel_remove_device(uint32_t ifindex);
struct device *kernel_device(const char *name);
void kernel_announce_device(const struct device *device);
/* Does the nft table of guarded bridges exist, and does it let a device send? */
bool kernel_has_table(void);
void kernel_delete_table(void);
bool kernel_lets_speak(uint32_t ifindex);
/* Removes the objects that have no references. */
void kernel_collect(void);

#endif
