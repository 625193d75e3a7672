// SPDX-License-Identifier: GPL-2.0
/* Runs BPF programs (RFC 9669), with the helper functions that the datapath calls. The kernel's
 * verifier has seen the same instructions, so nothing is checked here. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <linux/if_ether.h>

#include "selftests/support/kernel_sim/kernel.h"

#define TICKS_PER_SECOND 250
#define STACK_BYTES	 512
#define ACT_REDIRECT	 7

static __thread struct skb *current;

static uint64_t run(const struct bpf_insn *insn, const uint64_t arguments[5]);
static const struct bpf_insn *prepare(struct handle *program);

/* ---- Helper functions ------------------------------------------------------------------------ */

static uint64_t now_ns(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static void *at(uint64_t address)
{
	return (void *)(uintptr_t)address; // NOLINT: a register holds an address
}

static uint64_t find(struct handle *map, const void *key)
{
	void *value = map_find(map, key);

	if (value && map->object->map.type == BPF_MAP_TYPE_ARRAY_OF_MAPS)
		value = object_by_id(*(uint32_t *)value);
	return (uintptr_t)value;
}

static int64_t frame_bytes(uint64_t offset, void *bytes, uint64_t nr, bool store)
{
	if (offset + nr > current->bytes)
		return current->in_xdp ? -EINVAL : -EFAULT;
	if (store)
		memcpy(current->data + offset, bytes, nr);
	else
		memcpy(bytes, current->data + offset, nr);
	return 0;
}

static int64_t frame_resize(uint64_t bytes)
{
	if (bytes < ETH_HLEN || bytes > current->capacity)
		return -EINVAL;
	if (bytes > current->bytes)
		memset(current->data + current->bytes, 0, bytes - current->bytes);
	current->bytes = current->shown.len = (uint32_t)bytes;
	return 0;
}

static int64_t frame_move_head(int32_t by)
{
	if (by < -(int64_t)current->headroom || by > (int64_t)current->bytes - ETH_HLEN)
		return -EINVAL;
	current->data += by;
	current->headroom += by;
	current->bytes -= by;
	current->capacity -= by;
	return 0;
}

static uint64_t sum(const uint16_t *words, uint64_t bytes, bool minus)
{
	uint64_t all = 0;

	for (uint64_t i = 0; i < bytes / 2; i++)
		all += minus ? (uint16_t)~words[i] : words[i];
	return all;
}

static int64_t sum_difference(const uint64_t r[5])
{
	uint64_t all = r[4] + sum(at(r[0]), r[1], true) + sum(at(r[2]), r[3], false);

	while (all >> 32)
		all = (all & 0xffffffff) + (all >> 32);
	return (int64_t)all;
}

static int64_t each_element(const uint64_t r[5])
{
	struct handle *map = at(r[0]);
	void *key, *value;
	int64_t calls = 0;

	if (map->object->map.type == BPF_MAP_TYPE_ARRAY) {
		for (uint32_t i = 0; i < map->max_entries; i++, calls++)
			if (run(at(r[1]), (uint64_t[5]){r[0], (uintptr_t)&i, find(map, &i), r[2]}))
				return calls + 1;
		return calls;
	}
	for (uint32_t i = map_next(map, 0, &key, &value); i; i = map_next(map, i, &key, &value)) {
		calls++;
		if (run(at(r[1]), (uint64_t[5]){r[0], (uintptr_t)key, (uintptr_t)value, r[2]}))
			break;
	}
	return calls;
}

static int64_t loop(const uint64_t r[5])
{
	for (uint64_t i = 0; i < r[0]; i++)
		if (run(at(r[1]), (uint64_t[5]){i, r[2]}))
			return (int64_t)i + 1;
	return (int64_t)r[0];
}

static uint64_t call(int32_t helper, const uint64_t r[5])
{
	switch (helper) {
	case BPF_FUNC_map_lookup_elem:
		return find(at(r[0]), at(r[1]));
	case BPF_FUNC_map_update_elem:
		return (uint64_t)map_write(at(r[0]), at(r[1]), at(r[2]), r[3]);
	case BPF_FUNC_map_delete_elem:
		return (uint64_t)map_erase(at(r[0]), at(r[1]));
	case BPF_FUNC_ktime_get_ns:
	case BPF_FUNC_ktime_get_coarse_ns:
		return now_ns();
	case BPF_FUNC_jiffies64:
		return now_ns() / (1000000000 / TICKS_PER_SECOND);
	case BPF_FUNC_get_smp_processor_id:
		return 0;
	case BPF_FUNC_get_prandom_u32:
		return (uint32_t)random();
	case BPF_FUNC_skb_load_bytes:
	case BPF_FUNC_xdp_load_bytes:
		return (uint64_t)frame_bytes(r[1], at(r[2]), r[3], false);
	case BPF_FUNC_skb_load_bytes_relative: /* to the network header */
		return (uint64_t)frame_bytes(ETH_HLEN + (uint32_t)r[1], at(r[2]), r[3], false);
	case BPF_FUNC_skb_store_bytes:
	case BPF_FUNC_xdp_store_bytes:
		return (uint64_t)frame_bytes(r[1], at(r[2]), r[3], true);
	case BPF_FUNC_skb_change_tail:
		return (uint64_t)frame_resize(r[1]);
	case BPF_FUNC_xdp_adjust_tail:
		return (uint64_t)frame_resize(current->bytes + (uint32_t)r[1]);
	case BPF_FUNC_xdp_adjust_head:
		return (uint64_t)frame_move_head((int32_t)r[1]);
	case BPF_FUNC_xdp_get_buff_len:
		return current->bytes;
	case BPF_FUNC_skb_adjust_room:
		return (uint64_t)-EOPNOTSUPP;
	case BPF_FUNC_redirect:
		return current->in_xdp ? XDP_REDIRECT : ACT_REDIRECT;
	case BPF_FUNC_fib_lookup:
		return BPF_FIB_LKUP_RET_FWD_DISABLED;
	case BPF_FUNC_csum_diff:
		return (uint64_t)sum_difference(r);
	case BPF_FUNC_probe_read_kernel:
		memcpy(at(r[0]), at(r[2]), r[1]);
		return 0;
	case BPF_FUNC_ringbuf_reserve:
		return (uintptr_t)ring_reserve(at(r[0]), r[1]);
	case BPF_FUNC_ringbuf_submit:
		ring_submit(at(r[0]));
		return 0;
	case BPF_FUNC_ringbuf_query:
		return ring_query(at(r[0]), r[1]);
	case BPF_FUNC_for_each_map_elem:
		return (uint64_t)each_element(r);
	case BPF_FUNC_tail_call: /* without a target */
		return (uint64_t)-ENOENT;
	case BPF_FUNC_loop:
		return (uint64_t)loop(r);
	}
	fprintf(stderr, "the simulated kernel has no helper function %d\n", helper);
	abort();
}

/* ---- Instructions ---------------------------------------------------------------------------- */

/* A packet's bounds have 4 bytes in the context. The verifier widens their loads to pointers. */
static bool load_bound(uint64_t address, uint64_t *to)
{
	const void *field = at(address);

	if (field == (current->in_xdp ? &current->xdp.data : &current->shown.data))
		*to = (uintptr_t)current->data;
	else if (field == (current->in_xdp ? &current->xdp.data_end : &current->shown.data_end))
		*to = (uintptr_t)current->data + current->bytes;
	else
		return false;
	return true;
}

/* Assumes a little-endian machine, as all of dfw does. Copies of a constant size need no call. */
static inline void copy_operand(uint8_t code, void *to, const void *from)
{
	switch (BPF_SIZE(code)) {
	case BPF_B:
		memcpy(to, from, 1);
		break;
	case BPF_H:
		memcpy(to, from, 2);
		break;
	case BPF_W:
		memcpy(to, from, 4);
		break;
	default:
		memcpy(to, from, 8);
	}
}

static uint64_t load(uint8_t code, uint64_t address)
{
	uint64_t value = 0;

	if (BPF_SIZE(code) != BPF_W || !load_bound(address, &value))
		copy_operand(code, &value, at(address));
	return value;
}

static inline void store(uint8_t code, uint64_t address, uint64_t value)
{
	copy_operand(code, at(address), &value);
}

#define ATOMIC(type)                                                                             \
	static uint64_t atomic_##type(int32_t op, type *to, uint64_t value, uint64_t *r0)        \
	{                                                                                        \
		type expected = (type) * r0;                                                     \
                                                                                                 \
		switch (op & ~BPF_FETCH) {                                                       \
		case BPF_ADD:                                                                    \
			return __atomic_fetch_add(to, (type)value, __ATOMIC_SEQ_CST);            \
		case BPF_OR:                                                                     \
			return __atomic_fetch_or(to, (type)value, __ATOMIC_SEQ_CST);             \
		case BPF_AND:                                                                    \
			return __atomic_fetch_and(to, (type)value, __ATOMIC_SEQ_CST);            \
		case BPF_XOR:                                                                    \
			return __atomic_fetch_xor(to, (type)value, __ATOMIC_SEQ_CST);            \
		case BPF_XCHG & ~BPF_FETCH:                                                      \
			return __atomic_exchange_n(to, (type)value, __ATOMIC_SEQ_CST);           \
		}                                                                                \
		__atomic_compare_exchange_n(to, &expected, (type)value, false, __ATOMIC_SEQ_CST, \
					    __ATOMIC_SEQ_CST);                                   \
		*r0 = expected;                                                                  \
		return 0;                                                                        \
	}
ATOMIC(uint32_t)
ATOMIC(uint64_t)

static void run_atomic(const struct bpf_insn *insn, uint64_t *r)
{
	void *to = at(r[insn->dst_reg] + (uint64_t)insn->off);
	uint64_t value = r[insn->src_reg];
	uint64_t previous = BPF_SIZE(insn->code) == BPF_W
				    ? atomic_uint32_t(insn->imm, to, value, r)
				    : atomic_uint64_t(insn->imm, to, value, r);

	if (insn->imm & BPF_FETCH && insn->imm != BPF_CMPXCHG)
		r[insn->src_reg] = previous;
}

static uint64_t swap(const struct bpf_insn *insn, uint64_t value)
{
	/* A conversion to big endian swaps the bytes. A conversion to little endian truncates. */
	bool swaps = BPF_SRC(insn->code) == BPF_TO_BE;

	switch (insn->imm) {
	case 16:
		return swaps ? __builtin_bswap16((uint16_t)value) : (uint16_t)value;
	case 32:
		return swaps ? __builtin_bswap32((uint32_t)value) : (uint32_t)value;
	}
	return swaps ? __builtin_bswap64(value) : value;
}

static inline uint64_t calculate(uint8_t op, uint64_t a, uint64_t b, bool wide)
{
	const unsigned int bits = b & (wide ? 63 : 31);

	/* These two are most of all instructions. */
	if (op == BPF_MOV)
		return b;
	if (op == BPF_ADD)
		return a + b;
	switch (op) {
	case BPF_SUB:
		return a - b;
	case BPF_MUL:
		return a * b;
	case BPF_DIV:
		return b ? a / b : 0;
	case BPF_MOD:
		return b ? a % b : a;
	case BPF_OR:
		return a | b;
	case BPF_AND:
		return a & b;
	case BPF_XOR:
		return a ^ b;
	case BPF_LSH:
		return a << bits;
	case BPF_RSH:
		return a >> bits;
	case BPF_ARSH:
		return wide ? (uint64_t)((int64_t)a >> bits) : (uint64_t)((int32_t)a >> bits);
	}
	return -a; /* BPF_NEG */
}

static inline bool compare(uint8_t op, uint64_t a, uint64_t b, bool wide)
{
	const int64_t x = wide ? (int64_t)a : (int32_t)a, y = wide ? (int64_t)b : (int32_t)b;

	switch (op) {
	case BPF_JEQ:
		return a == b;
	case BPF_JNE:
		return a != b;
	case BPF_JGT:
		return a > b;
	case BPF_JGE:
		return a >= b;
	case BPF_JLT:
		return a < b;
	case BPF_JLE:
		return a <= b;
	case BPF_JSET:
		return a & b;
	case BPF_JSGT:
		return x > y;
	case BPF_JSGE:
		return x >= y;
	case BPF_JSLT:
		return x < y;
	case BPF_JSLE:
		return x <= y;
	}
	return true; /* BPF_JA */
}

static void run_alu(const struct bpf_insn *insn, uint64_t *r)
{
	const bool wide = BPF_CLASS(insn->code) == BPF_ALU64;
	uint64_t *to = &r[insn->dst_reg];
	uint64_t value =
		BPF_SRC(insn->code) == BPF_X ? r[insn->src_reg] : (uint64_t)(int64_t)insn->imm;

	if (BPF_OP(insn->code) == BPF_END)
		*to = swap(insn, *to);
	else if (wide)
		*to = calculate(BPF_OP(insn->code), *to, value, true);
	else
		*to = (uint32_t)calculate(BPF_OP(insn->code), (uint32_t)*to, (uint32_t)value,
					  false);
}

static bool jumps(const struct bpf_insn *insn, const uint64_t *r)
{
	const bool wide = BPF_CLASS(insn->code) == BPF_JMP;
	uint64_t a = r[insn->dst_reg],
		 b = BPF_SRC(insn->code) == BPF_X ? r[insn->src_reg] : (uint64_t)(int64_t)insn->imm;

	return wide ? compare(BPF_OP(insn->code), a, b, true)
		    : compare(BPF_OP(insn->code), (uint32_t)a, (uint32_t)b, false);
}

static uint64_t run_call(const struct bpf_insn *insn, const uint64_t *r)
{
	if (insn->src_reg == BPF_PSEUDO_CALL)
		return run(insn + insn->imm + 1, r + 1);
	/* For frames without offload, the only kfunc is bpf_cast_to_kern_ctx. */
	if (insn->src_reg == BPF_PSEUDO_KFUNC_CALL)
		return (uintptr_t)&current->summed;
	return call(insn->imm, r + 1);
}

/* Returns the target of a tail call. NULL: there is none, or this is no tail call. */
static struct handle *tail_target(const struct bpf_insn *insn, const uint64_t *r)
{
	const uint32_t *id;

	if (insn->code != (BPF_JMP | BPF_CALL) || insn->src_reg || insn->imm != BPF_FUNC_tail_call)
		return NULL;
	id = map_find(at(r[2]), &(uint32_t){(uint32_t)r[3]});
	return id && *id ? object_by_id(*id) : NULL;
}

static uint64_t run(const struct bpf_insn *insn, const uint64_t arguments[5])
{
	uint64_t stack[STACK_BYTES / 8], r[11] = {};

	memcpy(r + 1, arguments, 5 * sizeof(r[0]));
	r[10] = (uintptr_t)(stack + STACK_BYTES / 8);
	for (;; insn++) {
		switch (BPF_CLASS(insn->code)) {
		case BPF_ALU:
		case BPF_ALU64:
			run_alu(insn, r);
			break;
		case BPF_LDX:
			r[insn->dst_reg] = load(insn->code, r[insn->src_reg] + (uint64_t)insn->off);
			break;
		case BPF_ST:
			store(insn->code, r[insn->dst_reg] + (uint64_t)insn->off,
			      (uint64_t)(int64_t)insn->imm);
			break;
		case BPF_STX:
			if (BPF_MODE(insn->code) == BPF_ATOMIC)
				run_atomic(insn, r);
			else
				store(insn->code, r[insn->dst_reg] + (uint64_t)insn->off,
				      r[insn->src_reg]);
			break;
		case BPF_LD: /* two instructions make a constant of 64 bits */
			r[insn->dst_reg] = (uint32_t)insn[0].imm | (uint64_t)insn[1].imm << 32;
			insn++;
			break;
		default:
			if (insn->code == (BPF_JMP | BPF_EXIT))
				return r[0];
			if (tail_target(insn, r))
				return run(prepare(tail_target(insn, r)), r + 1);
			if (insn->code == (BPF_JMP | BPF_CALL))
				r[0] = run_call(insn, r);
			else if (insn->code == (BPF_JMP32 | BPF_JA))
				insn += insn->imm;
			else if (jumps(insn, r))
				insn += insn->off;
		}
	}
}

/* ---- Programs -------------------------------------------------------------------------------- */

/* Returns this process's address of the map, value or function that an instruction names. */
static uint64_t address_of(const struct bpf_insn *insn, struct bpf_insn *copy)
{
	struct handle *map;

	if (insn->src_reg == BPF_PSEUDO_FUNC)
		return (uintptr_t)(copy + insn->imm + 1);
	map = object_by_id((uint32_t)insn->imm);
	if (!map)
		abort();
	return insn->src_reg == BPF_PSEUDO_MAP_FD ? (uintptr_t)map
						  : (uintptr_t)map->data + (uint32_t)insn[1].imm;
}

static const struct bpf_insn *prepare(struct handle *program)
{
	const size_t bytes = program->object->program.nr_insns * sizeof(struct bpf_insn);
	struct bpf_insn *copy;

	if (program->program)
		return program->program;
	copy = program->program = malloc(bytes);
	if (!copy)
		abort();
	memcpy(copy, program->data, bytes);
	for (uint32_t i = 0; i < program->object->program.nr_insns; i++) {
		uint64_t address;

		if (copy[i].code != (BPF_LD | BPF_IMM | BPF_DW))
			continue;
		if (copy[i].src_reg == BPF_PSEUDO_MAP_FD ||
		    copy[i].src_reg == BPF_PSEUDO_MAP_VALUE || copy[i].src_reg == BPF_PSEUDO_FUNC) {
			address = address_of(&copy[i], &copy[i]);
			copy[i].imm = (int32_t)address;
			copy[i + 1].imm = (int32_t)(address >> 32);
		}
		i++;
	}
	return copy;
}

uint32_t program_run(struct handle *program, struct skb *skb)
{
	struct skb *previous = current;
	uint32_t verdict;

	current = skb;
	skb->in_xdp = program->object->program.type == BPF_PROG_TYPE_XDP;
	if (skb->in_xdp)
		skb->xdp = (struct xdp_md){.ingress_ifindex = skb->shown.ifindex};
	else
		skb->shown.len = skb->bytes;
	verdict = (uint32_t)run(prepare(program), (uint64_t[5]){(uintptr_t)&skb->shown});
	current = previous;
	return verdict;
}
