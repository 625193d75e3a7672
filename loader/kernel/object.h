/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_OBJECT_H
#define DFW_LOADER_OBJECT_H

#include <stdarg.h>
#include <stdint.h>

#include <dfw/maps.h>

#include "loader/kernel/programs.h"

/* The BPF object of an instance: its programs, its maps, and their pins in bpffs. A build is one
 * version of the object. During an upgrade, the previous build's datapath runs beside ours. */

/* Maps of the whole instance, by the names of bpf/maps.h. */
#define OBJECT_MAPS(X)      \
	X(layout)           \
	X(active)           \
	X(port_slots)       \
	X(near_slots)       \
	X(host_devices)     \
	X(staged_rulesets)  \
	X(disagreements)    \
	X(probes)           \
	X(would_drops)      \
	X(secrets)          \
	X(proven)           \
	X(rulesets)         \
	X(overrides)        \
	X(next_deadline)    \
	X(rule_deadlines)   \
	X(member_deadlines) \
	X(decisions)        \
	X(events)           \
	X(event_losses)     \
	X(listeners)        \
	X(captures)         \
	X(changes)          \
	X(change_losses)    \
	X(tombstones)       \
	X(exchange)         \
	X(paths)            \
	X(bypass_lease)     \
	X(bypass_ports)     \
	X(bypass_counts)    \
	X(guard_drops)      \
	X(path_state)       \
	X(uplink_list)      \
	X(path_outcomes)    \
	X(mirror_tunnels)   \
	X(steered_rules)    \
	X(steered_devices)

/* Maps of maps. */
#define OBJECT_OUTER_MAPS(X) \
	X(configs)           \
	X(hits)              \
	X(flows)             \
	X(notes)             \
	X(queues)            \
	X(fragments)         \
	X(limits)            \
	X(counters)          \
	X(states)            \
	X(capture_rings)     \
	X(rule_infos)        \
	X(row_refs)          \
	X(row_chunks)        \
	X(addr_exact)        \
	X(addr_prefix4)      \
	X(addr_prefix)       \
	X(addr_spaces)       \
	X(addr_list)         \
	X(class_parts)       \
	X(l4_classes)

/* The parameters for creating an inner map, from its template in bpf/maps.h. */
struct map_shape {
	uint32_t type;
	uint32_t key_bytes;
	uint32_t value_bytes;
	uint32_t entries;
	uint32_t flags;
	uint32_t btf_key;
	uint32_t btf_value;
};

struct outer_map {
	int fd;
	struct map_shape inner;
};

struct object {
	struct dfw_tc *skeleton;
	const char *instance;
	bool reopened; /* the pins existed, with the flows and rules of a previous dfwd */
	int lock;      /* the flock on the pins' folder, which keeps a second dfwd out */
	/* an upgrade is under way: the previous build decides until ours has its flows
	 * (previous.h) */
	bool joins;
	/* this start has replaced another build's datapath, and imported its rule hits */
	bool took_over;
	int previous_lock; /* the lock on that build's pins */
	bool unfinished;   /* a first start has not pinned everything yet */
	uint64_t netns;	   /* cookie of our network namespace */
	char *load_log;	   /* from libbpf and the verifier; NULL unless the load failed */
	/* The programs cannot read the offload metadata of frames, see docs/security.md. */
	bool offload_unchecked;
	int btf;
	int unmark; /* the program that clears our packet mark during an upgrade */
#define OBJECT_MAP_FD(name) int name;
	OBJECT_MAPS(OBJECT_MAP_FD)
#undef OBJECT_MAP_FD
#define OBJECT_OUTER_MAP(name) struct outer_map name;
	OBJECT_OUTER_MAPS(OBJECT_OUTER_MAP)
#undef OBJECT_OUTER_MAP
	/* the active policy revision (a struct dfw_revision), mapped from `active` */
	__u64 *current;
	struct map_shape rule_totals;	 /* a vport's hits under earlier policies; for user space */
	struct map_shape rule_texts;	 /* the list of the policy's rules; for user space */
	struct dfw_secrets secret_words; /* the contents of the map `secrets` */
	struct programs programs;	 /* the programs of this build */
	char build[17];			 /* a hash of our object file, in hex */
	struct programs previous;	 /* the programs found pinned at the start, or -1 */
	/* a dummy map of maps, which is updated to wait for an RCU grace period */
	int grace;
	int grace_inner;
};

/* Redirects libbpf's messages to our log. */
void object_hear_libbpf(void);
/* Logs a library's message as debug output. Returns as vprintf does. */
int log_from_library(const char *prefix, const char *format, va_list arguments);

/* Returns 0, or -ENODEV (logged) if no bpffs is mounted. */
int object_check_bpffs(void);
/* Returns -ESTALE by fail() if the instance has pins that this build cannot take over. */
int object_check_pins(const char *instance);

enum pins_access {
	PINS_LOCK,   /* take the lock of the pins, and fail if another process holds it */
	PINS_FENCED, /* the caller has made sure that the lock's holder no longer uses them */
};

/* Loads the programs. Reuses the instance's pinned maps if they exist; otherwise creates and pins
 * new ones. Call object_check_bpffs first.
 *
 * Pins that our programs cannot use are renamed and keep enforcing, and object->joins is set.
 * Before that, `finish_previous` completes any interrupted upgrade to their build. Attaches
 * nothing, and changes nothing else that packets see. Errors are logged. */
int object_open(struct object *object, const char *instance, enum pins_access access_mode,
		bool (*maps_fit)(const struct object *object),
		int (*finish_previous)(const struct object *object));
void object_close(struct object *object);

/* Copies the flow hash secret into a program's constants. Call it before the load. */
void object_keep_secret(const struct object *object, __u64 words[DFW_HASH_WORDS]);

struct bpf_object;

/* Steps of object_open(), before and after the load: they fill in the maps' shapes and fds. */
int object_read_shapes(struct object *object, const struct bpf_object *opened);
void object_find_maps(struct object *object, const struct bpf_object *loaded);

/* Makes another opened object use our maps: those for which `shared` is true, or with NULL all. */
int object_share_maps(const struct object *object, struct bpf_object *opened,
		      bool (*shared)(const char *name));

/* Returns the kernel's preemption model, for which the programs were loaded. */
enum dfw_preemption object_preemption(const struct object *object);

/* Returns how many copies of each rule counter a vport has, to spread the CPUs; see
 * DFW_HITS_PARTS. */
uint32_t hits_parts(void);
/* Returns how many of those copies the CPUs share; 0 if each CPU has its own, and needs no
 * atomics. */
uint32_t object_shared_parts(const struct object *object);

/* Opens the same programs once more, with the same constants, to be loaded on other maps. The
 * caller closes *twin, also after an error. 0 or a negative errno. */
int object_open_twin(const struct object *object, struct bpf_object **twin);

/* Pins our programs as the active ones, removes those of other builds, and records the map layout
 * as ours. Call it when all hooks run our programs. */
int object_pin_programs(struct object *object);

/* Restores deleted pins of the maps and the programs. Returns their number. */
int object_restore_pins(const struct object *object);

/* Switches the datapath to a revision, that is, a version of the compiled policy. The vports' maps
 * are double-buffered, and the half (bank) that the revision names must be complete. */
void object_activate(const struct object *object, struct dfw_revision revision);

/* Ends the lease of the bypass, so that the guard sees each frame until dfwd has examined the
 * devices again. `object` may be NULL or not open. */
void object_stop_bypass(const struct object *object);

/* Creates an inner map. `entries` 0: the template's size. `name` is cut to the kernel's limit. */
int object_make_map(const struct object *object, const struct map_shape *shape, const char *name,
		    uint32_t entries);
/* Whether a map is of that shape; its size may differ. */
bool map_has_shape(int map, const struct map_shape *shape);

/* Waits until all programs that were running at the call have ended. */
int object_grace_period(const struct object *object);
/* Waits until all packets that were being handled at the call are done. Faster than a grace period,
 * but does not wait for programs that user space runs. */
int object_packets_end(const struct object *object);

/* Runs the garbage collection of a vport's flow table. Returns the number of flows removed. */
int object_sweep(const struct object *object, uint32_t slot, enum dfw_sweep_op op);
/* Lets a vport adopt connections from now on. Returns 0 or a negative errno. */
int object_adopt(const struct object *object, uint32_t slot, uint32_t seconds);
/* Kills, suspends or resumes one flow. Returns 1, or 0 if no flow has that key. -EBUSY: another CPU
 * holds the flow's lock; retry. */
int object_change_flow(const struct object *object, uint32_t slot, enum dfw_sweep_op op,
		       const struct dfw_flow_key *key);

/* Moves addresses to other classes, in place. -ENOENT: an address is not in the table; those before
 * it have been changed. */
int object_reclass(const struct object *object, const struct dfw_reclass_request *request);

/* Removes every pin of the instance. The first step is a rename, so a crash leaves no partial
 * instance. */
int object_unpin(const char *instance);
/* Removes the pins that an interrupted object_unpin has left. */
int object_unpin_rest(const char *instance);

#endif
