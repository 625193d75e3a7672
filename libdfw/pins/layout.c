// SPDX-License-Identifier: GPL-2.0
/* The version of this build's maps. The tests of upgrades link programs with another one. */
#include <dfw/maps.h>

#include "libdfw/pins/layout.h"

const uint32_t layout_version = DFW_LAYOUT_VERSION;
