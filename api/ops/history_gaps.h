/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_HISTORY_GAPS_H
#define DFW_HISTORY_GAPS_H

/* The reasons for which a host's history of flows lacks something. Its file stores their numbers.
 * X(enumerator, stable name, words after the count) */
#define MEMORY_LOSSES(X)                                                                    \
	X(UNSEEN, "unseen", "flows ended before they were read, and are missing")           \
	X(UNSAMPLED, "unsampled", "dropped or logged packets came too fast to be recorded") \
	X(EVENTS, "events", "events were lost, so denied packets may be missing")           \
	X(UNWRITTEN, "unwritten", "flows could not be stored, and are missing")             \
	X(FULL, "full", "flows found no space within history-size, and are missing")        \
	X(FOLDED, "folded", "flows are summed with others, without their address or port")  \
	X(AWAY, "away", "seconds were not recorded: dfwd did not run, or kept no history")  \
	X(OFF, "off", "seconds were not recorded: the history was switched off")            \
	X(DAMAGED, "damaged", "damaged files were put aside, with all earlier traffic")

#define MEMORY_LOSS_ENUM(symbol, ...) LOSS_##symbol,
enum memory_loss { MEMORY_LOSSES(MEMORY_LOSS_ENUM) NR_LOSSES };

#define MEMORY_LOSS_NAME(symbol, name, ...) name,

/* In a cluster an epoch counts the vport's owners above the 24 bits of a host (sync/env.h). */
#define EPOCH_HAS_MOVED(epoch) ((uint64_t)(epoch) >> 24 > 1)

#define MAX_GAPS 3 /* that a host lists for one reason; the last takes in all later ones */

#endif
