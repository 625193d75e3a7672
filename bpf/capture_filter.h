/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_CAPTURE_FILTER_H
#define DFW_BPF_CAPTURE_FILTER_H

#include <linux/filter.h>

#include <dfw/capture.h>

#include "bpf/parse/context.h"

/*
 * Runs the filter of a capture: classic BPF (McCanne and Jacobson, 1993). It runs here, so that
 * unwanted packets never take space in the ring. As on tcpdump's packet socket, the filter sees a
 * frame without its outer VLAN tag, and reads that tag and the direction at special offsets.
 *
 * Tenants write filters. Whatever one contains, it reads only its frame and its own registers, and
 * ends after DFW_FILTER_LENGTH instructions.
 */

#define WIRE_HEAD_BYTES	     16
#define MAC_PAIR_BYTES	     12
#define PACKET_TYPE_OUTGOING 4 /* as in <linux/if_packet.h> */

/* A frame as it is on an Ethernet wire: `head`, followed by the skb from `body_offset` on. The skb
 * itself may lack its VLAN tag, or the whole Ethernet header. */
struct wire_frame {
	__u8 head[WIRE_HEAD_BYTES];
	__u32 head_bytes;
	__u32 body_offset;
	__u32 bytes;
	__u32 tag_bytes;   /* those of the VLAN tag with which `head` ends, or 0 */
	__u32 packet_type; /* PACKET_TYPE_OUTGOING if the device transmits the frame, or else 0 */
};

struct filter_machine {
	__u32 a; /* the accumulator; at the end, the filter's result */
	__u32 x;
	__u32 next; /* the index of the next instruction */
	__u32 memory[BPF_MEMWORDS];
};

/* Reads the value of a special offset. False: there is no such offset. */
static __always_inline bool filter_read_special(const struct wire_frame *frame, __u64 offset,
						__u32 *value)
{
	if (offset == DFW_FILTER_PACKET_TYPE)
		*value = frame->packet_type;
	else if (offset == DFW_FILTER_HAS_TAG)
		*value = frame->tag_bytes != 0;
	else if (offset == DFW_FILTER_TAG)
		*value = frame->head[WIRE_HEAD_BYTES - 2] << 8 | frame->head[WIRE_HEAD_BYTES - 1];
	else
		return false;
	return true;
}

/* Reads a big-endian number of the size that `code` names. False: the frame is too short. */
static __always_inline bool filter_read_frame(context_t *ctx, const struct wire_frame *frame,
					      __u32 code, __u64 offset, __u32 *value)
{
	__u32 bytes = BPF_SIZE(code) == BPF_B ? 1 : 2;

	if (BPF_SIZE(code) == BPF_W)
		bytes = 4;
	if (offset + bytes > frame->bytes - frame->tag_bytes)
		return filter_read_special(frame, offset, value);
	*value = 0;
	for (__u32 i = 0; i < bytes; i++) {
		const __u32 at = offset + i + (offset + i < MAC_PAIR_BYTES ? 0 : frame->tag_bytes);
		__u8 byte = frame->head[at % WIRE_HEAD_BYTES];

		if (at >= frame->head_bytes)
			context_load_bytes(ctx, at - frame->head_bytes + frame->body_offset, &byte,
					   1);
		*value = *value << 8 | byte;
	}
	return true;
}

/* Runs BPF_LD or BPF_LDX. Returns false if that refuses the frame. */
static __always_inline bool filter_load(context_t *ctx, const struct wire_frame *frame,
					struct filter_machine *machine, __u32 code, __u32 constant)
{
	const __u64 base = BPF_MODE(code) == BPF_IND ? machine->x : 0;
	__u32 value = constant;

	if (BPF_MODE(code) == BPF_MEM)
		value = machine->memory[constant % BPF_MEMWORDS];
	else if (BPF_MODE(code) == BPF_LEN)
		value = frame->bytes - frame->tag_bytes;
	else if (BPF_MODE(code) != BPF_IMM &&
		 !filter_read_frame(ctx, frame, code, base + constant, &value))
		return false;
	if (BPF_MODE(code) == BPF_MSH)
		value = (value & 0xf) * 4;
	if (BPF_CLASS(code) == BPF_LD)
		machine->a = value;
	else
		machine->x = value;
	return true;
}

static __always_inline __u32 filter_compute(__u32 operation, __u32 a, __u32 operand)
{
	switch (operation) {
	case BPF_ADD:
		return a + operand;
	case BPF_SUB:
		return a - operand;
	case BPF_MUL:
		return a * operand;
	case BPF_DIV:
		return a / operand;
	case BPF_MOD:
		return a % operand;
	case BPF_OR:
		return a | operand;
	case BPF_AND:
		return a & operand;
	case BPF_XOR:
		return a ^ operand;
	case BPF_LSH:
		return operand < 32 ? a << operand : 0;
	case BPF_RSH:
		return operand < 32 ? a >> operand : 0;
	default:
		return -a;
	}
}

static __always_inline bool filter_compare(__u32 operation, __u32 a, __u32 operand)
{
	if (operation == BPF_JEQ)
		return a == operand;
	if (operation == BPF_JGT)
		return a > operand;
	if (operation == BPF_JGE)
		return a >= operand;
	return a & operand;
}

enum filter_state { FILTER_RUNS, FILTER_RETURNS, FILTER_REFUSES };

/* Runs the next instruction, and returns an enum filter_state. */
DFW_STEP int filter_step(context_t *ctx, const struct wire_frame *frame,
			 const struct dfw_capture *capture, struct filter_machine *machine)
{
	const struct dfw_filter_instruction *instruction;
	__u32 code, constant, operand;

	if (!frame || !capture || !machine)
		return FILTER_REFUSES;
	instruction = &capture->filter[machine->next++ % DFW_FILTER_LENGTH];
	code = instruction->code;
	constant = instruction->constant;
	operand = BPF_SRC(code) == BPF_X ? machine->x : constant;
	switch (BPF_CLASS(code)) {
	case BPF_LD:
	case BPF_LDX:
		if (!filter_load(ctx, frame, machine, code, constant))
			return FILTER_REFUSES;
		break;
	case BPF_ST:
	case BPF_STX:
		machine->memory[constant % BPF_MEMWORDS] = code == BPF_ST ? machine->a : machine->x;
		break;
	case BPF_ALU:
		if (!operand && (BPF_OP(code) == BPF_DIV || BPF_OP(code) == BPF_MOD))
			return FILTER_REFUSES;
		machine->a = filter_compute(BPF_OP(code), machine->a, operand);
		break;
	case BPF_JMP:
		if (BPF_OP(code) == BPF_JA)
			machine->next += constant;
		else if (filter_compare(BPF_OP(code), machine->a, operand))
			machine->next += instruction->if_true;
		else
			machine->next += instruction->if_false;
		break;
	case BPF_RET:
		if (BPF_RVAL(code) == BPF_K)
			machine->a = constant;
		return FILTER_RETURNS;
	default:
		if (BPF_MISCOP(code) == BPF_TAX)
			machine->x = machine->a;
		else
			machine->a = machine->x;
	}
	return FILTER_RUNS;
}

/* Returns how many bytes of the frame the capture wants, which may be more than it has. If this
 * were inlined, the verifier would check the rest of its caller once for each turn of the loop. */
DFW_STEP __u32 filter_run(context_t *ctx, const struct wire_frame *frame,
			  const struct dfw_capture *capture)
{
	struct filter_machine machine = {};
	int state = FILTER_RUNS;

	for (int i = 0; i < DFW_FILTER_LENGTH && state == FILTER_RUNS; i++)
		state = filter_step(ctx, frame, capture, &machine);
	return state == FILTER_RETURNS ? machine.a : 0;
}

#endif
