// SPDX-License-Identifier: GPL-2.0
/* Checks the encoder, the decoder and the schema of typed records, and the fields' visibility. */
#include "common/encoding/record.h"
#include "selftests/support/check.h"
#include "common/encoding/codec.h"
#include "common/base/log.h"
#include "common/encoding/record_packed.h"

enum link_state { LINK_UNKNOWN, LINK_UP, LINK_DOWN };
ENUM_DECLARE(link_state);
ENUM_DEFINE(link_state, [LINK_UP] = "up", [LINK_DOWN] = "down");

enum { A_PORT = 1 };

#define TRAFFIC_FIELDS(F)                  \
	F(u64, packets, TENANT, "packets") \
	F(real, rate, VIEWER, "packets a second", .omit_empty = true)
RECORD_DECLARE(traffic, TRAFFIC_FIELDS);
RECORD_DEFINE(traffic, TRAFFIC_FIELDS);

#define PORT_FIELDS(F)                                                                          \
	F(string, name, TENANT, "name", .required = true, .refers_to = A_PORT, .subject = true) \
	F(link_state, state, TENANT, "state")                                                   \
	F(traffic, traffic, TENANT, "traffic", .embedded = true)                                \
	F(string, peer, TENANT, "peer", .refers_to = A_PORT, .omit_empty = true)                \
	F(string_list, bond, TENANT, "bond", .refers_to = A_PORT, .omit_empty = true)           \
	F(boolean, is_default, TENANT, "default", .key = "default", .omit_empty = true)         \
	F(optional_i64, slot, VIEWER, "slot")                                                   \
	F(u16, vlan, VIEWER, "VLAN", .omit_empty = true)                                        \
	F(ip_address_list, ips, VIEWER, "addresses", .omit_empty = true)                        \
	F(optional_string_map, tags, VIEWER, "tags", .omit_empty = true)                        \
	F(optional_traffic, drops, VIEWER, "drops", .omit_empty = true)                         \
	F(json, secret, OPERATOR, "secret", .omit_empty = true)
RECORD_DECLARE(port, PORT_FIELDS);
RECORD_DEFINE(port, PORT_FIELDS);

/* Another version of `port`: it has lost most fields, has another order, and a new field. */
#define LATER_PORT_FIELDS(F)              \
	F(u32, vlan, TENANT, "VLAN")      \
	F(string, owner, TENANT, "owner") \
	F(string, name, TENANT, "name")
RECORD_DECLARE(later_port, LATER_PORT_FIELDS);
RECORD_DEFINE(later_port, LATER_PORT_FIELDS);
PACKED_DECLARE(port);
PACKED_DEFINE(port);
PACKED_DECLARE(later_port);
PACKED_DEFINE(later_port);

#define FULL_PORT                                                                                  \
	"{'name':'my1','state':'up','packets':3,'rate':0.5,'peer':'your1','bond':['your2','my2']," \
	"'default':true,'slot':0,'vlan':7,'ips':['10.0.0.1','fd00::1'],'tags':{'a':'b'},"          \
	"'drops':{'packets':1}"
#define SECRET ",'secret':[1]}"

static struct arena arena;

static bool is_mine(const void *data, int kind, const char *name)
{
	(void)data;
	return kind == A_PORT && strncmp(name, "my", 2) == 0;
}

static const struct audience admin = {.role = VISIBLE_TO_OPERATOR};
static const struct audience viewer = {.role = VISIBLE_TO_VIEWER};
static const struct audience tenant = {.role = VISIBLE_TO_TENANT, .may_see = is_mine};

/* Parses JSON with ' for ". */
static json_t *parse(const char *text)
{
	char *copy = arena_strdup(&arena, text);

	for (char *quote = copy; (quote = strchr(quote, '\''));)
		*quote = '"';
	return arena_take_json(&arena, must_have(json_loads(copy, JSON_ALLOW_NUL, NULL)));
}

/* Takes the reference of `json`. */
static bool is(json_t *json, const char *wanted)
{
	_cleanup_free_ char *text = json_dumps(arena_take_json(&arena, json), JSON_COMPACT);

	if (json_equal(json, parse(wanted)))
		return true;
	printf("# it is %s\n", text ?: "hidden");
	return false;
}

static bool sees(const struct audience *audience, const char *ports, const char *wanted)
{
	struct port_list list;

	return record_decode(port_list, parse(ports), &arena, &list) == 0 &&
	       is(value_encode(&type_port_list, &list, audience), wanted);
}

static bool refuses(const struct audience *author, const char *ports, int r, const char *text)
{
	struct port_list list;

	return value_decode(&type_port_list, parse(ports), author, &arena, &list) == r &&
	       list.nr == 0 && CHECK_TEXT(failure_text(r), text);
}

static void test_conversion(void)
{
	struct port port;

	TEST("each kind of value survives a round trip")
	{
		CHECK(sees(NULL, "[" FULL_PORT SECRET "]", "[" FULL_PORT SECRET "]"));
	}
	TEST("missing fields are empty, no string is NULL, and a reply may have unknown fields")
	{
		CHECK(record_decode(port, parse("{'name':'a','later':1}"), &arena, &port) == 0);
		CHECK(!*port.peer && !port.slot.set && !port.tags && port.state == LINK_UNKNOWN);
		CHECK(is(record_encode(port, &port),
			 "{'name':'a','state':null,'packets':0,'slot':null}"));
		CHECK(is(value_encode_request(&type_port, &port), "{'name':'a'}"));
	}
	TEST("bytes that are not UTF-8 and huge counters still give valid JSON")
	{
		port = (struct port){.name = "a\xff\xc3\xa4", .traffic.packets = UINT64_MAX};
		CHECK(is(value_encode_request(&type_port, &port),
			 "{'name':'a?\xc3\xa4','packets':9223372036854775807}"));
	}
	TEST("a copy outlives the arena of its original")
	{
		struct arena first = {};
		struct port copy;

		CHECK(record_decode(port, parse(FULL_PORT SECRET), &first, &port) == 0);
		record_copy(port, &arena, &copy, &port);
		CHECK(record_equal(port, &copy, &port));
		port.drops->packets++;
		CHECK(!record_equal(port, &copy, &port));
		arena_free(&first);
		CHECK(is(record_encode(port, &copy), FULL_PORT SECRET));
	}
	TEST("wrong input is refused with its place")
	{
		static const char *const cases[][2] = {
			{"{}", "the value has the wrong type"},
			{"[{'name':'a'},{}]", "[1].name: a value is required"},
			{"[{'name':'a','x':1}]", "[0].x: there is no such field"},
			{"[{'name':'a\\u0000'}]", "[0].name: must not contain a NUL character"},
			{"[{'name':'a','state':'on'}]", "[0].state: must be one of up, down"},
			{"[{'name':'a','vlan':65536}]", "[0].vlan: the number is too large"},
			{"[{'name':'a','packets':-1}]", "[0].packets: must not be negative"},
			{"[{'name':'a','ips':['::','x']}]", "[0].ips[1]: must be an IP address"},
			{"[{'name':'a','bond':[null]}]",
			 "[0].bond[0]: the value has the wrong type"},
			{"[{'name':'a','tags':{'k':1}}]",
			 "[0].tags.k: the value has the wrong type"},
		};

		for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
			CHECK(refuses(&admin, cases[i][0], -EINVAL, cases[i][1]));
	}
}

static void test_visibility(void)
{
	TEST("a role sees a field only if its row says so")
	{
		CHECK(sees(&admin, "[" FULL_PORT SECRET "]", "[" FULL_PORT SECRET "]"));
		CHECK(sees(&viewer, "[" FULL_PORT SECRET "]", "[" FULL_PORT "}]"));
		CHECK(sees(
			&tenant, "[" FULL_PORT SECRET "]",
			"[{'name':'my1','state':'up','packets':3,'bond':['my2'],'default':true}]"));
	}
	TEST("a tenant gets no record about another's object, nor one without a subject")
	{
		CHECK(sees(&tenant,
			   "[{'name':'your1'},{'name':''},{'name':'my1','bond':['your1']}]",
			   "[{'name':'my1','state':null,'packets':0}]"));
	}
	TEST("a tenant can set neither a hidden field nor a hidden name")
	{
		struct port port;

		CHECK(value_decode(&type_port, parse("{'name':'my1','bond':['my2'],'vlan':0}"),
				   &tenant, &arena, &port) == 0);
		CHECK(refuses(&tenant, "[{'name':'my1','slot':0}]", -EACCES,
			      "[0].slot: your role cannot set this"));
		CHECK(refuses(&tenant, "[{'name':'my1','rate':1}]", -EACCES,
			      "[0].rate: your role cannot set this"));
		CHECK(refuses(&tenant, "[{'name':'your1'}]", -EACCES,
			      "[0].name: there is no such object in your scope"));
		CHECK(refuses(&tenant, "[{'name':'my1','bond':['my2','your1']}]", -EACCES,
			      "[0].bond: there is no such object in your scope"));
	}
}

static void test_schema(void)
{
	TEST("the schema has item types and enums, and requires what every role gets")
	{
		json_t *reply = arena_take_json(&arena, reply_schema(&type_port));
		json_t *request = arena_take_json(&arena, request_schema(&type_port));
		json_t *properties = json_object_get(reply, "properties");

		CHECK(json_equal(json_object_get(reply, "required"),
				 parse("['name','state','packets']")));
		CHECK(json_equal(json_object_get(request, "required"), parse("['name']")));
		CHECK(is(json_incref(json_object_get(properties, "state")),
			 "{'type':['string','null'],'enum':['up','down',null],'description':'state'"
			 "}"));
		CHECK(is(json_incref(json_object_get(properties, "bond")),
			 "{'type':'array','items':{'type':'string'},'description':'bond'}"));
	}
}

static void code_port(struct codec *codec, void *port)
{
	codec_record(codec, &type_port, port);
}

/* Returns whether the message is accepted. Its JSON must be accepted then, too. */
static bool unpacks(const struct encoded *message)
{
	_cleanup_arena_ struct arena scratch = {};
	struct port port;

	if (codec_decode(code_port, &port, message, &scratch, 4096) < 0)
		return false;
	CHECK(record_decode(port, arena_take_json(&scratch, record_encode(port, &port)), &scratch,
			    &port) == 0);
	return true;
}

static void test_packing(void)
{
	struct port port, read;
	struct later_port later;
	json_t *packed;

	record_decode(port, parse(FULL_PORT SECRET), &arena, &port);
	TEST("each kind of value survives packing, at any length")
	{
		struct port named = port;

		for (int length = 0; length < 300; length++) {
			named.name = arena_printf(&arena, "%*s", length, "");
			named.slot = SOME_I64(-length);
			packed = arena_take_json(&arena, record_encode(packed_port, &named));
			CHECK(record_decode(packed_port, packed, &arena, &read) == 0);
			CHECK(record_equal(port, &named, &read));
		}
	}
	TEST("another version reads the packed fields that it knows, within their ranges")
	{
		packed = arena_take_json(&arena, record_encode(packed_port, &port));
		CHECK(record_decode(packed_later_port, packed, &arena, &later) == 0);
		CHECK(later.vlan == 7 && streq(later.name, "my1") && streq(later.owner, ""));
		later.vlan = 65536;
		packed = arena_take_json(&arena, record_encode(packed_later_port, &later));
		CHECK(record_decode(packed_port, packed, &arena, &read) == -EINVAL);
	}
	TEST("a packed value that is cut is refused, and a changed one is refused or valid")
	{
		_cleanup_(encoded_free) struct encoded message = {};

		log_set_level(LOG_CRIT);
		CHECK(codec_encode(code_port, &port, &message) == 0 && unpacks(&message));
		for (size_t i = 0; i < message.bytes; i++) {
			CHECK(!unpacks(&(struct encoded){.data = message.data, .bytes = i}));
			for (int bit = 0; bit < 8; bit++) {
				message.data[i] ^= 1U << bit;
				unpacks(&message);
				message.data[i] ^= 1U << bit;
			}
		}
	}
}

int main(void)
{
	test_conversion();
	test_visibility();
	test_schema();
	test_packing();
	arena_free(&arena);
	return check_done();
}
