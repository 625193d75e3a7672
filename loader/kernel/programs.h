/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_PROGRAMS_H
#define DFW_LOADER_PROGRAMS_H

/*
 * The programs of bpf/dfw_tc.bpf.c and their pins. `programs/` names the active ones.
 * `builds/HASH/` keeps those of one object file, so the next start of that build needs no verifier.
 *
 * A build's folder also pins its map `slow_path`. The kernel empties a map of programs that has
 * neither a pin nor a descriptor, and then the hooks would drop every packet. Invariants:
 *   - A build's folder is whole before any hook gets its programs.
 *   - It is removed only after all hooks have another build's, and a grace period has passed.
 *
 * `pins` is the instance's folder. Functions return 0 or a negative errno.
 */

#include <dfw/preemption.h>

struct bpf_object;

/* Descriptors, or -1. */
struct programs {
	int in;
	int out;
	int sweep;
	int exchange;
	int wire_in; /* an uplink's ingress */
	int wire_out;
	int host_in; /* the ingress of any device of the host */
	int host_out;
	int reclass;
	int ips_in; /* the ingress of an inspector's device */
	int ips_out;
	int bypass; /* the ingress of an uplink that dfwd has found by itself */
	int path_end;
	/* the tail call map, held open in case its pin is deleted; -1 if opened from `programs/` */
	int slow_path;
};
#define NO_PROGRAMS {-1, -1, -1, -1, -1, -1, -1, -1, -1, -1, -1, -1, -1, -1}

void programs_close(struct programs *programs);

/* Chooses which variant of the slow path an opened object loads, by the kernel's preemption
 * model. */
void programs_choose(struct bpf_object *opened, enum dfw_preemption preemption);
/* Fills a loaded object's tail call map with the programs of the slow path. Returns the map's
 * descriptor, which the object owns. */
int programs_link(const struct bpf_object *loaded);
/* Fills a loaded object's tail call map, pins it with the programs as `build`, and opens them. */
int programs_keep(const struct bpf_object *loaded, const char *pins, const char *build,
		  struct programs *programs);

/* Opens the programs of `build`, or with NULL the active ones. Opens all or none. After an error
 * `path`, of PATH_MAX bytes, names the pin. */
int programs_open(const char *pins, const char *build, struct programs *programs, char *path);
/* Pins the programs as the active ones. */
int programs_pin(const char *pins, const struct programs *programs);

/* Restores deleted pins of the active build. Returns their number. */
int programs_restore_pins(const char *pins, const char *build, const struct programs *programs);

/* Writes the folder of some other build than `build` into `path`. Returns 1, or 0 without one. */
int programs_other_build(const char *pins, const char *build, char *path);

#endif
