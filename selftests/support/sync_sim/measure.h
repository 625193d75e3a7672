/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SIM_MEASURE_H
#define SIM_MEASURE_H

#include <stdint.h>

struct measure {
	uint64_t seed;
	uint32_t hosts, vports;
	double loss;
};

/* Measures a large cluster: how fast it converges, how fast a rumour spreads, its idle traffic, and
 * how soon every host has realised a policy. Each function prints its results, and returns
 * EXIT_FAILURE if a target of measure.c is missed. */
int measure_spread(const struct measure *measure);
int measure_idle(const struct measure *measure);
int measure_apply(const struct measure *measure);
/* Compares what the mean host sends, at rest and for a change, with that among ten hosts. */
int measure_growth(const struct measure *measure);

#endif
