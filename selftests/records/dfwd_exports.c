// SPDX-License-Identifier: GPL-2.0
/* Checks each exporter of the real dfw-export, and `dfwctl watch`, on known packets. */
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/loopback.h"

#define LOG_FILE "/etc/dfw/export.log"

static pid_t exporter;

static void export_start(const char *name)
{
	_cleanup_free_ char *words = host_text("%s %s", name, place_text());

	exporter = spawn_words("dfw-export", words, LOG_FILE);
}

static void export_end(void)
{
	int status = -1;

	kill(exporter, SIGTERM);
	waitpid(exporter, &status, 0);
	judge_end("dfw-export", status);
}

/* ---- Exporters that answer ------------------------------------------------------------------- */

/* Leaves the whole answer in `printed`. */
static bool http_has(const char *request, const char *name, const char *wanted)
{
	_cleanup_close_ int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	const size_t capacity = 1 << 20;

	free(printed);
	printed = calloc(1, capacity);
	return connect(fd, (struct sockaddr *)&place, sizeof(place)) == 0 &&
	       dprintf(fd, "%s HTTP/1.0\r\nHost: %s\r\n\r\n", request, name) > 0 &&
	       recv(fd, printed, capacity - 1, MSG_WAITALL) > 0 &&
	       (*wanted == '[' ? has_json : has_words)(printed, wanted);
}

static bool serves(const char *request, const char *wanted)
{
	return or_show(http_has(request, "localhost", wanted), request);
}

static bool soon_serves(const char *request, const char *wanted)
{
	PATIENTLY ()
		if (http_has(request, "localhost", wanted))
			return true;
	return or_show(false, request);
}

/* Returns the value of the first sample in `printed` that begins like this, or -1. */
static long value_after(const char *beginning)
{
	const char *sample = strstr(printed, beginning);

	return sample ? strtol(strchr(sample, '}') + 1, NULL, 10) : -1;
}

static void test_metrics(void)
{
	close(bind_place(SOCK_STREAM));
	export_start("metrics");
	TEST("the metrics tell the policy, the flows and the counts of each vport")
	{
		static const char *const lines[] = {
			"dfw_daemon_running 1 ",
			"dfw_policy_generation 1 ",
			"dfw_vport_enforced{vport=\"vm1\"} 1 ",
			"dfw_vport_flows{vport=\"vm1\"} 1 ",
			"dfw_vport_flows{vport=\"vm2\"} 0 ",
			"passed_packets_total{vport=\"vm1\",direction=\"in\"} 2 ",
			"passed_bytes_total{vport=\"vm1\",direction=\"out\"} 40 ",
			("dropped_packets_total{vport=\"vm2\",direction=\"in\",reason="
			 "\"default\"} 1 "),
			"passed_packets_total{vport=\"vm1\",direction=\"out\"} 1 ",
			"passed_bytes_total{vport=\"vm1\",direction=\"in\"} 80 ",
			"dfw_vport_attached{vport=\"vm1\"} 1 ",
			"dfw_vport_vm_info{vport=\"vm1\",vm=\"vm1\",vm_id=\"manual/vm1\"} 1 ",
			"dfw_vport_monitoring{vport=\"vm1\"} 0 ",
			"dfw_vport_open{vport=\"vm1\"} 0 ",
			"dfw_vport_flows_limit{vport=\"vm1\"} 65536 ",
			"dfw_vport_flows_unreported_total{vport=\"vm1\"} 0 ",
			"dfw_events_lost_total 0 ",
			"dfw_flow_log_losses_total{reason=\"full\"} 0 ",
			"dfw_sandbox_failures_total{reason=\"crash\"} 0 ",
			"dfw_problems{problem=\"unguarded\",severity=\"warning\"} 2 ",
			"dfw_problems{problem=\"dfwd-down\",severity=\"error\"} 0 ",
			"dfw_unguarded_devices 2 ",
			"dfw_vport_attached{vport=\"idle\"} 0 ",
			"dfw_vport_enforced{vport=\"idle\"} 0 ",
			"# TYPE dfw_vport_flows gauge ",
			"# TYPE dfw_vport_dropped_packets_total counter ",
		};

		CHECK(soon_serves("GET /metrics", " 200 "));
		for (size_t i = 0; i < ARRAY_SIZE(lines); i++)
			CHECK(or_show(has_words(printed, lines[i]), lines[i]));
		CHECK(value_after("dfw_rule_packets_total{vport=\"vm1\",direction=\"in\","
				  "rule=\"default/www\"") == 3);
		CHECK(value_after("dfw_rule_flows_total{vport=\"vm1\"") == 1);
		CHECK(value_after("dfw_rule_flows_total{vport=\"vm2\"") == -1);
		CHECK(serves("GET /other", " 404 ") && serves("POST /metrics", " 405 "));
	}
	TEST("the process on the network gives up root's user and group")
	{
		CHECK(world->last_user != 0 && world->last_group != 0);
	}
	export_end();
}

/* ---- Exporters that send --------------------------------------------------------------------- */

static uint8_t message[65536];

/* Waits for a datagram with these bytes, and returns their place in `message`. An exporter misses
 * the events before its subscription, so `cause` is repeated. */
static const uint8_t *arrives(int fd, void (*cause)(void), const void *wanted, size_t nr)
{
	PATIENTLY () {
		ssize_t bytes;

		while ((bytes = recv(fd, message, sizeof(message) - 1, MSG_DONTWAIT)) > 0) {
			const uint8_t *found = memmem(message, (size_t)bytes, wanted, nr);

			message[bytes] = '\0';
			if (found)
				return found;
		}
		cause();
	}
	return NULL;
}

static void passes_and_is_denied(void)
{
	CHECK(reaches(30, 1, 80));
	CHECK(!segment(
		&(struct conversation){.vm = 1, .peer = 30, .vm_port = 23, .peer_port = 4000}, true,
		TH_SYN, 0));
}

/* The peer sends 3 packets of 130 bytes in all, and the VM sends 2 of 90. */
static void connects_and_ends(void)
{
	struct conversation c = {.vm = 1, .peer = 40, .vm_port = 80, .peer_port = 99};

	CHECK(handshake(&c) && goes_on(&c) && does("flow kill --addr 10.77.0.40"));
}

/* The answer confirms the flow. */
static void asks_and_is_answered(void)
{
	struct conversation c = {.vm = 2, .peer = 53, .peer_port = 53};

	CHECK(datagram(&c, false, 12) && datagram(&c, true, 72));
}

/* The addresses in a record of IPFIX come 16 bytes after octetDeltaCount and packetDeltaCount. */
static bool has_counts(const uint8_t *addresses, uint32_t bytes, uint32_t packets)
{
	return addresses && get32(addresses - 12) == bytes && get32(addresses - 4) == packets;
}

static void test_senders(void)
{
	TEST("syslog gets the denied packets, and those that a rule logs")
	{
		_cleanup_close_ int fd = bind_place(SOCK_DGRAM);

		export_start("syslog");
		/* This comes first, since dfwd may read the first test's drop only now. */
		CHECK(arrives(fd, passes_and_is_denied, "VERDICT=allow IN= OUT=vm1 SRC=10.77.0.30",
			      40));
		CHECK(has_words((char *)message, "<134>1 * allow *DPT=80 *RULE=default/www"));
		CHECK(arrives(fd, passes_and_is_denied, "SPT=4000 DPT=23 ", 16));
		CHECK(has_words((char *)message,
				"<132>1 *VERDICT=drop IN= OUT=vm1 SRC=10.77.0.30 DST=10.77.0.1 "
				"LEN=40 PROTO=TCP "
				"SPT=4000 DPT=23 FLAGS=SYN REASON=default RULE=default%20in"));
		export_end();
	}
	TEST("IPFIX gets a record for each direction of a flow that has ended")
	{
		/* After the addresses: the ports, no VLAN, TCP, ended, forwarded, deleted, and the
		 * direction. */
		static const uint8_t to_vm[] = {10, 77, 0, 40, 10, 77, 0,  1, 0, 99,
						0,  80, 0, 0,  6,  3,  64, 2, 1};
		static const uint8_t from_vm[] = {10, 77, 0, 1, 10, 77, 0,  40, 0, 80,
						  0,  99, 0, 0, 6,  3,	64, 2,	0};
		_cleanup_close_ int fd = bind_place(SOCK_DGRAM);

		export_start("ipfix");
		CHECK(has_counts(arrives(fd, connects_and_ends, to_vm, sizeof(to_vm)), 130, 3));
		CHECK(has_counts(arrives(fd, connects_and_ends, from_vm, sizeof(from_vm)), 90, 2));
		export_end();
	}
	TEST("records that no collector takes are a problem, also after a restart of dfwd")
	{
		CHECK(dfwctl("status") >= 0 && !strstr(printed, "exporter ipfix"));
		export_start("ipfix");
		PATIENTLY () {
			connects_and_ends();
			if (dfwctl("status") >= 0 && strstr(printed, "exporter ipfix"))
				break;
		}
		export_end();
		CHECK(dfwd_restarts() && dfwctl("status") >= 0);
		CHECK(or_show(has_words(printed, "records-lost: exporter ipfix*did not take them"),
			      "status"));
	}
	TEST("`watch` names the ends of a flow as its first packet had them")
	{
		const pid_t watch = spawn_words("dfwctl", "-j watch --flows", PRINTED_FILE);
		const char *line = NULL;

		PATIENTLY () {
			read_printed(PRINTED_FILE);
			line = strstr(printed, "flow-confirmed");
			if (line && strchr(line, '\n'))
				break;
			asks_and_is_answered();
		}
		while (line && line > printed && line[-1] != '\n')
			line--;
		CHECK(or_show(line && has_json(line, "{'vport':'vm2','direction':'out','dport':53,"
						     "'dst':'10.77.0.53','rule':'default/dns',"
						     "'bytes':{'orig':40,'reply':100}}"),
			      "watch"));
		kill(watch, SIGTERM);
		waitpid(watch, NULL, 0);
	}
}

/* ---- Flows that are never confirmed ---------------------------------------------------------- */

#define QUERIES 200

static void is_asked(int peer, bool answers)
{
	struct conversation c = {.vm = 3, .peer = peer, .vm_port = 53};

	CHECK(datagram(&c, true, 12) && (!answers || datagram(&c, false, 72)));
}

static void is_asked_once(void)
{
	is_asked(60, true);
}

/* Counts the records of queries from `peer` that have arrived. */
static int queries_exported(int fd, uint8_t peer)
{
	const uint8_t to_vm[] = {10, 77, 0, peer, 10, 77, 0, 3};
	ssize_t bytes;
	int nr = 0;

	while ((bytes = recv(fd, message, sizeof(message), MSG_DONTWAIT)) > 0)
		for (const uint8_t *at = message;
		     (at = memmem(at, (size_t)(message + bytes - at), to_vm, sizeof(to_vm))); at++)
			nr += has_counts(at, 40, 1);
	return nr;
}

static void test_queries(void)
{
	static const uint8_t answer[] = {10, 77, 0, 3, 10, 77, 0, 60, 0, 53};
	_cleanup_close_ int fd = bind_place(SOCK_DGRAM);
	int nr = 0;

	TEST("IPFIX gets a query and its answer, from a vport without any confirmed flow")
	{
		host_configure("[daemon]\nsweep-interval = 1\n");
		CHECK(dfwd_restarts() && adds_vport(3, "--profile small"));
		export_start("ipfix");
		CHECK(has_counts(arrives(fd, is_asked_once, answer, sizeof(answer)), 100, 1));
	}
	TEST("IPFIX gets each answered query, also if a newer one evicts it")
	{
		/* A burst of one datagram for each query overflows a socket's default buffer. */
		CHECK(setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &(int){1 << 20}, sizeof(int)) == 0);
		for (int i = 0; i < QUERIES; i++) {
			is_asked(61, true);
			poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 2);
			nr += queries_exported(fd, 61);
		}
		PATIENTLY ()
			if ((nr += queries_exported(fd, 61)) >= QUERIES)
				break;
		CHECK(nr == QUERIES && number_of("-j vport show vm3", "flows_unreported") == 0);
	}
	TEST("an unanswered query has a record, or is counted as evicted")
	{
		json_int_t evicted;

		for (int i = 0; i < QUERIES; i++)
			is_asked(62, false);
		evicted = number_of("-j vport show vm3", "flows_unreported");
		nr = 0;
		PATIENTLY ()
			if ((nr += queries_exported(fd, 62)) + evicted >= QUERIES)
				break;
		CHECK(evicted > 0 && nr > 0 && nr + evicted == QUERIES);
	}
	export_end();
}

/* ---- Networks and monitor mode --------------------------------------------------------------- */

static void would_be_denied(void)
{
	CHECK(reaches(70, 2, 23));
}

static void test_marks(void)
{
	TEST("syslog names the network, and marks a packet that would drop")
	{
		_cleanup_close_ int fd = bind_place(SOCK_DGRAM);

		CHECK(does("vport set vm2 --network acme/front --mode monitor"));
		export_start("syslog");
		CHECK(arrives(fd, would_be_denied, "SRC=10.77.0.70", 14));
		CHECK(has_words(
			(char *)message,
			" would-drop *VERDICT=would-drop IN= OUT=vm2 * NETWORK=acme/front"));
		export_end();
	}
	TEST("so does IPFIX")
	{
		/* TCP, ended, forwarded, an alert, to the VM; then texts, each after its length. */
		static const char end[] = "\6\3\100\4\1\3vm2\12default in\7default\12acme/front";
		_cleanup_close_ int fd = bind_place(SOCK_DGRAM);

		export_start("ipfix");
		CHECK(arrives(fd, would_be_denied, end, strlen(end)));
		export_end();
	}
	TEST("so do the metrics")
	{
		close(bind_place(SOCK_STREAM));
		export_start("metrics");
		CHECK(soon_serves(
			"GET /metrics",
			"enforced{vport=\"vm2\"} 0 *monitoring{vport=\"vm2\"} 1 *"
			"network_info{vport=\"vm2\",network=\"acme/front\",vlan=\"0\"} 1 *"
			"would_drop_packets_total{vport=\"vm2\",direction=\"in\""));
		CHECK(!strstr(printed, "network_info{vport=\"vm1\""));
		export_end();
	}
}

static void is_denied_in_vlan(void)
{
	struct frame f =
		conversation_frame(&(struct conversation){.vm = 1, .peer = 71}, true, IPPROTO_UDP);

	frame_udp(&f, 4000, 53, 8);
	frame_done(&f);
	frame_tag(&f, 0x8100, 300);
	CHECK(!device_passes(host->taps[1], true, &f));
}

static void test_vlan(void)
{
	TEST("syslog and IPFIX have the VLAN that a rule has matched")
	{
		/* The ports, the VLAN and UDP. */
		static const uint8_t fields[] = {4000 >> 8, 4000 & 255, 0, 53,
						 300 >> 8,  300 & 255,	17};
		_cleanup_close_ int fd = bind_place(SOCK_DGRAM);

		CHECK(does("vport set vm1 --vlan 300"));
		CHECK(applies("tagged: drop in vlan 300\ndefault in allow\nprofile small { }\n"));
		export_start("syslog");
		CHECK(arrives(fd, is_denied_in_vlan, "tagged VLAN=300", 15));
		export_end();
		export_start("ipfix");
		CHECK(arrives(fd, is_denied_in_vlan, fields, sizeof(fields)));
		export_end();
	}
}

static void test_assertions(void)
{
	TEST("the metrics tell that a tag has broken an assertion")
	{
		CHECK(enforces("a: allow in to tag open\nprofile small { }\n"
			       "assert drop in to vport vm2\nassert drop to tag none\n"));
		CHECK(does("vport set vm2 --mode enforce"));
		close(bind_place(SOCK_STREAM));
		export_start("metrics");
		CHECK(soon_serves("GET /metrics", "assertion-broken\",severity=\"error\"} 0 "));
		CHECK(value_after("dfw_problems{problem=\"assertion-unproven\"") == 1);
		CHECK(does("vport set vm2 --tag open=yes"));
		export_end();
		export_start("metrics");
		CHECK(soon_serves("GET /metrics", "assertion-broken\",severity=\"error\"} 1 "));
		export_end();
	}
}

static void test_without_dfwd(void)
{
	TEST("the metrics tell that dfwd has ended, and that the kernel still enforces")
	{
		CHECK(applies("tier shop applied-to vport vm1 { web: allow in service tcp 80 }\n"
			      "profile small { }\n"));
		dfwd_end(SIGTERM);
		close(bind_place(SOCK_STREAM));
		export_start("metrics");
		CHECK(soon_serves("GET /metrics", "dfw_daemon_running 0 "));
		CHECK(value_after("dfw_problems{problem=\"dfwd-down\"") == 1);
		CHECK(value_after("dfw_vport_enforced{vport=\"vm1\"") == 1);
		CHECK(!strstr(printed, "dfw_unguarded_devices"));
		export_end();
	}
	TEST("they tell a tenant's use and share of a limit")
	{
		CHECK(value_after("dfw_quota_used{tier=\"shop\",limit=\"rules\"") == 1);
		CHECK(value_after("dfw_quota_share{tier=\"shop\",limit=\"rules\"") == 16384);
	}
}

int main(void)
{
	host_begin();
	TEST("a vport has a flow, and another has denied a packet")
	{
		CHECK(dfwd_start() && enforces("www: allow in service tcp 80 log\n"
					       "dns: allow out service udp 53\n"
					       "asked: allow in service udp 53\n"
					       "profile small { max-half-open 1\n"
					       "timeout udp-new 2s, timeout udp-replied 2s }\n"));
		CHECK(adds_vport(1, "") && adds_vport(2, ""));
		CHECK(host_asks("vport-add", json_pack("{s:s,s:s}", "name", "idle", "dev", "no")));
		CHECK(handshake(&(struct conversation){.vm = 1, .vm_port = 80}));
		CHECK(!reaches(20, 2, 23));
	}
	test_metrics();
	test_senders();
	test_queries();
	test_marks();
	test_vlan();
	test_assertions();
	test_without_dfwd();
	return host_end();
}
