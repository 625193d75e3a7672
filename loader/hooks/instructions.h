/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_INSTRUCTIONS_H
#define DFW_LOADER_INSTRUCTIONS_H

#include <stddef.h>

#include <bpf/bpf.h>

#include "common/base/util.h"

/* Macros for assembling tc programs of a few BPF instructions, which need no object file. */

#define INSN_SET(to, value) {BPF_ALU64 | BPF_MOV | BPF_K, .dst_reg = (to), .imm = (int)(value)}
#define INSN_COPY(to, from) {BPF_ALU64 | BPF_MOV | BPF_X, .dst_reg = (to), .src_reg = (from)}
/* Points a register at a place on the stack. It takes two instructions. */
#define INSN_SET_STACK(to, offset)                                            \
	INSN_COPY(to, BPF_REG_10),                                            \
	{                                                                     \
		BPF_ALU64 | BPF_ADD | BPF_K, .dst_reg = (to), .imm = (offset) \
	}
/* Loads a map (BPF_PSEUDO_MAP_FD), or the address of its first value (BPF_PSEUDO_MAP_VALUE), into a
 * register. It takes two instructions. */
#define INSN_SET_MAP(to, kind, fd)                                          \
	{BPF_LD | BPF_DW, .dst_reg = (to), .src_reg = (kind), .imm = (fd)}, \
	{                                                                   \
	}
/* Load or store a member of the struct __sk_buff to which BPF_REG_1 points. */
#define INSN_LOAD_FIELD(to, field) \
	{BPF_LDX | BPF_MEM | BPF_W, to, BPF_REG_1, .off = offsetof(struct __sk_buff, field)}
#define INSN_STORE_FIELD(field, from) \
	{BPF_STX | BPF_MEM | BPF_W, BPF_REG_1, from, .off = offsetof(struct __sk_buff, field)}
/* Skips `nr` instructions if the comparison holds. */
#define INSN_SKIP(comparison, reg, value, nr) \
	{BPF_JMP | BPF_K | (comparison), .dst_reg = (reg), .off = (nr), .imm = (value)}
#define INSN_CALL(helper) {BPF_JMP | BPF_CALL, .imm = (helper)}
#define INSN_EXIT	  {.code = BPF_JMP | BPF_EXIT}

/* Loads an array of instructions as a tc program. Returns its descriptor, or a negative errno. */
#define LOAD_INSTRUCTIONS(name, array) \
	bpf_prog_load(BPF_PROG_TYPE_SCHED_CLS, name, "GPL", array, ARRAY_SIZE(array), NULL)

#endif
