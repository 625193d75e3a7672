/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_VALID_NAMES_H
#define DFW_VALID_NAMES_H

#define INSTANCE_NAME_LEN 32

/* Checks the argument of -i: letters, digits, '_' and '-'. */
bool instance_name_valid(const char *name);
/* Like instance_name_valid, but returns 0, or -EINVAL by fail(). */
int instance_name_check(const char *name);
/* Whether the name fits DFW_VPORT_NAME_LEN, and has only letters, digits, '_', '-' and ':'. */
bool vport_name_valid(const char *name);

#define VM_NAME_RULE \
	"the name of a VM or machine has 1 to 63 letters, digits, '.', '_', '-' and ':'"
/* Whether a VM or a machine outside can have this name, see VM_NAME_RULE. */
bool vm_name_valid(const char *name);

#endif
