/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPEN_REASON_H
#define DFW_OPEN_REASON_H

#include "common/encoding/record.h"

/* Why frames pass a vport's device without a verdict. X(enumerator, name, text)
 * Other hosts get the number in four bits, so add new reasons at the end. */
#define OPEN_REASONS(X)                                                                       \
	X(UNKNOWN, "unknown", "its device cannot be examined")                                \
	X(MISSING, "missing", "a program of dfw is not attached to its device")               \
	X(REPLACED, "replaced", "dfw's filter on its device has another program")             \
	X(NOT_FIRST, "not-first", "a program or filter of other software runs before dfw's")  \
	X(WRONG_QDISC, "wrong-qdisc", "an ingress qdisc has the place of dfw's clsact qdisc") \
	X(NO_FORWARDING, "no-forwarding", "the redirection to dfw's programs is interrupted") \
	X(SOCKET, "packet-socket",                                                            \
	  "a switch in user space, such as Open vSwitch's netdev datapath, reads the VM's "   \
	  "frames before dfw")                                                                \
	X(XDP, "xdp", "an XDP program on its device runs before dfw's")                       \
	X(OFFLOAD, "offload", "a switch in hardware can forward its frames past the kernel")  \
	X(UNFIT, "unfit", "dfw cannot filter this kind of device")

enum open_reason {
	OPEN_NOT,
#define OPEN_ENUMERATOR(symbol, name, text) OPEN_##symbol,
	OPEN_REASONS(OPEN_ENUMERATOR)
#undef OPEN_ENUMERATOR
};
ENUM_DECLARE(open_reason);

/* Returns the reason's name in JSON, or NULL for OPEN_NOT. An unknown number counts as
 * OPEN_UNKNOWN. */
const char *open_reason_name(unsigned int reason);
/* Returns a human-readable description of the reason. */
const char *open_reason_text(unsigned int reason);
/* The reverse of open_reason_name(). */
enum open_reason open_reason_parse(const char *name);

#endif
