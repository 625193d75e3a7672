/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FLOW_LOG_GAPS_H
#define DFW_FLOW_LOG_GAPS_H

/* The reasons why traffic can be missing from a host's flow log. The database stores their numbers,
 * so the order must not change.
 *
 * X(enumerator, stable name, message that follows the count) */
#define FLOW_LOG_LOSSES(X)                                                                  \
	X(UNSEEN, "unseen", "flows ended before they were read, and are missing")           \
	X(UNSAMPLED, "unsampled", "dropped or logged packets came too fast to be recorded") \
	X(EVENTS, "events", "events were lost, so denied packets or bytes may be missing")  \
	X(UNWRITTEN, "unwritten", "flows could not be stored, and are missing")             \
	X(FULL, "full", "flows did not fit within history-size, and are missing")           \
	X(FOLDED, "folded", "flows were aggregated, without their address or port")         \
	X(AWAY, "away", "seconds were not recorded: dfwd did not run, or kept no flow log") \
	X(OFF, "off", "seconds were not recorded: the flow log was switched off")           \
	X(DAMAGED, "damaged", "damaged files were set aside, with all earlier traffic")

#define FLOW_LOG_LOSS_ENUM(symbol, ...) LOSS_##symbol,
enum flow_log_loss {
	FLOW_LOG_LOSSES(FLOW_LOG_LOSS_ENUM) NR_LOSSES,
	/* The querying host finds these gaps itself, so they are never stored. */
	LOSS_YOUNG = NR_LOSSES, /* a host's log begins later than the queried period */
	LOSS_UNTRUE,		/* a host has sent rows that cannot be true */
	LOSS_REMOVED,		/* a host has left the cluster, with its flow log */
	LOSS_SILENT,		/* a host has not answered */
};

#define MAX_GAPS 3 /* gaps listed per host and reason; the last one absorbs all later ones */

#endif
