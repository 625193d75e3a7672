// SPDX-License-Identifier: GPL-2.0
/* Tests dfwsyncd's use of the datapath, turn by turn. The test plays dfwd, the kernel and the
 * clock. */
#include <errno.h>
#include <sys/mman.h>
#include <time.h>

#include <bpf/bpf.h>

#include "selftests/support/check.h"
#include "common/base/file.h"
#include "common/base/json.h"
#include "selftests/support/native_bpf/idle_env.h"
#include "sync/daemon/daemon.h"

static const struct uuid id = {.bytes = {7}};
static struct syncd d;
static struct sync_link dfwd = {.fd = -1};
static size_t written;

int clock_gettime(clockid_t clock, struct timespec *now)
{
	(void)clock;
	*now = (struct timespec){d.loop.now_ms / 1000, d.loop.now_ms % 1000 * 1000000};
	return 0;
}

int bpf_prog_test_run_opts(int program, struct bpf_test_run_opts *options)
{
	(void)program;
	(void)options;
	for (size_t i = 0; i < d.datapath.exchange.nr; i++, written++)
		d.datapath.exchange.cells[i].result = DFW_EXCHANGE_DONE;
	return 0;
}

static struct dfw_vport_state vport_state;

int bpf_map_lookup_elem(int map, const void *key, void *value)
{
	(void)map, (void)key;
	memcpy(value, &vport_state, sizeof(vport_state));
	return 0;
}

static uint64_t env_random(void *data)
{
	(void)data;
	return 1;
}

static void stop(void *data)
{
	(void)data;
	d.loop.stop = true;
}

/* Lets dfwsyncd read its sockets once. */
static void deliver(void)
{
	d.loop.stop = false;
	loop_run(&d.loop, stop, NULL);
}

/* Refuses all requests, with a turn each millisecond. Returns the number of those called `name`. */
static int refuse(const char *name, int ms)
{
	struct link_packet packet;
	int nr = 0;

	for (; ms > 0; ms--, d.loop.now_ms++) {
		datapath_turn(&d);
		while (sync_link_receive(&dfwd, &packet) == 0) {
			nr += strcmp(json_text(packet.json, "command"), name) == 0;
			sync_link_send(&dfwd,
				       json_pack("{s:I, s:i, s:i}", "id",
						 json_number(packet.json, "id"), "status",
						 DFW_FAILED, "errno", ESTALE),
				       NULL, 0);
			link_packet_clear(&packet);
		}
		deliver();
	}
	return nr;
}

static bool is_repeated_seldom(const char *name)
{
	int nr = refuse(name, 3000);

	return nr > 0 && nr < 20;
}

static bool connect_dfwd(void)
{
	if (sync_link_connect(d.run_dir, &dfwd.fd) < 0)
		return false;
	deliver();
	return dfwd_connected(&d);
}

int main(void)
{
	static struct sync_env env = {.random = env_random};
	const struct sync_config config = {
		.host = 1, .incarnation = 1, .name = "host", .address = "h"};
	struct datapath_vport *vport;

	strcpy(d.run_dir, "/tmp/dfw-syncd.XXXXXX");
	datapath_init(&d);
	d.cluster.sync = sync_new(&config, with_idle_callbacks(&env), 1);
	if (!d.cluster.sync || !mkdtemp(d.run_dir) || loop_open(&d.loop) < 0 ||
	    dfwd_link_open(&d, NULL, datapath_on_link_lost) < 0 || !connect_dfwd())
		return EXIT_FAILURE;
	directory_remove(d.run_dir);
	datapath_activate(&d, id, 2, false);
	vport = datapath_find(&d, id);
	vport->here = vport->held = true;
	vport->slot = 0;

	TEST("a request that dfwd refuses is repeated, but seldom")
	{
		CHECK(is_repeated_seldom("link-vport-maps"));
		CHECK(is_repeated_seldom("link-vport-watch"));
		CHECK(is_repeated_seldom("link-vport-activate"));
	}
	TEST("a pause that dfwd refuses is over")
	{
		CHECK_EQ(datapath_pause(&d, id), -EINPROGRESS);
		CHECK_EQ(refuse("link-vport-hold", 3000), 1);
		CHECK_EQ(vport->pause, PAUSE_NONE);
	}
	TEST("flows that arrive in the same turn as a new dfwd's hello reach the kernel")
	{
		struct flow_record record = {.flags = FLOW_GONE};

		d.datapath.exchange.cells =
			mmap(NULL, DFW_EXCHANGE_MAX * sizeof(struct dfw_exchange),
			     PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
		d.datapath.open = true;
		datapath_flow_apply(&d, id, &record);
		CHECK(written == 0);
		datapath_on_hello(&d, &(struct link_packet){});
		CHECK(written == 1);
	}
	TEST("the new dfwd is asked at once")
	{
		CHECK(refuse("link-vport-maps", 1) == 1);
	}
	TEST("a vport is scanned if the ring has lost its changes, and not for those of another")
	{
		static unsigned long position;
		static uint64_t losses = 1;

		d.datapath.ring = (struct change_ring){
			.consumer = &position, .producer = &position, .losses = &losses};
		d.datapath.open = true;
		vport->watch = WATCH_ON;
		vport->state_map = 0;
		vport->scan_wanted = false;
		collect_ring(&d);
		CHECK(!vport->scan_wanted);
		losses++;
		vport_state.changes_lost++;
		collect_ring(&d);
		CHECK(vport->scan_wanted);
	}
	return check_done();
}
