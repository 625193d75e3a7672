// SPDX-License-Identifier: GPL-2.0
/* Defines the operations on the link between dfwd and dfwsyncd. */
#include "ops/vports/quarantine.h"
#include "ops/vports/sought_addresses.h"
#include "ops/rpc/link.h"
#include "ops/vports/inventory_sync.h"

RECORD_DEFINE(dfwd_hello, DFWD_HELLO_FIELDS);
RECORD_DEFINE(vport_news, VPORT_NEWS_FIELDS);
RECORD_DEFINE(numbered_policy, NUMBERED_POLICY_FIELDS);
RECORD_DEFINE(policy_to_check, POLICY_TO_CHECK_FIELDS);
RECORD_DEFINE(checked_policy, CHECKED_POLICY_FIELDS);
RECORD_DEFINE(flipped_policy, FLIPPED_POLICY_FIELDS);
RECORD_DEFINE(remote_news, REMOTE_NEWS_FIELDS);
RECORD_DEFINE(remote_outcome, REMOTE_OUTCOME_FIELDS);
RECORD_DEFINE(vport_uuid, VPORT_UUID_FIELDS);
RECORD_DEFINE(vport_watch, VPORT_WATCH_FIELDS);
RECORD_DEFINE(vport_layout, VPORT_LAYOUT_FIELDS);
RECORD_DEFINE(vport_slot, VPORT_SLOT_FIELDS);
RECORD_DEFINE(vport_arrival, VPORT_ARRIVAL_FIELDS);
RECORD_DEFINE(vport_arrivals, VPORT_ARRIVALS_FIELDS);
RECORD_DEFINE(prepared_vport, PREPARED_VPORT_FIELDS);
RECORD_DEFINE(vport_hold, VPORT_HOLD_FIELDS);
RECORD_DEFINE(vport_copied, VPORT_COPIED_FIELDS);
RECORD_DEFINE(vport_activation, VPORT_ACTIVATION_FIELDS);
RECORD_DEFINE(vport_release, VPORT_RELEASE_FIELDS);
RECORD_DEFINE(host_membership, HOST_MEMBERSHIP_FIELDS);
RECORD_DEFINE(peer_addresses, PEER_ADDRESSES_FIELDS);
RECORD_DEFINE(recovered_vports, RECOVERED_VPORTS_FIELDS);
RECORD_DEFINE(recovery_progress, RECOVERY_PROGRESS_FIELDS);
RECORD_DEFINE(recovery_summary, RECOVERY_SUMMARY_FIELDS);
RECORD_DEFINE(list_verdict, LIST_VERDICT_FIELDS);
RECORD_DEFINE(list_hashes, LIST_HASHES_FIELDS);

#define LINK_OPERATION(symbol, text, daemon)          \
	const struct operation operation_##symbol = { \
		.name = text,                         \
		.signature = signature_of_##symbol,   \
		.runner = daemon,                     \
		.link_only = true,                    \
	}

LINK_OPERATION(link_hello, "link-hello", IN_DFWSYNCD);
LINK_OPERATION(link_vports, "link-vports", IN_DFWSYNCD);
LINK_OPERATION(link_audited, "link-audited", IN_DFWSYNCD);
LINK_OPERATION(link_sought, "link-sought", IN_DFWSYNCD);
LINK_OPERATION(link_policy_check, "link-policy-check", IN_DFWD);
LINK_OPERATION(link_policy_prepare, "link-policy-prepare", IN_DFWD);
LINK_OPERATION(link_policy_flip, "link-policy-flip", IN_DFWD);
LINK_OPERATION(link_policy_save, "link-policy-save", IN_DFWD);
LINK_OPERATION(link_change, "link-change", IN_DFWD);
LINK_OPERATION(link_quarantines, "link-quarantines", IN_DFWD);
LINK_OPERATION(link_inventory_open, "link-inventory-open", IN_DFWD);
LINK_OPERATION(link_inventory, "link-inventory", IN_DFWD);
LINK_OPERATION(link_inventory_fetch, "link-inventory-fetch", IN_DFWD);
LINK_OPERATION(link_inventory_unsent, "link-inventory-unsent", IN_DFWSYNCD);
LINK_OPERATION(link_quarantined, "link-quarantined", IN_DFWSYNCD);
LINK_OPERATION(link_remote_vports, "link-remote-vports", IN_DFWD);
LINK_OPERATION(link_vport_watch, "link-vport-watch", IN_DFWD);
LINK_OPERATION(link_vport_maps, "link-vport-maps", IN_DFWD);
LINK_OPERATION(link_vports_prepare, "link-vports-prepare", IN_DFWD);
LINK_OPERATION(link_vport_hold, "link-vport-hold", IN_DFWD);
LINK_OPERATION(link_vport_quiet, "link-vport-quiet", IN_DFWD);
LINK_OPERATION(link_vport_copied, "link-vport-copied", IN_DFWD);
LINK_OPERATION(link_vport_activate, "link-vport-activate", IN_DFWD);
LINK_OPERATION(link_vport_release, "link-vport-release", IN_DFWD);
LINK_OPERATION(link_member, "link-member", IN_DFWD);
LINK_OPERATION(link_endpoints, "link-endpoints", IN_DFWD);
LINK_OPERATION(link_recovery_vports, "link-recovery-vports", IN_DFWD);
LINK_OPERATION(link_recovery_end, "link-recovery-end", IN_DFWD);
LINK_OPERATION(link_audit, "link-audit", IN_DFWD);
LINK_OPERATION(link_audit_page, "link-audit-page", IN_DFWD);
LINK_OPERATION(link_ping, "link-ping", IN_DFWD);
