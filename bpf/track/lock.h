/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_LOCK_H
#define DFW_BPF_LOCK_H

#include "bpf/parse/packet.h"

/* A lock is a word of a map, taken by compare-and-swap: bpf_spin_lock is not allowed in maps inside
 * maps before Linux 6.2. */

#define LOCK_TRIES	 64
#define LOCK_TRIES_APART 256
#define LOCK_BATCH	 16

static __always_inline bool lock_try(__u32 *lock)
{
	return __sync_val_compare_and_swap(lock, 0, 1) == 0;
}

static __always_inline bool lock_try_again(__u32 *lock)
{
	__u32 was = __sync_val_compare_and_swap(lock, 0, 1);

	/* Without the barrier each try takes three times the instructions. */
	barrier_var(was);
	return !was;
}

/* A real-time kernel may preempt a lock's holder on another CPU, for as long as a more urgent
 * thread runs there. */
#define LOCK_WAIT_NS	50000000
#define LOCK_WAIT_TRIES (1 << 23) /* the most that bpf_loop allows */

struct lock_wait {
	__u32 *lock; /* NULL once it is taken */
	__u64 until_ns;
};

static long lock_wait_once(__u64 index __attribute__((unused)), void *data)
{
	struct lock_wait *wait = data;

	if (wait->lock && !*(volatile __u32 *)wait->lock && lock_try(wait->lock))
		wait->lock = NULL;
	return !wait->lock || bpf_ktime_get_ns() > wait->until_ns;
}

static __always_inline bool lock_wait(__u32 *lock)
{
	struct lock_wait wait;

	if (preemption == DFW_PREEMPTION_SERIAL) {
		const __u8 *process_runs = process_mark();

		if (!process_runs || *process_runs)
			return false;
	}
	wait.lock = lock;
	wait.until_ns = bpf_ktime_get_ns() + LOCK_WAIT_NS;
	bpf_loop(LOCK_WAIT_TRIES, lock_wait_once, &wait, 0);
	return !wait.lock;
}

/* Makes a batch of tries, so that the verifier follows only these. Reading the clock serves as the
 * delay between them. */
DFW_STEP int lock_try_apart(__u32 *lock)
{
	if (!lock)
		return 0;
	for (int i = 0; i < LOCK_BATCH; i++) {
		bpf_ktime_get_ns();
		bpf_ktime_get_ns();
		bpf_ktime_get_ns();
		bpf_ktime_get_ns();
		if (lock_try_again(lock))
			return 1;
	}
	return 0;
}

/* A lock is contended only when two CPUs have packets of one flow, and is then free again in about
 * 50 ns. After that, the tries are spaced out, for about 30 us in all. */
DFW_STEP int lock_contended(__u32 *lock)
{
	if (!lock)
		return 0;
	for (int i = 0; i < LOCK_TRIES; i++)
		if (lock_try_again(lock))
			return 1;
	for (int i = 0; i < LOCK_TRIES_APART / LOCK_BATCH; i++)
		if (lock_try_apart(lock))
			return 1;
	return preemption != DFW_PREEMPTION_NONE && lock_wait(lock);
}

static __always_inline bool lock_take(__u32 *lock)
{
	return likely(lock_try(lock)) || lock_contended(lock);
}

/* Unlocks with release ordering. x86 keeps stores in order, so a plain store is enough there, at a
 * third of the cost. BPF has a store-release only since Linux 6.15. */
static __always_inline void lock_free(__u32 *lock)
{
#ifdef __TARGET_ARCH_x86
	barrier();
	*(volatile __u32 *)lock = 0;
#else
	__sync_lock_test_and_set(lock, 0);
#endif
}

#endif
