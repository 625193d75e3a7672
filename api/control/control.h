/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CONTROL_H
#define DFW_CONTROL_H

/*
 * How dfwctl speaks to dfwd: nanomsg REQ/REP over ipc, JSON both ways, one request at a time.
 *
 *   request  {"command": "vport-add", "arguments": {...}}
 *   reply    {"status": 0, "result": {...}}                         done
 *            {"status": 1, "error": "the reason"}                   failed, nothing changed
 *            {"status": 2, "error": "...", "errors": ["f:1:2: ..."]} wrong input, nothing changed
 *
 * The commands, their arguments, and the result behind "->":
 *
 * status            -> {"instance","version","pid","ready","uptime_ms","generation","revision",
 *                   "active_since_ms","vports","attached","flows","events_lost","log_suppressed",
 *                   "changes_in_place","changes_staged","changes_no_room",
 *                   "unguarded":[{"device","on","bridge","shut"}]}
 * vport-add         "name" and the keys of VPORT_FIELDS in api/model/vport.h
 *                   -> the vport. "moved": true: the vport of that name comes from another host.
 * vport-set         "name" and the new values; lists are replaced as a whole. -> the vport
 * vport-apply       {"vports": as vport-add has them,"prune","dry_run","force"}
 *                   -> {"added","changed","removed","unchanged"}, and "opened": the devices
 *                   that nothing filters any more
 * vport-open        -> {"vports":[{"name","open": the reason}]}: those that are open
 * vport-del         {"name"} -> {"device": or null,"open": nothing filters it any more}
 * uplink-add        {"name","mode": "auto","native","generic","fast_path": true} -> the uplink.
 *                   Only "name" is required.
 * uplink-set        "name" and the new values -> the uplink
 * uplink-del        {"name"}
 * bridge-guard      {"name","trust":["eth0"]} -> the guard, as in "guards" of status
 * bridge-open       {"name"}
 * routed-guard      as bridge-guard
 * routed-open       {"name"}
 * group-add         {"name","members":["10.0.0.1","10.2.0.0/16"]} -> {"group","added","members"}
 *                   "seconds": the members leave by themselves after that time.
 * group-del         as group-add -> {"group","removed","members"}
 * policy-apply      {"main": "file name", "files": [{"name": "as shown in errors", "text": ".."}]}
 *                   -> {"generation","vports","rules",
 *                   "took_us":{"parse","compile","make","put","settle","all"},
 *                   "notes": as of policy-notes}
 *                   "force": true: a policy without any rule is accepted, too.
 *                   "changed": false in the result: these texts are active already.
 *                   "who", "comment", "cause", and "confirm" for a commit-confirm: see bundle.h.
 *                   "confirms": the unconfirmed generation that becomes permanent by this one.
 * policy-notes      -> {"notes": ["FILE:LINE:COLUMN: .."]}: parts of the active policy that are
 *                   valid but probably unintended
 * policy-stage      as policy-apply: a candidate, which decides nothing. stage-report and
 *                   stage-discard: see loader/change/staged_policy.h. stage-part: for other hosts.
 * policy-rollback   {"generation": 5}, or {}: the one before -> {"generation","from"}
 * inventory         -> {"vports": as in vports.json, "remote": those of other hosts, "management"}
 * policy-vports     the vports that a policy is for, those of other hosts too
 *                   -> {"vports": [{"name","tags","ips","profile"}], "management": [..]}, see
 *                   POLICY_MANAGEMENT
 * flow-kill         {"vport","proto","addr","port"}, each optional -> {"killed": 12}
 * trace             {"vport","direction": "in" or "out","frames": ["hex"],"crafted"}: simulates
 *                   these frames, one after the other -> {"vport","generation","frames",
 *                   "open": the reason, if the vport is open},
 *                   or {"loading": true}: ask again in a moment.
 *                   Without "direction" a frame from the vport's own MAC goes out.
 *                   "crafted": the frames get the vport's MAC and VLAN.
 *                   "goes_on": they follow those of the last request.
 * shutdown          {"detach": true}: enforcement ends, pins go. Without it only the daemon ends.
 *
 * Events are published (nanomsg PUB/SUB) as one JSON object a message, after a topic of two bytes:
 * "f ", flows; "v ", logged verdicts; "d ", drops; "a ", learned addresses; "s ", the daemon's own
 * (a policy, a vport, losses).
 *
 * Files of an instance:
 *   /run/dfw/INSTANCE/            0700 control.sock, events.sock, dfwd.lock (flock'd while it runs;
 *                                 holds the pid); of dfwsyncd: sync.sock, sync-control.sock,
 *                                 sync.lock
 *   /var/lib/dfw/INSTANCE/        0711 vports.json, remote-vports.json, uplinks.json (0600),
 *                                 policy/ (0700), cluster/ and sync/ (0700, dfwsyncd's)
 *   policy/GENERATION.json        {"generation","applied_at","cause","main",
 *                                 "files":[{"name","text"}],"object","who","comment","confirm"}
 *   policy/active                 the number of the active generation
 *   uplinks.json                  {"uplinks":[{"name","mode","fast_path","configured",
 *                                 "strips_tags","number"}]}
 *   bridges.json                  {"br0":["eth0"]}: guards and their trusted devices;
 *                                 guard.nft, see loader/change/bridge_guard.h
 *   groups.journal                members of groups at run time, see group_members.h
 *   vports.json                   {"vports":[..]}: each has the keys of VPORT_FIELDS and those
 *                                 that spec_to_json() adds, see api/model/vport.h
 */
#define CONTROL_RUN_DIR	  "/run/dfw"
#define CONTROL_STATE_DIR "/var/lib/dfw"
/* In the run directory while there are guards: "guard_drops" of status, renewed each second. */
#define CONTROL_GUARD_DROPS_FILE "guard-drops.json"
/* In the state directory: since when each rule exists, and the packets, bytes and flows that the
 * kernel has forgotten ("gone"). Times are milliseconds since 1970; 0: never.
 * {"rules":[{"id","direction","since","gone":{"packets","bytes","flows","last_hit"},"now"}]} */
#define CONTROL_RULE_HITS_FILE "rule-hits.json"
/* In the run directory while dfwd cannot start: {"why": text, "shut": whether devices are
 * blocked}. */
#define CONTROL_REFUSAL_FILE "refusal.json"
/* In the state directory of a host that is in a cluster. */
#define CONTROL_CLUSTER_FILE   "cluster/cluster.json"
#define CONTROL_MAX_BYTES      (64 << 20) /* the size of a request or reply */
#define CONTROL_POLICY_HISTORY 100	  /* generations kept on disk */

#endif
