/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_LOCK_H
#define DFW_BPF_LOCK_H

#include "bpf/parse/packet.h"

/*
 * A lock is a word of a map's value, taken by compare-and-swap: bpf_spin_lock is not allowed in
 * maps inside maps before Linux 6.2.
 *
 * The kernel reuses a deleted element of a hash map at once, so a pointer from a lookup may already
 * lead to another key's value. Therefore the word of a free lock is a fingerprint of the key, and
 * only who knows that fingerprint can take it. The word of a removed element is 0.
 */

enum lock_result {
	LOCK_TAKEN,
	LOCK_GONE, /* the element was removed: look its key up again */
	LOCK_BUSY, /* another CPU keeps the lock */
};

#define LOCK_TRIES	 64
#define LOCK_TRIES_APART 256
#define LOCK_BATCH	 16

/* Returns the word as it was. If that is `fingerprint`, the lock is taken. */
static __always_inline __u32 lock_swap(__u32 *lock, __u32 fingerprint)
{
	__u32 was = __sync_val_compare_and_swap(lock, fingerprint, fingerprint | DFW_LOCK_HELD);

	/* Without the barrier each try of a loop takes three times the instructions. */
	barrier_var(was);
	return was;
}

static __always_inline bool lock_try(__u32 *lock, __u32 fingerprint)
{
	return lock_swap(lock, fingerprint) == fingerprint;
}

static __always_inline enum lock_result lock_result_of(__u32 was, __u32 fingerprint)
{
	if (was == fingerprint)
		return LOCK_TAKEN;
	return was == (fingerprint | DFW_LOCK_HELD) ? LOCK_BUSY : LOCK_GONE;
}

/* A real-time kernel may preempt a lock's holder on another CPU, for as long as a more urgent
 * thread runs there. */
#define LOCK_WAIT_NS	50000000
#define LOCK_WAIT_TRIES (1 << 23) /* the most that bpf_loop allows */

struct lock_wait {
	__u32 *lock;
	__u64 until_ns;
	__u32 fingerprint;
	__u32 was;
};

static long lock_wait_once(__u64 index __attribute__((unused)), void *data)
{
	struct lock_wait *wait = data;
	const __u32 held = wait->fingerprint | DFW_LOCK_HELD;

	if (*(volatile __u32 *)wait->lock != held)
		wait->was = lock_swap(wait->lock, wait->fingerprint);
	return wait->was != held || bpf_ktime_get_ns() > wait->until_ns;
}

static __always_inline enum lock_result lock_wait(__u32 *lock, __u32 fingerprint)
{
	struct lock_wait wait = {lock, 0, fingerprint, fingerprint | DFW_LOCK_HELD};

	if (preemption == DFW_PREEMPTION_SERIAL) {
		const __u8 *process_runs = process_mark();

		if (!process_runs || *process_runs)
			return LOCK_BUSY;
	}
	wait.until_ns = bpf_ktime_get_ns() + LOCK_WAIT_NS;
	bpf_loop(LOCK_WAIT_TRIES, lock_wait_once, &wait, 0);
	return lock_result_of(wait.was, wait.fingerprint);
}

/* Makes a batch of tries, so that the verifier follows only these. Reading the clock serves as the
 * delay between them. Returns as lock_swap. */
DFW_STEP __u32 lock_try_apart(__u32 *lock, __u32 fingerprint)
{
	const __u32 held = fingerprint | DFW_LOCK_HELD;
	__u32 was = held;

	for (int i = 0; lock && i < LOCK_BATCH && was == held; i++) {
		bpf_ktime_get_ns();
		bpf_ktime_get_ns();
		bpf_ktime_get_ns();
		bpf_ktime_get_ns();
		was = lock_swap(lock, fingerprint);
	}
	return was;
}

/* A lock is contended only when two CPUs have packets of one flow, and is then free again in about
 * 50 ns. After that, the tries are spaced out, for about 30 us in all. */
DFW_STEP enum lock_result lock_contended(__u32 *lock, __u32 fingerprint)
{
	const __u32 held = fingerprint | DFW_LOCK_HELD;
	__u32 was = held;

	if (!lock)
		return LOCK_GONE;
	for (int i = 0; i < LOCK_TRIES && was == held; i++)
		was = lock_swap(lock, fingerprint);
	barrier_var(was);
	for (int i = 0; i < LOCK_TRIES_APART / LOCK_BATCH && was == held; i++)
		was = lock_try_apart(lock, fingerprint);
	if (was == held && preemption != DFW_PREEMPTION_NONE)
		return lock_wait(lock, fingerprint);
	return lock_result_of(was, fingerprint);
}

static __always_inline enum lock_result lock_take(__u32 *lock, __u32 fingerprint)
{
	if (likely(lock_try(lock, fingerprint)))
		return LOCK_TAKEN;
	return lock_contended(lock, fingerprint);
}

/* Stores the word of a held lock, with release ordering. x86 keeps stores in order, so a plain
 * store is enough there, at a third of the cost. BPF has a store-release only since Linux 6.15. */
static __always_inline void lock_store(__u32 *lock, __u32 word)
{
#ifdef __TARGET_ARCH_x86
	barrier();
	*(volatile __u32 *)lock = word;
#else
	__sync_lock_test_and_set(lock, word);
#endif
}

static __always_inline void lock_free(__u32 *lock)
{
	lock_store(lock, *lock & ~DFW_LOCK_HELD);
}

#endif
