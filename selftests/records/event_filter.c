// SPDX-License-Identifier: GPL-2.0
/* Which events the filters of `watch` select, in both directions. */
#include "ops/flows/filter.h"
#include "selftests/support/check.h"
#include "common/base/json.h"

/* Each packet goes from 10.0.0.1 to 10.0.0.2. */
enum { WEB, DNS, PING, TIMESTAMP, PACKETS };
static const struct flow_tuple packets[PACKETS] = {
	[WEB] = {.proto = "tcp",
		 .sport = {.set = true, .value = 53},
		 .dport = {.set = true, .value = 80}},
	[DNS] = {.proto = "udp",
		 .sport = {.set = true, .value = 80},
		 .dport = {.set = true, .value = 53}},
	[PING] = {.proto = "icmp", .icmp_type = {.set = true, .value = 8}},
	[TIMESTAMP] = {.proto = "icmp", .icmp_type = {.set = true, .value = 13}},
};
#define ALL ((1U << PACKETS) - 1)

static const struct {
	struct filter_arguments arguments;
	unsigned int selected; /* a bit for each packet */
} cases[] = {
	{{.proto = "udp"}, 1 << DNS},
	{{.service = "tcp 80"}, 1 << WEB},
	{{.service = "tcp 53"}, 0},
	{{.service = "icmp-echo"}, 1 << PING},
	{{.service = "icmp 13"}, 1 << TIMESTAMP},
	{{.port = {.set = true, .number = 80}}, 1 << WEB | 1 << DNS},
	{{.port = {.set = true, .number = 8}}, 0},
	{{.port = {.set = true, .service = "tcp 53"}}, 1 << WEB},
	{{.from = "10.0.0.1", .to = "10.0.0.2/31"}, ALL},
	{{.from = "10.0.0.2"}, 0},
	{{.to = "10.0.0.1"}, 0},
	{{.addr = "10.0.0.1"}, ALL},
	{{.addr = "10.0.0.2"}, ALL},
	{{.addr = "10.0.0.3"}, 0},
	{{.rule = "www"}, 1 << WEB},
};

/* Returns a bit for each packet whose event is selected. */
static unsigned int selection(const struct filter_arguments *arguments,
			      enum dfw_direction direction)
{
	_cleanup_filter_ struct filter filter = {};
	unsigned int selected = 0;

	CHECK(filter_read("none", arguments, &filter) == 0);
	for (int i = 0; i < PACKETS; i++) {
		struct event_record event = {
			.head.vport = "vm",
			.packet = {.direction = &direction, .tuple = packets[i]}};

		event.packet.tuple.src = "10.0.0.1";
		event.packet.tuple.dst = "10.0.0.2";
		event.packet.rule = i == WEB ? "t/www" : NULL;
		if (filter_has_event(&filter, &event))
			selected |= 1U << i;
	}
	return selected;
}

int main(void)
{
	TEST("a filter selects events by protocol, service, port and address")
	{
		for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
			if (!CHECK(selection(&cases[i].arguments, DFW_IN) == cases[i].selected) ||
			    !CHECK(selection(&cases[i].arguments, DFW_OUT) == cases[i].selected))
				printf("# case %zu\n", i);
	}
	return check_done();
}
