/* SPDX-License-Identifier: GPL-2.0 */
#ifndef IMPORT_NSX_VERIFY_H
#define IMPORT_NSX_VERIFY_H

#include "import/firewall.h"

/* Decides flows between the export's VMs and addresses twice: by the evaluator, and by the compiled
 * policy with a vport for each VM. Differences also become diagnostics. Returns the result in the
 * firewall's arena, or NULL by fail(). */
struct verification *nsx_verify(struct firewall *firewall, const char *policy);

#endif
