/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_MIDSTREAM_H
#define DFW_MIDSTREAM_H

#include <dfw/ruleset.h>

/*
 * Tells the server of a TCP connection whose handshake was missed. The datapath, the flow log and
 * the dry run share this. Ports are in host byte order.
 *
 * If just one end has the port of a built-in service, it is the server. Otherwise the direction is
 * a guess, and the rules for both directions are weighed whenever the connection is decided:
 *   - A default or a wide allowance never reverses the guess.
 *   - If just one end has an ephemeral port, the guess is probably right. Only a rule that names
 *     the other port reverses it, and only if no denial matches it, and no rule names its port.
 *   - Otherwise the heavier rule decides. So wide allowances must admit both directions.
 */

#define DFW_FIRST_EPHEMERAL 32768 /* Linux's ip_local_port_range */
#define DFW_LAST_EPHEMERAL  60999
#define DFW_FIRST_DYNAMIC   49152 /* RFC 6335 6 */
#define DFW_NFS_PORT	    2049
/* The ports of NFS clients: Linux's sunrpc.min_resvport and max_resvport. */
#define DFW_FIRST_RESERVED 665
#define DFW_LAST_RESERVED  1023

/* Whether a built-in service has this TCP port, and it is not ephemeral. The test datapath_adopt
 * keeps these sorted ranges equal to policy/language/services.c. */
DFW_INLINE bool dfw_port_is_known(__u16 port)
{
	/* clang-format off */
	static const __u16 ranges[][2] = {
		{21, 25}, {43, 43}, {49, 49}, {53, 53}, {80, 80}, {88, 88}, {102, 102}, {110, 111},
		{113, 113}, {119, 119}, {135, 135}, {139, 139}, {143, 143}, {179, 179}, {323, 323},
		{389, 389}, {443, 443}, {445, 445}, {464, 465}, {502, 502}, {512, 515}, {548, 548},
		{554, 554}, {563, 563}, {587, 587}, {601, 601}, {631, 631}, {636, 636}, {646, 646},
		{749, 749}, {853, 853}, {873, 873}, {990, 990}, {992, 993}, {995, 995},
		{1080, 1080}, {1194, 1194}, {1433, 1433}, {1512, 1512}, {1521, 1521}, {1720, 1720},
		{1723, 1723}, {1883, 1883}, {1935, 1935}, {2003, 2004}, {2049, 2049}, {2083, 2083},
		{2181, 2181}, {2224, 2224}, {2375, 2377}, {2379, 2380}, {3000, 3000}, {3050, 3050},
		{3100, 3100}, {3121, 3121}, {3128, 3128}, {3142, 3142}, {3205, 3205}, {3260, 3260},
		{3268, 3269}, {3300, 3300}, {3306, 3306}, {3310, 3310}, {3389, 3389}, {3478, 3478},
		{3493, 3493}, {3632, 3632}, {3690, 3690}, {3868, 3868}, {4190, 4190}, {4222, 4222},
		{4317, 4318}, {4369, 4369}, {4420, 4420}, {4444, 4444}, {4460, 4460}, {4505, 4506},
		{4567, 4568}, {4646, 4648}, {4730, 4730}, {4739, 4739}, {4840, 4840}, {4949, 4949},
		{5000, 5000}, {5044, 5044}, {5060, 5061}, {5222, 5222}, {5269, 5269}, {5349, 5349},
		{5355, 5355}, {5432, 5432}, {5601, 5601}, {5665, 5667}, {5671, 5672}, {5900, 6063},
		{6081, 6081}, {6379, 6379}, {6432, 6432}, {6443, 6443}, {6514, 6514}, {6556, 6556},
		{6667, 6667}, {6697, 6697}, {6789, 6789}, {6800, 7568}, {7687, 7687}, {7788, 7799},
		{7946, 7946}, {8006, 8007}, {8009, 8009}, {8020, 8020}, {8080, 8080}, {8086, 8086},
		{8091, 8096}, {8123, 8123}, {8140, 8140}, {8200, 8201}, {8300, 8302}, {8443, 8443},
		{8448, 8448}, {8500, 8503}, {8600, 8600}, {8883, 8883}, {8983, 8983}, {9000, 9001},
		{9030, 9030}, {9042, 9042}, {9090, 9093}, {9100, 9103}, {9200, 9200}, {9300, 9300},
		{9418, 9418}, {9866, 9866}, {10011, 10011}, {10050, 10051}, {10080, 10080},
		{10250, 10250}, {10809, 10809}, {11210, 11211}, {11300, 11300}, {11332, 11334},
		{12201, 12201}, {14250, 14250}, {14268, 14268}, {15672, 15672}, {16379, 16379},
		{16509, 16509}, {16514, 16514}, {16686, 16686}, {19532, 19532}, {20048, 20048},
		{22000, 22000}, {24007, 24008}, {24224, 24224}, {25565, 25565}, {26379, 26379},
		{27015, 27030}, {30000, 32767},
	};
	/* clang-format on */

	if (port >= DFW_FIRST_EPHEMERAL)
		return 0;
	for (__u32 i = 0; i < sizeof(ranges) / sizeof(ranges[0]); i++)
		if (port <= ranges[i][1])
			return port >= ranges[i][0];
	return 0;
}

/* Whether `port` marks its end as a server, if the other end has the port `other`. */
DFW_INLINE bool dfw_port_serves(__u16 port, __u16 other)
{
	if (other == DFW_NFS_PORT && port >= DFW_FIRST_RESERVED && port <= DFW_LAST_RESERVED)
		return 0;
	return dfw_port_is_known(port);
}

/* Guesses whether `port`, rather than `other`, is the server's. That is the lower one, except that
 * Windows RPC, Samba and GlusterFS listen above most of their clients' ports. */
DFW_INLINE bool dfw_port_seems_to_serve(__u16 port, __u16 other)
{
	if (port >= DFW_FIRST_EPHEMERAL && other >= DFW_FIRST_EPHEMERAL &&
	    (port >= DFW_FIRST_DYNAMIC) != (other >= DFW_FIRST_DYNAMIC))
		return port > other;
	return port < other;
}

/* How much the rule that matches one direction counts against that of the other. */
enum dfw_weight {
	DFW_WEIGHT_WIDE_ALLOWANCE,
	DFW_WEIGHT_DEFAULT_DENIAL,
	DFW_WEIGHT_PORT_ALLOWANCE,
	DFW_WEIGHT_WIDE_DENIAL,
	DFW_WEIGHT_PORT_DENIAL,
};

DFW_INLINE enum dfw_weight dfw_rule_weight(const struct dfw_rule_info *rule)
{
	if (rule->action == DFW_ACTION_ALLOW)
		return rule->scope == DFW_SCOPE_PORTS ? DFW_WEIGHT_PORT_ALLOWANCE
						      : DFW_WEIGHT_WIDE_ALLOWANCE;
	if (rule->scope == DFW_SCOPE_ALL)
		return DFW_WEIGHT_DEFAULT_DENIAL;
	return rule->scope == DFW_SCOPE_PORTS ? DFW_WEIGHT_PORT_DENIAL : DFW_WEIGHT_WIDE_DENIAL;
}

/* Whether the rule for the reverse direction decides a connection between these two ports, in place
 * of the rule for the guessed direction. */
DFW_INLINE bool dfw_guess_is_reversed(__u16 port, __u16 other, enum dfw_weight guessed,
				      enum dfw_weight reverse)
{
	if ((port >= DFW_FIRST_EPHEMERAL) == (other >= DFW_FIRST_EPHEMERAL))
		return reverse > guessed;
	return guessed <= DFW_WEIGHT_DEFAULT_DENIAL &&
	       (reverse == DFW_WEIGHT_PORT_ALLOWANCE || reverse == DFW_WEIGHT_PORT_DENIAL);
}

#endif
