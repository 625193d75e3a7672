/* SPDX-License-Identifier: GPL-2.0 */
/*
 * All operations, by the process that runs them: see enum runner. A file defines CALLER, DFWD,
 * DFWSYNCD and EITHER, and includes this list to make its table.
 */
/* clang-format off */

/* Status and counters */
CALLER(stats)

/* Flows, drops and rules */

/* Vports: reading */

/* Vports: writing */

/* Groups */

/* Policy */

/* Staged policy */

/* Diff, lint and trace */

/* Uplinks and guards */

/* Live migration */

/* Cluster */

#undef CALLER
#undef DFWD
#undef DFWSYNCD
#undef EITHER
