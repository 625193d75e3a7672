/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_NFT_H
#define DFW_LOADER_NFT_H

#include <stdint.h>

/* nftables: nft(8) changes tables, and netlink reads them. `family` is an NFPROTO_ constant. */

/* Runs the commands in `text` as one transaction. Returns 0, -EIO if nft refuses them, or another
 * negative errno. Errors are logged; with `quiet`, a refusal is not. */
int nft_run(const char *run_dir, const char *text, bool quiet);

/* Whether nft reads a device's name literally between quotes. Other names must not appear there. */
bool nft_can_quote(const char *name);
/* Whether the text is such a name, or such a name and an asterisk, which nft takes for a prefix. */
bool nft_can_match(const char *pattern);

bool nft_has_table(uint8_t family, const char *table);
/* Returns the number of rules, 0 for a missing or dormant table, or -EINTR during a change. */
int nft_count_rules(uint8_t family, const char *table);
/* Extends *hash by a set's elements, in any order. Returns 0 or a negative errno. */
int nft_hash_set(uint8_t family, const char *table, const char *set, uint64_t *hash);
bool nft_has_counter(uint8_t family, const char *table, const char *counter);
/* The packets of a named counter; 0 if it does not exist. */
uint64_t nft_packets(uint8_t family, const char *table, const char *counter);

#endif
