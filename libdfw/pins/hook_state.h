/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_HOOK_STATE_H
#define DFW_HOOK_STATE_H

#include <stddef.h>
#include <stdint.h>

/*
 * Reads from a device of this network namespace which programs its frames meet, and in which order.
 * The caller needs CAP_NET_ADMIN and CAP_SYS_ADMIN. Functions return a negative errno if they
 * cannot look, and log nothing.
 */

/* ---- Are our programs in place? -------------------------------------------------------------- */

enum hook_fault {
	HOOK_OK,
	HOOK_MISSING,
	HOOK_REPLACED,
	HOOK_NOT_FIRST,
	HOOK_WRONG_QDISC,
	HOOK_NO_FORWARDING,
	HOOK_BLOCKER,
};

/* Returns the fault's name in JSON. */
const char *hook_fault_name(enum hook_fault fault);
/* Returns a human-readable description of the fault. */
const char *hook_fault_text(enum hook_fault fault);

/* The programs that a device shall have. */
enum hook_layout {
	HOOKS_VPORT,	/* dfw_out (from the VM) at the ingress, dfw_in (to the VM) at the egress */
	HOOKS_REVERSED, /* the other way round, for a macvtap or a device of the host itself */
	HOOKS_UPLINK,
	HOOKS_HOST, /* dfw_host_in and dfw_host_out, which may run beside any of the others */
	HOOK_LAYOUTS,
};

/* Recognises an instance's programs, of any build, by their names and by the maps that they use. */
struct hook_probe {
	uint32_t maps[4];
	uint32_t known[HOOK_LAYOUTS][2]; /* cache: ids of our programs at ingress and egress */
};

/* Reads the ids of the instance's maps. -ENOENT: the instance has no pinned maps. */
int hook_probe_init(struct hook_probe *probe, const char *instance);

/* Returns an enum hook_fault. It is HOOK_OK if the instance's programs see the frames of both
 * directions before other software's programs and filters do. */
int hook_check(struct hook_probe *probe, uint32_t ifindex, enum hook_layout layout);

/* Whether the device has lost dfw's XDP program. `shared`: that was in libxdp's dispatcher. */
bool xdp_is_lost(uint32_t ifindex, bool shared);

#define BLOCKER_PROGRAM "dfw_blocker"
/* Whether the name of the program with this id begins with `prefix`. */
bool program_is_named(uint32_t id, const char *prefix);
/* The name prefix of all our BPF programs. They hand each allowed frame to the next program. */
#define OWN_PROGRAMS "dfw_"

/* ---- tcx ------------------------------------------------------------------------------------- */

/* enum bpf_attach_type of Linux 6.6; Debian 12 has the headers of 6.1. */
#define TCX_SIDE(egress) ((enum bpf_attach_type)((egress) ? 47 : 46))

struct tcx_programs {
	uint32_t nr;
	uint32_t ids[64]; /* the kernel's BPF_MPROG_MAX */
};

/* Lists the programs of one side in their order. A kernel without tcx has none. */
int tcx_list(uint32_t ifindex, bool egress, struct tcx_programs *programs);

/* ---- Filters --------------------------------------------------------------------------------- */

/* The purpose of a filter. The value is the filter's handle. */
enum filter_role {
	FILTER_FOREIGN,
	FILTER_FRONT = 0xdef, /* during an upgrade: the new datapath, before the old one */
	FILTER_MAIN,
	FILTER_BEHIND,	   /* during an upgrade: clears our packet mark, after the old datapath */
	FILTER_BLOCKER,	   /* drops all frames while no datapath is attached */
	FILTER_MAIN_AGAIN, /* an alternate handle, which FILTER_MAIN needs to change its position */
	/* The next four serve the redirect veth. On kernels without tcx, a device's frames can be
	 * filtered on a veth of ours, which leaves the device's ingress qdisc free for rate
	 * limits. */
	FILTER_RETURN,
	FILTER_ENTER,
	FILTER_SHORTCUT,
	FILTER_LEAVE,
	FILTER_HOST,	 /* the datapath of the vport that protects the host on all devices */
	FILTER_MACVTAPS, /* on a lower device: blocks its unfiltered macvtaps */
};

struct tc_filter {
	enum filter_role role;
	uint32_t priority;
	uint32_t handle;
	uint32_t program; /* id of its direct-action BPF program; 0: it has none */
	/* it is cls_bpf for all protocols, so our filters can use the same priority */
	bool shares;
	bool redirects; /* it belongs to other software, and may send frames to another device */
};

/* The filters of one direction. If there are too many, the later ones of other software are left
 * out. */
struct tc_filters {
	size_t nr;
	struct tc_filter list[64];
	bool redirects; /* some foreign filter, in any chain, may redirect frames */
};

/* Lists the filters of one side of a clsact qdisc in their order. An ingress qdisc gives its only
 * list for both sides. A device that is gone has none. */
int tc_filters_list(uint32_t ifindex, bool egress, struct tc_filters *filters);
/* Returns the first filter of that role, or NULL. */
const struct tc_filter *tc_filters_find(const struct tc_filters *filters, enum filter_role role);

struct nlmsghdr;
/* Whether a message RTM_NEWTFILTER describes a foreign filter that may redirect frames. */
bool filter_redirects(const struct nlmsghdr *message);

/* A device can have a clsact or an ingress qdisc, but not both. */
enum ingress_qdisc {
	QDISC_NONE,
	QDISC_CLSACT,
	QDISC_INGRESS,
};

/* Returns the device's enum ingress_qdisc. As a side effect, all rtnetlink listeners for tc get the
 * kernel's answer, an RTM_NEWQDISC. */
int ingress_qdisc_of(uint32_t ifindex);

/* ---- The redirect veth: see redirect_veth.h -------------------------------------------------- */

#define REDIRECT_VETH_TABLE_PREFIX "dfw.redirect."
#define REDIRECT_VETH_TABLE_LEN	   32
#define REDIRECT_VETH_RULES	   3

/* Writes and returns the name of the nftables table that forwards the device's frames to the
 * veth. */
const char *redirect_veth_table(uint32_t ifindex, char name[REDIRECT_VETH_TABLE_LEN]);
/* The names of the table's chains: ingress, egress. */
extern const char *const redirect_veth_chains[2];
/* Starts a request to nftables in the zeroed `buffer`. `type` is an enum nf_tables_msg_types. */
struct nlmsghdr *redirect_veth_request(void *buffer, uint16_t type, uint16_t flags);

/* Does the device have a redirect veth for its rate limit? */
bool redirect_veth_exists(uint32_t ifindex);
/* Returns 1 if nftables forwards the device's frames in both directions, or else 0. */
int redirect_veth_forwards(uint32_t ifindex);

#endif
