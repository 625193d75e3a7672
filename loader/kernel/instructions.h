/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_INSTRUCTIONS_H
#define DFW_LOADER_INSTRUCTIONS_H

#include <stddef.h>

#include <bpf/bpf.h>

#include "util.h"

/* For tc programs of a few instructions that need no BPF object. */

#define INSN_SET(to, value) {BPF_ALU64 | BPF_MOV | BPF_K, .dst_reg = (to), .imm = (int)(value)}
/* Two instructions. `kind` is BPF_PSEUDO_MAP_FD, or BPF_PSEUDO_MAP_VALUE for the first value. */
#define INSN_SET_MAP(to, kind, fd)                                          \
	{BPF_LD | BPF_DW, .dst_reg = (to), .src_reg = (kind), .imm = (fd)}, \
	{                                                                   \
	}
/* A member of struct __sk_buff, to which BPF_REG_1 points. */
#define INSN_LOAD_FIELD(to, field) \
	{BPF_LDX | BPF_MEM | BPF_W, to, BPF_REG_1, .off = offsetof(struct __sk_buff, field)}
#define INSN_STORE_FIELD(field, from) \
	{BPF_STX | BPF_MEM | BPF_W, BPF_REG_1, from, .off = offsetof(struct __sk_buff, field)}
/* Skips `nr` instructions if the comparison holds. */
#define INSN_SKIP(comparison, reg, value, nr) \
	{BPF_JMP | BPF_K | (comparison), .dst_reg = (reg), .off = (nr), .imm = (value)}
#define INSN_CALL(helper) {BPF_JMP | BPF_CALL, .imm = (helper)}
#define INSN_EXIT	  {.code = BPF_JMP | BPF_EXIT}

/* Returns the descriptor of the array's program, or a negative errno. */
#define LOAD_INSTRUCTIONS(name, array) \
	bpf_prog_load(BPF_PROG_TYPE_SCHED_CLS, name, "GPL", array, ARRAY_SIZE(array), NULL)

#endif
