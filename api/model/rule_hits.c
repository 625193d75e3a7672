// SPDX-License-Identifier: GPL-2.0
/* Defines the records of the file of rule statistics. */
#include "rule_hits.h"

RECORD_DEFINE(hit_counts, HIT_COUNTS_FIELDS);
RECORD_DEFINE(stored_hits, STORED_HITS_FIELDS);
RECORD_DEFINE(rule_hits_file, RULE_HITS_FILE_FIELDS);
