// SPDX-License-Identifier: GPL-2.0
/* Tests requests between hosts over a network that loses packets and has a small window. */
#include "selftests/support/check.h"
#include "selftests/support/native_bpf/query_peers.h"
#include "selftests/support/classifier/random.h"

enum { SERVER = 2, MEMBER, NR_IDS = MEMBER + 6 };
#define WINDOW	   8
#define TIMEOUT_MS 600000

static struct syncd hosts[NR_IDS];
static struct arena arena;
struct packet {
	uint32_t from, to;
	const void *bytes;
	size_t nr;
};
static LIST_OF(struct packet) packets;
static size_t nr_frames;
static uint32_t loss_percent;
static uint32_t first_stalled = NR_IDS; /* from this id on, hosts send only a first chunk */
static int nr_runs;

void xport_send(struct xport *xport, uint32_t to, const void *bytes, size_t nr)
{
	const uint32_t from = ((struct syncd *)xport)->cluster.host;

	if (below(100) >= loss_percent)
		*list_push(&arena, &packets) =
			(struct packet){from, to, arena_copy(&arena, bytes, nr), nr};
}

int xport_bulk(struct xport *xport, uint32_t to, const void *bytes, size_t nr)
{
	const bool stalls = ((struct syncd *)xport)->cluster.host >= first_stalled;

	if (nr_frames >= (stalls ? 1 : WINDOW))
		return -EAGAIN;
	nr_frames++;
	xport_send(xport, to, bytes, nr);
	return 0;
}

static void step(void)
{
	for (size_t i = 0; i < packets.nr; i++) {
		const struct packet packet = packets.items[i];

		CHECK(queries_take(&hosts[packet.to], packet.from, packet.bytes, packet.nr));
	}
	arena_free(&arena);
	memset(&packets, 0, sizeof(packets));
	nr_frames = 0;
	for (uint32_t id = 1; id < first_stalled; id++) {
		hosts[id].loop.now_ms += 10;
		for (uint32_t to = 1; to < NR_IDS; to++)
			queries_bulk_ready(&hosts[id], to);
		queries_turn(&hosts[id]);
	}
}

static void echo(struct syncd *d, struct peer_request *peer, const struct rpc_request *request)
{
	(void)d;
	nr_runs++;
	peer_request_answer(peer, &(struct rpc_reply){.result = request->arguments});
}

static struct exchange {
	json_t *sent;
	int status;
} exchanges[NR_IDS];

static void on_done(void *data, const struct query *query, json_t *answer)
{
	struct exchange *exchange = data;

	exchange->status = query_status(query);
	CHECK(exchange->status < 0 || json_equal(answer, exchange->sent));
	json_decref(TAKE_PTR(exchange->sent));
}

static void begin_asking(uint32_t from, size_t bytes)
{
	_cleanup_free_ char *text = must_have(malloc(bytes + 1));
	struct exchange *exchange = &exchanges[from];

	for (size_t i = 0; i < bytes; i++)
		text[i] = (char)('a' + i % 23);
	*exchange = (struct exchange){json_stringn(text, bytes), -EINPROGRESS};
	CHECK(query_ask(&hosts[from], SERVER, query_request("echo", json_incref(exchange->sent)),
			TIMEOUT_MS, on_done, exchange) == 0);
}

/* Returns the status of a request with a text of this length. */
static int ask(uint32_t from, size_t bytes)
{
	nr_runs = 0;
	begin_asking(from, bytes);
	while (exchanges[from].status == -EINPROGRESS)
		step();
	return exchanges[from].status;
}

void sync_each_member(const struct sync *sync,
		      void (*each)(void *data, const struct member_record *member), void *data)
{
	(void)sync;
	for (uint32_t id = SERVER; id < NR_IDS; id++)
		each(data, &(struct member_record){.host = id, .state = MEMBER_ALIVE});
}

static void count_left_out(void *data, json_t *outcomes)
{
	int *nr = data;

	*nr = 0;
	for (size_t i = 0; i < json_array_size(outcomes); i++)
		*nr += json_number(json_array_get(outcomes, i), "status") == -E2BIG;
	json_decref(outcomes);
}

/* Asks seven hosts for an answer of this length. Returns how many are left out. */
static int gather(int bytes)
{
	json_t *request = query_request("echo", json_sprintf("%*s", bytes, ""));
	int nr = -1;

	for (uint32_t id = SERVER; id < NR_IDS; id++)
		hosts[id].queries.answer = echo;
	query_gather(&hosts[OPERATOR_PEER], QUERY_OTHERS, request, TIMEOUT_MS, count_left_out, &nr);
	while (nr < 0)
		step();
	return nr;
}

int main(void)
{
	for (uint32_t id = 1; id < NR_IDS; id++)
		peer_begin(&hosts[id], id);
	hosts[SERVER].queries.answer = echo;

	TEST("a request of any size runs once, and its answer is whole, whatever is lost")
	{
		for (int i = 0; i < (check_quickly() ? 26 : 52); i++) {
			loss_percent = below(25);
			CHECK(ask(OPERATOR_PEER, below(1U << (8 + i % 13))) == 0 && nr_runs == 1);
		}
		loss_percent = 0;
		for (size_t bytes = QUERY_BYTES - 40; bytes < QUERY_BYTES; bytes++)
			CHECK(ask(OPERATOR_PEER, bytes) == 0 && nr_runs == 1);
		CHECK(ask(SERVER, 3 * QUERY_BYTES) == 0 && nr_runs == 1);
	}
	TEST("only an operator's request may exceed a member's limit")
	{
		CHECK(ask(MEMBER, QUERY_MEMBER_BYTES) == -EACCES && nr_runs == 0);
		CHECK(ask(OPERATOR_PEER, QUERY_MEMBER_BYTES) == 0);
	}
	TEST("a member that floods a host with large requests leaves the others their share")
	{
		int nr = 0;

		while (nr < 20 && ask(MEMBER, QUERY_MEMBER_BYTES - 100) == 0)
			nr++;
		CHECK(nr > 0 && exchanges[MEMBER].status == -EBUSY);
		CHECK(ask(MEMBER + 1, 2 * QUERY_BYTES) == 0);
		peer_forget(&hosts[SERVER]);
	}
	TEST("the answers of all hosts have a limit together, and those beyond it are named")
	{
		CHECK(gather(2 * QUERY_BYTES) == 0 && gather(5 << 20) == 1);
		peer_forget(&hosts[SERVER]);
	}
	TEST("hosts that cannot be asked are not waited for")
	{
		json_t *request =
			query_request("echo", json_sprintf("%*s", QUERY_OPERATOR_BYTES, ""));
		int nr = -1;

		query_gather(&hosts[OPERATOR_PEER], QUERY_OTHERS, request, TIMEOUT_MS,
			     count_left_out, &nr);
		CHECK_EQ(nr, 0);
	}
	TEST("members that leave large requests unfinished hinder no operator, and not for long")
	{
		first_stalled = MEMBER + 1;
		for (uint32_t id = first_stalled; id < NR_IDS; id++) {
			begin_asking(id, QUERY_MEMBER_BYTES - 100);
			step();
		}
		CHECK(ask(MEMBER, 2 * QUERY_BYTES) == -EBUSY);
		CHECK(ask(MEMBER, 100) == 0 && ask(OPERATOR_PEER, 2 * QUERY_BYTES) == 0);
		peer_forget(&hosts[SERVER]);
		CHECK(ask(MEMBER, 2 * QUERY_BYTES) == 0);
	}
	TEST("nothing is kept in the end")
	{
		for (uint32_t id = 1; id < NR_IDS; id++)
			peer_forget(&hosts[id]);
		CHECK(!hosts[SERVER].queries.nr_served);
	}
	return check_done();
}
