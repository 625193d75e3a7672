/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_NFT_HOLD_H
#define DFW_LOADER_NFT_HOLD_H

#include "common/base/arena.h"
#include "loader/kernel/nft.h"

/*
 * Keeps a table's rules in force through `nft flush ruleset`, by a *held* copy. That has the flag
 * `owner`: no other process can change it, and it ends with this one, or with its last fork. The
 * original remains for the time without a process.
 *
 * The copy of TABLE is named "TABLE/heldN ", where N differs among processes. nft lists a name
 * without quotes, and so loses the blank at its end. A saved ruleset therefore names another table,
 * which nft may load, and which ends with that nft. Under the copy's own name, the kernel would
 * refuse the whole file.
 */

/* Copies the table, in place of an earlier copy. Its chains run just after the original's, which
 * must do no harm. Returns 0, -EAGAIN if the table is missing or changes, or another negative
 * errno. Only with -EAGAIN does an earlier copy stay. It logs nothing. */
[[nodiscard]] int nft_hold(uint8_t family, const char *table);
/* Fills and commits a transaction. Returns 0 or a negative errno. */
typedef int nft_table_writer(struct nft_batch *batch, void *data);
/* Replaces the copy by what `write` puts in. Returns 0 or a negative errno. */
[[nodiscard]] int nft_hold_written(uint8_t family, const char *table, nft_table_writer *write,
				   void *data);
/* Names a table whose latest copy has failed, or returns NULL. */
const char *nft_hold_fault(struct arena *arena);
/* Deletes the copies that have no owner. A ruleset that nft 1.0 has saved as JSON brings them. */
void nft_sweep_copies(uint8_t family, const char *table);
/* Deletes those, and our own. */
void nft_release(uint8_t family, const char *table);

bool nft_is_held_copy(const char *table);

#endif
