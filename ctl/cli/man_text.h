/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_MAN_TEXT_H
#define DFWCTL_MAN_TEXT_H

/* The handwritten sections of dfwctl's man pages, in roff. */
extern const char man_introduction[];
extern const char man_checks[];
extern const char man_problems[];
extern const char man_states[];
extern const char man_findings[];
extern const char man_imports[];
extern const char man_reasons[];
extern const char man_guards[];
extern const char man_open_vports[];
extern const char man_uplinks[];
extern const char man_networks[];
extern const char man_conclusion[];

#endif
