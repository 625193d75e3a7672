/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SYNC_LINK_H
#define DFW_SYNC_LINK_H

/*
 * The link between dfwd and dfwsyncd of one instance: a SOCK_SEQPACKET socket in the run directory.
 * dfwsyncd listens, dfwd connects and retries each second; dfwd works without the link. A packet
 * is one JSON object. SCM_RIGHTS carries map descriptors and large texts (in a sealed memfd).
 *
 *   dfwsyncd -> dfwd   {"id": 7, "request": "policy-flip", ...}
 *   dfwd -> dfwsyncd   {"id": 7, "status": 0 or -errno, "error": "the reason", ...} in the order
 *                      of the requests
 *   both               {"notice": "...", ...} gets no answer
 *
 * Notices of dfwd:
 *   hello          {"instance", "version", "generation", "last", "object"}: the active
 *                  generation, the highest number ever, and the policy's name in the cluster (its
 *                  hash). Descriptors: the maps changes and change_losses, the program exchange,
 *                  the maps exchange and tombstones (see <dfw/change.h>, <dfw/exchange.h>,
 *                  <dfw/tombstone.h>). This is the first packet. "restored": dfwd holds the vports
 *                  of a backup until recovery-end.
 *   vports         memfd: an array of all vports, at hello. Each has the
 *                  keys of VPORT_FIELDS (api/model/vport.h), and "name", "uuid", "epoch",
 *                  "learned", "slot", "maps", "attached", "ready", "held", "seen", "late", "asks",
 *                  "arriving", and "open", "released" and "returned" (O6) if it is.
 *                  "maps" changes when the vport's maps are replaced; "seen": held,
 *                  and its VM sends, so it runs here; "late": its VM had sent before the device was
 *                  enforced; "asks": new, held until vport-activate says that no other host has it;
 *                  "arriving": made by vport-prepare, or released; "released": see vport-release
 *   vport-changes  memfd: {"vports": [those that are new or may have changed], "gone": [uuid]};
 *                  "gone" comes first.
 *   audited        memfd: {"entries"}: new changes in the audit log, for another host's copy
 * Requests of dfwsyncd:
 *   remote-vports  memfd: {"vports": [as in the notice, with "host", "ended" and "lost"], "gone":
 *                  [uuid], "whole": bool, "vm_stopped": [uuid]}. The vports of other hosts that are
 *                  new or changed, and those that are gone. "whole": there are no others.
 *                  "vm_stopped": vports of this host whose VM has ended. A vport of this host is
 *                  listed only if it is "duplicate_claim" or "over_quota". -> "duplicate_claims":
 *                  the result of claims_duplicates() (A7)
 *   policy-check   memfd: the bundle -> memfd: {"started", "generation": the active one}.
 *                  -EINVAL: "errors", lines
 *   policy-stage   {"generation"}, memfd: the bundle as in policy/GENERATION.json. "errors" as
 *                  above
 *   policy-flip    {"generation"} -> {"vports", "rules", "ago_us": the time since the flip}
 *   policy-save    {"generation"}, memfd: the bundle of a generation that is not active
 *   members        memfd: {GROUP: {PREFIX: null to remove it, or [until: 0 or seconds since 1970,
 *                  the cluster's previous until (true: for good; false: none), the time of the
 *                  decision]}} -> memfd:
 *                  {GROUP: the number of its members, or null if the policy lacks it}
 *   member         {"member"}: the host is in a cluster. A new vport is then held until
 *                  vport-activate, or for 3 s if no request names it.
 *   vport-watch    {"uuid", "on"}: the vport's changes go to the ring, until the link closes
 *   vport-maps     {"uuid", "layout": DFW_FLOWS_SINCE} -> {"slot"}, descriptors to read: flows,
 *                  more_flows, half_open, state
 *   vport-prepare  {"vport": as in vports, "flows"}: makes the vport if necessary, and holds it.
 *                  -> {"slot"}; -ENOSPC: its profile has no space for so many flows; -EEXIST,
 *                  -EINVAL
 *   vport-hold     {"uuid", "pull"}: denies everything from now on; packets that are under way may
 *                  still pass. "pull": until the previous owner has given the vport up
 *   vport-quiet    answers when no such packet is under way any more
 *   vport-copied   {"uuid"}: all flows of a vport that vport-prepare has made are here. Once its VM
 *                  sends here, the held vport passes packets: the VM need not wait until the
 *                  old host has noticed the move
 *   vport-activate {"uuid", "epoch", "vport"}: activates the vport and ends the hold. "vport" is
 *                  the last description of its previous owner, if that has handed it over
 *   vport-release  {"uuid", "host"}: removes the vport. "host" is its new owner; the vport stays
 *                  in its groups as a vport of that host. While its device exists, the vport is
 *                  only held, emptied and marked "released"
 *   recovery-vports memfd: {"vports": [this host's, as published after its backup], "unknown":
 *                  [uuid of a vport that no host has]} -> memfd: {"failures": [sentence],
 *                  "reported": no notice of a change is outstanding}
 *   recovery-end   memfd: [sentence], for the report. The vports may be activated from now on
 *   ping           does nothing; its answer shows that dfwd does not hang
 *   audit          memfd: {"entries"}, for the audit log
 *   operation      memfd: a request as in <control.h>, of another host -> memfd: the reply
 */

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>

#include <dfw/maps.h>

#define SYNC_LINK_SOCKET   "sync.sock"
#define SYNC_LINK_BYTES	   60000      /* the size of a packet's JSON */
#define SYNC_LINK_FDS	   8	      /* descriptors per packet */
#define SYNC_LINK_TEXT_MAX (64 << 20) /* the size of a text in a memfd */
/* Queued packets, and those of them with descriptors; with more, the link is given up. dfwsyncd may
 * have several requests under way for each vport. dfwd reads no request while an answer waits. */
#define SYNC_LINK_WAITING     (8 * (size_t)DFW_MAX_VPORTS)
#define SYNC_LINK_WAITING_FDS 4096

/* A packet that came, or waits to be sent; owns its descriptors. */
struct link_packet {
	json_t *json;
	int fds[SYNC_LINK_FDS];
	size_t nr_fds;
	struct link_packet *next;
};

/* One end. */
struct sync_link {
	int fd; /* -1: not connected */
	struct link_packet *first, *last;
	size_t nr_waiting, nr_waiting_fds;
};

/* Both set *fd. Errors of connect are not logged: -ENOENT and -ECONNREFUSED mean that nobody
 * listens. */
int sync_link_listen(const char *run_dir, int *fd);
/* Like sync_link_listen, for the connecting end. */
int sync_link_connect(const char *run_dir, int *fd);
/* Closes the socket, and drops the queued packets. */
void sync_link_close(struct sync_link *link);

/* Sends or queues a packet without blocking. Takes the reference of `json`; the caller keeps the
 * descriptors. -ENOTCONN; -ENOBUFS: the peer has stopped reading; -EMSGSIZE: too long for a
 * packet. */
int sync_link_send(struct sync_link *link, json_t *json, const int *fds, size_t nr_fds);
/* Like sync_link_send, with `text` in a memfd as the only descriptor. */
int sync_link_send_text(struct sync_link *link, json_t *json, const json_t *text);
/* Sends the queued packets. */
int sync_link_flush(struct sync_link *link);
/* Are packets queued? */
static inline bool sync_link_waits(const struct sync_link *link)
{
	return link->first != NULL;
}

/* 0: *packet is to be cleared by the caller; -EAGAIN: nothing there; -ECONNRESET: the other end is
 * gone; -EBADMSG. */
int sync_link_receive(const struct sync_link *link, struct link_packet *packet);
/* Frees the packet's JSON, and closes its descriptors. */
void link_packet_clear(struct link_packet *packet);
/* The text of the first descriptor. -EBADMSG: there is none, or it is not JSON; -EFBIG. */
int link_packet_text(const struct link_packet *packet, json_t **text);

/* A memfd with the JSON in it, sealed. */
int json_memfd(const json_t *json, int *fd);

#endif
