/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SANDBOX_CHILD_H
#define DFW_SANDBOX_CHILD_H

/* The protocol between a sandbox and its parent, on the child's standard input.
 *
 * A job is the function that handles one request there. */

#include "common/system/sandbox.h"

/* Precedes each message. */
struct sandbox_header {
	/* From the child: an enum sandbox_message. From the parent: the address of the job,
	 * relative to sandbox_serve(), which is the same in each process of one executable. */
	uint64_t subject;
	uint64_t bytes;
};

enum sandbox_message {
	SANDBOX_ACCEPTED,
	SANDBOX_REFUSED,
	SANDBOX_QUESTION,
};

/* The child's exit statuses. The second is also that of the dynamic linker. */
#define SANDBOX_EXIT_MEMORY   100
#define SANDBOX_EXIT_NO_START 127

/* Confines this process, with `mib` MiB of further memory, and serves its parent's requests. */
_Noreturn void sandbox_serve(unsigned long mib);

#endif
