/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_PROBLEM_KINDS_H
#define DFW_PROBLEM_KINDS_H

/* The list of problems for `status`, `doctor`, the metrics and dfwctl(8). The daemons only report
 * their state, and problems.c derives the problems from it. */

/* X(enumerator, stable name, true: an error; false: a warning, advice) */
/* clang-format off */
#define PROBLEMS(X) \
	X(DFWD_DOWN, "dfwd-down", true, \
	  "start it: `systemctl start dfwd`; `journalctl -u dfwd` shows why it stopped") \
	X(DFWSYNCD_DOWN, "dfwsyncd-down", true, \
	  "start it: `systemctl start dfwsyncd`; `journalctl -u dfwsyncd` shows why it stopped") \
	X(NOT_REALISED, "not-realised", true, \
	  "remove the cause, or run `dfwctl policy rollback`; dfwd keeps trying, see dfwd(8)") \
	X(TIER_CLOSED, "tier-closed", true, \
	  "make the tier smaller: see `dfwctl quota TIER`, and QUOTAS in dfw-policy(5)") \
	X(PART_CLOSED, "part-closed", false, \
	  "its tenant must correct it; see `dfwctl policy edit TIER` and `dfwctl quota TIER`") \
	X(ASSERTION_BROKEN, "assertion-broken", true, \
	  "correct the rule or the vport's tags; `dfwctl audit` shows what has changed") \
	X(ASSERTION_UNPROVEN, "assertion-unproven", false, \
	  "run `dfwctl policy test`, and see ASSERTIONS in dfw-policy(5)") \
	X(OFFLOAD_UNCHECKED, "offload-unchecked", true, \
	  "boot Linux 6.2 or later, or with lockdown=integrity; see SECURITY.md") \
	X(DFWD_SILENT, "dfwd-silent", true, \
	  "unless it is starting or compiling a large policy, check disk and load, and " \
	  "run `systemctl restart dfwd`") \
	X(DFWSYNCD_SILENT, "dfwsyncd-silent", true, \
	  "check the host's disk and load, and run `systemctl restart dfwsyncd`") \
	X(NOT_JOINED, "not-joined", true, \
	  "fix the cause; after a change of address, run `dfwctl cluster address ADDRESS`") \
	X(CLUSTER_LOST, "cluster-lost", true, \
	  "run `dfwctl cluster init` on one host, and `cluster invite` and `cluster join` for " \
	  "the others; or remove before-migration/ from the state folder") \
	X(VPORT_OPEN, "vport-open", true, \
	  "remove the cause: see OPEN VPORTS in dfwctl-vport(8)") \
	X(VPORT_BLOCKED, "vport-blocked", false, \
	  "`dfwctl vport show VPORT` and dfwd's log say why; `dfwctl migrate status VPORT` " \
	  "shows a migration") \
	X(NO_POLICY, "no-policy", true, \
	  "run `dfwctl policy apply FILE`, with the vport's profile in it; in a cluster, see why " \
	  "the host lags") \
	X(VM_STRANDED, "vm-stranded", true, \
	  "if the VM belongs on this host, run `dfwctl migrate activate VPORT`, or on the source " \
	  "of its migration `dfwctl migrate rollback VPORT`; otherwise stop it") \
	X(MOVE_STALLED, "move-stalled", true, \
	  "check dfw's daemons and ports on both hosts; if the migration is over, run " \
	  "`dfwctl migrate activate VPORT` where the VM has arrived, or `dfwctl migrate " \
	  "rollback VPORT` if it was cancelled") \
	X(FLOWS_LOST, "flows-lost", false, \
	  "check its previous host; connections that the rules allow are adopted for 10 minutes, " \
	  "except in the pod network of Kubernetes") \
	X(FLOW_LIMIT, "flow-limit", true, \
	  "raise `max-flows` in its profile, which takes effect at once; or look for a scan with " \
	  "`dfwctl flow list --vport VPORT`") \
	X(FLOW_MEMORY, "flow-memory", true, \
	  "free memory on the host, or raise the memory limit of the cgroups that contain dfwd") \
	X(NEAR_FLOW_LIMIT, "near-flow-limit", false, \
	  "raise `max-flows` in its profile, which takes effect at once") \
	X(HALF_OPEN_LIMIT, "half-open-limit", false, \
	  "raise `max-half-open` in its profile; or look for a scan or a flood with `dfwctl flow " \
	  "list --vport VPORT`") \
	X(SETTING_OVERRIDDEN, "setting-overridden", false, \
	  "hand the setting back, or change it on the platform; see `dfwctl vm show VM`") \
	X(TAG_LOOK_ALIKE, "tag-look-alike", true, \
	  "correct the tag where it was set, or let the policy test both spellings with `nocase`") \
	X(SETTINGS_MISSED, "settings-missed", false, \
	  "give the VM the settings that it should have, and run `dfwctl vm forget VM`") \
	X(CHANGE_LOST, "change-lost", false, \
	  "give the setting again, with the value that is to hold") \
	X(RECORD_NOT_REALISED, "record-not-realised", true, \
	  "remove the cause, or change the VM; dfwd tries again every few seconds") \
	X(VPORT_MONITORING, "vport-monitoring", false, \
	  "check `dfwctl vport readiness`, and end monitor mode with `dfwctl vport set VPORT " \
	  "--mode enforce --confirm 10m`") \
	X(HOST_BLOCKED, "host-blocked", false, \
	  "end the block with `dfwctl unblock ADDRESS`, and exempt the hosts in its source, such " \
	  "as fail2ban's ignoreip") \
	X(NO_RESOLVER, "no-resolver", true, \
	  "write `allow out to ADDRESS service dns` in a tier without applied-to; see Trusted " \
	  "resolvers in dfw-policy(5)") \
	X(RULE_GAP, "rule-gap", false, \
	  "name the addresses in the policy, and remove the prefix from the vport; see " \
	  "NETWORKS in dfwctl-vport(8)") \
	X(NO_ADDRESS, "no-address", false, \
	  "configure its address on its platform or by `dfwctl vport set VPORT --ip ADDRESS`; " \
	  "with learn-addresses, it is enough that the VM uses it") \
	X(ADDRESS_CONFLICT, "address-conflict", true, \
	  "change the address in one of the two machines; give it to both by --shared-ip if they " \
	  "share it, or give both vports the same --vm if they are NICs of one VM") \
	X(ADDRESS_REFUSED, "address-refused", false, \
	  "change the address in one of the two machines; give it to both by --shared-ip if they " \
	  "share it, or put them into separate networks") \
	X(ADDRESS_LIMIT, "address-limit", false, \
	  "raise `max-learned` in its profile, or give it a prefix by `dfwctl vport set VPORT " \
	  "--ip +PREFIX`") \
	X(ADDRESS_UNGRANTED, "address-ungranted", false, \
	  "if the rule means this VM, run `dfwctl vport set VPORT --ip +ADDRESS`; otherwise " \
	  "`--forget ADDRESS`") \
	X(DENIAL_EVADABLE, "denial-evadable", true, \
	  "add the tag to `registered-tags` in datacenter.cfg of Proxmox VE, or give dfw-follow " \
	  "addresses=all if you trust the guests' owners") \
	X(NOT_LEARNING, "not-learning", false, \
	  "run `dfwctl vport set VPORT --learn`; to keep it as it is, give it a profile with " \
	  "`learn-addresses off`") \
	X(INSPECTOR_DOWN, "inspector-down", true, \
	  "start dfw-inspector@NAME and the IPS; until then its flows are dropped, or with `fail " \
	  "open` pass uninspected") \
	X(INSPECTOR_BUSY, "inspector-busy", false, \
	  "inspect less of its traffic, or give it an inspector of its own; `dfwctl drops` shows " \
	  "the packets") \
	X(INSPECTOR_MIDSTREAM, "inspector-midstream", true, \
	  "set `stream.midstream: true` in Suricata's configuration, and restart it") \
	X(MIRROR_DOWN, "mirror-down", false, \
	  "start dfw-mirror@NAME or make the device, and start the IDS; no guest is affected") \
	X(NOT_STEERED, "not-steered", false, \
	  "let the rules with `mirror` or `inspect` apply to fewer vports; see dfw-policy(5)") \
	X(UNGUARDED, "unguarded", false, \
	  "add a vport, or block such devices with `dfwctl bridge guard`") \
	X(GUARD, "guard", false, \
	  "correct the guard or its --trust: see dfwctl-guard(8)") \
	X(GUARD_GAP, "guard-gap", false, \
	  "list operators' addresses in `management`") \
	X(DISK_FULL, "disk-full", true, \
	  "free up space in /var/lib/dfw, or mount it for writing; the host then catches up") \
	X(NOT_SAVED, "not-saved", true, \
	  "free up space in /var/lib/dfw, or repair the disk; restart no daemon before that") \
	X(FLOW_LOG, "flow-log", false, \
	  "free up space in /var/lib/dfw, or repair the disk; delete a damaged file that was " \
	  "set aside. No packet is affected") \
	X(RECORDS_LOST, "records-lost", false, \
	  "check the collector and the exporter, and look for a flood with `dfwctl top`; this " \
	  "ends a day after the last loss. No packet is affected") \
	X(SECRET, "secret-readable", true, \
	  "give the file mode 0600; if somebody may have read it, replace the key with " \
	  "`dfwctl cluster rotate`") \
	X(HOST_DOWN, "host-down", true, \
	  "start the host and its dfwsyncd, or repair the network; revoke a host that is lost " \
	  "for good") \
	X(HOST_SILENT, "host-silent", true, \
	  "if it lasts, check the host's load, its daemons and the network") \
	X(UNCHECKED, "host-unchecked", true, \
	  "run `dfwctl doctor` on that host") \
	X(LAG, "lag", true, \
	  "if it lasts for more than a few seconds, fix the cause; the host then catches up") \
	X(COPY_STUCK, "copy-stuck", true, \
	  "check the other host's load, and both of dfwsyncd's ports there; until then the VM " \
	  "may lose connections in a migration or a failover") \
	X(FORK, "fork", true, \
	  "compare the two policies with `dfwctl policy history` and `policy diff`, and apply " \
	  "the right one") \
	X(CONFLICT, "conflict", true, \
	  "`dfwctl vport list` names them, each with its cause and the remedy") \
	X(MACHINE_CONFLICT, "machine-conflict", true, \
	  "if the machine has become this VM, run `dfwctl vm set VM --tag +dfw-machine=NAME`; " \
	  "otherwise correct the address or MAC of one of the two") \
	X(DUPLICATE, "duplicate", true, \
	  "stop one of the two VMs") \
	X(LOST_VPORTS, "lost-vports", false, \
	  "start the VMs elsewhere with `dfwctl vport add --moved`, or delete their vports") \
	X(OVERSIZED, "oversized-vports", true, \
	  "give them fewer tags or addresses") \
	X(CLONE, "clone", true, \
	  "on the clone, run `dfwctl cluster leave`, and join with an invitation of its own") \
	X(CLOCK, "clock", true, \
	  "synchronise the clocks by NTP: time-based rules and --confirm depend on them") \
	X(CERTIFICATE_EXPIRED, "certificate-expired", true, \
	  "run `dfwctl cluster renew HOST` on the host that has the CA") \
	X(ISOLATED, "isolated", false, \
	  "run `dfwctl doctor` on the host that has the CA; `dfwctl cluster renew HOST` there " \
	  "admits a host whose certificate has expired") \
	X(API_SILENT, "api-silent", true, \
	  "see `journalctl -u dfw-api@INSTANCE`, and restart that unit; only `dfwctl doctor` on " \
	  "the API's host tests this") \
	X(API_EXPIRED, "api-certificate-expired", true, \
	  "run `dfwctl api start` again with its options, after renewing the file of --cert") \
	X(API_EXPIRES, "api-certificate-expires", false, \
	  "run `dfwctl api start` again with its options, after renewing the file of --cert") \
	X(VOID_TOKENS, "void-tokens", false, \
	  "`dfwctl token list` names them until the next `token add`; replace or revoke them") \
	X(CERTIFICATE_EXPIRES, "certificate-expires", false, \
	  "start the host that has the CA, or restore the CA elsewhere; run `dfwctl cluster " \
	  "renew` there") \
	X(ONE_OPERATOR, "single-operator", false, \
	  "invite a second host with `dfwctl cluster invite NAME --operator`, and join it again") \
	X(NO_WRITER, "no-writer", true, \
	  "run `dfwctl cluster takeover` on an operator host") \
	X(NO_CA, "no-ca", true, \
	  "start the host that has it; or run `dfwctl restore --ca` with that host's backup, or " \
	  "`dfwctl cluster adopt` with a reusable invitation") \
	X(RIVAL_CA, "rival-ca", true, \
	  "run `dfwctl cluster renew` on one host that has the CA, and remove the folder ca/ on " \
	  "the other") \
	X(ETCD, "etcd-down", true, \
	  "remove the cause that is named, see dfw-etcd(7); the hosts' firewalls admit " \
	  "only a host with a vport of its own: `dfwctl vport add NAME --type host`") \
	X(NODE_OPEN, "node-open", true, \
	  "run `dfw-follow proxmox --setup`, or unmask and start Proxmox VE's firewall; if that " \
	  "runs, its journal says why it loads no rules") \
	X(BR_NETFILTER, "br-netfilter", false, \
	  "`dfw-follow proxmox --setup` turns it off, or names a rule that may need it; if that " \
	  "rule need not see bridged frames, set net.bridge.bridge-nf-call-* to 0 with sysctl") \
	X(FOLLOWER_DOWN, "follower-down", true, \
	  "start it: `systemctl start dfw-follow@PLATFORM`; or end it for good with `dfw-follow " \
	  "PLATFORM --undo`") \
	X(FOLLOWER_LAG, "follower-lag", true, \
	  "fix the cause; the follower then catches up") \
	X(FOLLOWER_ERROR, "follower-error", true, \
	  "traffic is not filtered as the platform wants; correct the cause there") \
	X(FOLLOWER_WARNING, "follower-warning", false, \
	  "correct the object on its platform; see dfw-follow(8)") \
	X(SELINUX, "selinux", false, \
	  "`dfw-follow libvirt --hook` loads the module, labels dfw's files and tries the hook; " \
	  "only `dfwctl doctor` on the host itself tests this") \
	X(FEED_STALE, "feed-stale", false, "fix the cause, and run `dfwctl feed update` there") \
	X(DRIFT, "drift", true, \
	  "restart dfwd, and find the program that has changed the kernel's maps") \
	X(FAST_PATH, "fast-path", false, \
	  "only the vports drop frames, which costs more in a flood; see dfwctl-uplink(8)")
/* clang-format on */

#define PROBLEM_ENUMERATOR(id, ...) PROBLEM_##id,
enum problem { PROBLEMS(PROBLEM_ENUMERATOR) NR_PROBLEMS };

struct problem_kind {
	const char *name;
	bool is_error;
	const char *advice;
};
extern const struct problem_kind problem_kinds[NR_PROBLEMS];

#endif
