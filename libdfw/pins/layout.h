/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_PINS_LAYOUT_H
#define DFW_PINS_LAYOUT_H

#include <stdint.h>

/* Programs use this in place of DFW_LAYOUT_VERSION. */
extern const uint32_t layout_version;

#endif
