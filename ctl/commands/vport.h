/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_VPORT_H
#define DFWCTL_VPORT_H

/* Vports as their commands see them. */

#include <jansson.h>

#include "ctl/cli/command.h"
#include "ctl/cli/table.h"
#include "api/pins/view.h"
#include "api/pins/view_device.h"

/* A vport: as dfwd keeps it on disk, and as the kernel has it. One of the two may be missing. */
struct shown_vport {
	const char *name;
	const json_t *stored; /* borrowed */
	struct view_vport view;
	struct view_device device;
	bool realised; /* `view` is valid */
};

/* The vports of vports.json by their names; none when there is no such file. Complains. */
enum exit_status vports_stored(const struct invocation *call, json_t **stored);

/* Looks up a vport in the kernel and in `stored`, which must outlive *vport. -ENOENT: it is in
 * neither, or no bpffs is mounted. */
int vport_read(struct device_probe *probe, const char *name, const json_t *stored,
	       struct shown_vport *vport);

/* A policy is realised for it. */
bool vport_ready(const struct shown_vport *vport);

/* It denies everything until a move has ended. */
bool vport_held(const struct shown_vport *vport);
/* Seconds for which the vport still picks up connections older than itself. */
json_int_t vport_adopts_seconds(const struct shown_vport *vport);

/* "enforcing", "no policy", ... and the colour to say it in. */
const char *vport_state_text(const struct shown_vport *vport, enum color *color);

/* The arguments of the request vport-add from the options of `vport add`. Complains. */
enum exit_status vport_arguments(const struct invocation *call, json_t *arguments);

/* Parses each line of `text` like `vport add`, and appends it to `vports` for the request
 * vport-apply. Modifies `text`. Complaints name `file`. */
enum exit_status vport_lines(const struct invocation *call, const char *file, char *text,
			     json_t *vports);
/* Prints the reply to vport-apply as text. */
void vports_tell_applied(const struct invocation *call, const json_t *result);

/* Returns the object that `vport show -j` prints. */
json_t *vport_json(const struct shown_vport *vport);

/* Says on stderr that the vport is open. `host` may be NULL. */
void complain_open(const char *vport, const char *host, enum open_reason reason);
/* Examines the devices of all vports, and sets "attached", "open" and "shut" of the object that
 * `status -j` prints. Returns 0 or a negative errno, as in view.h. */
int status_read_back(const struct invocation *call, json_t *status);
/* Follows a command that has succeeded: see enum if_open. */
enum exit_status tell_open_vports(const struct invocation *call);

#endif
