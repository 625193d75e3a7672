// SPDX-License-Identifier: GPL-2.0
/*
 * Tests a vport's two forms: an entry of state.db, and the value that hosts exchange. The
 * samples fix both formats: a change that breaks one needs a new protocol or state format number.
 */
#include <errno.h>
#include <zlib.h>

#include "selftests/support/check.h"
#include "common/base/json.h"
#include "sync/daemon/vports/vport_text.h"
#include "libdfw/model/vports/packed_tags.h"
#include "libdfw/model/vports/vport.h"

static const struct uuid id = {{0x00, 0x11, 0x22, 0x33, 0x44, 0x55, 0x46, 0x77, 0x88, 0x99, 0xaa,
				0xbb, 0xcc, 0xdd, 0xee, 0xff}};

static const char file_entry[] =
	"{\"name\": \"web-1\", \"dev\": \"tap1\","
	" \"macs\": [\"52:54:00:12:34:56\", \"52:54:00:12:34:57\"],"
	" \"ips\": [\"10.77.0.1\", \"fd77::1\"], \"learned\": [\"10.77.0.9\"],"
	" \"vlans\": [10, 4094], \"tags\": {\"app\": \"web\", \"tier\": \"front\"},"
	" \"profile\": \"learns\", \"share\": \"pair\","
	" \"uuid\": \"00112233-4455-4677-8899-aabbccddeeff\", \"epoch\": 7, \"pattern\": \"tap*\","
	" \"arriving\": true}";

static const struct sample {
	const char *json;  /* as dfwd tells dfwsyncd */
	const char *value; /* hexadecimal */
} samples[] = {
	{"{\"name\": \"web-1\", \"uuid\": \"00112233-4455-4677-8899-aabbccddeeff\", \"epoch\": 7,"
	 " \"dev\": \"tap1\", \"profile\": \"learns\", \"share\": \"pair\","
	 " \"macs\": [\"52:54:00:12:34:56\", \"52:54:00:12:34:57\"],"
	 " \"ips\": [\"10.77.0.1\", \"fd77::1\"], \"learned\": [\"10.77.0.9\"],"
	 " \"vlans\": [10, 4094], \"tags\": {\"k\": \"v\", \"x\": \"y\"},"
	 " \"attached\": true, \"ready\": true, \"held\": false}",
	 "0106057765622d31040504746170310507066c6561726e730a050470616972060103070652540012345607065"
	 "25400123457080a00000004000000000000080a3f3f0000000000000040"
	 "020acb662863a860a864000003100000000000000000"
	 "0000ffff0a4d00010310fd770000000000000000000000000001091000000000000000000000ffff0a4d000"
	 "9"},
	{"{\"name\": \"bare\", \"uuid\": \"00112233-4455-4677-8899-aabbccddeeff\", \"epoch\": 7,"
	 " \"dev\": \"\", \"profile\": \"default\", \"share\": \"\", \"macs\": [], \"ips\": [],"
	 " \"learned\": [], \"vlans\": [], \"tags\": {}, \"attached\": false, \"ready\": false,"
	 " \"held\": true}",
	 "0105046261726505080764656661756c74060104"},
};

static uint16_t read_hex(const char *text, uint8_t *bytes)
{
	uint16_t nr = 0;

	for (; text[0]; text += 2)
		CHECK(sscanf(text, "%2hhx", &bytes[nr++]) == 1);
	return nr;
}

/* Collects the attributes of one number, in order. Different numbers have no defined order. */
static size_t collect(const uint8_t *value, size_t nr, uint8_t number, uint8_t *found)
{
	size_t used = 0;

	for (size_t at = 0; at < nr; at += 2U + value[at + 1])
		if (value[at] == number) {
			memcpy(found + used, value + at, 2U + value[at + 1]);
			used += 2U + value[at + 1];
		}
	return used;
}

static bool same_attributes(const uint8_t *a, size_t nr_a, const uint8_t *b, size_t nr_b)
{
	uint8_t left[ENTRY_VALUE_MAX], right[ENTRY_VALUE_MAX];

	for (unsigned int number = 0; number <= UINT8_MAX; number++) {
		size_t nr = collect(a, nr_a, (uint8_t)number, left);

		if (nr != collect(b, nr_b, (uint8_t)number, right) || memcmp(left, right, nr) != 0)
			return false;
	}
	return nr_a == nr_b;
}

/* Adds the fields that the samples leave out, with empty values. */
static void add_default_fields(json_t *vport)
{
	json_object_set_new(vport, "shared_ips", json_array());
	json_object_set_new(vport, "networks", json_array());
	json_object_set_new(vport, "mode", json_string(""));
	json_object_set_new(vport, "learning", json_string(""));
	json_object_set_new(vport, "allowed_ips", json_array());
	json_object_set_new(vport, "type", json_string(""));
	json_object_set_new(vport, "vm", json_string(""));
	json_object_set_new(vport, "vm_id", json_string(""));
}

/* Also adds the states that hosts exchange with the fields. */
static void add_default_states(json_t *description)
{
	add_default_fields(description);
	json_object_set_new(description, "by_pattern", json_false());
	json_object_set_new(description, "open", json_null());
}

/* Also adds the members that exist only in state.db. */
static void add_default_members(json_t *vport)
{
	add_default_fields(vport);
	json_object_set_new(vport, "found", json_false());
	json_object_set_new(vport, "record", json_object());
}

static void check_sample(const struct sample *sample)
{
	_cleanup_json_ json_t *description = json_loads(sample->json, 0, NULL), *read = NULL;
	uint8_t previous[ENTRY_VALUE_MAX], value[ENTRY_VALUE_MAX];
	uint16_t nr_previous = read_hex(sample->value, previous), nr = 0;

	add_default_states(description);
	CHECK(vport_to_json(id, 7, (struct slice){previous, nr_previous}, &read) == 0);
	CHECK(json_equal(read, description));
	CHECK(vport_from_json(description, value, &nr) == 0);
	CHECK(same_attributes(value, nr, previous, nr_previous));
}

static int read_with(const char *key, json_t *value)
{
	_cleanup_json_ json_t *json = json_loads(file_entry, 0, NULL);
	struct vport_spec *spec = NULL;
	int r;

	json_object_set_new(json, key, value);
	r = spec_from_json(json, &spec);
	spec_free(spec);
	return r;
}

/* Applies a list in JSON to the set, and compares the set's JSON with `wanted`. */
static void check_vlans(struct dfw_vlans *vlans, const char *list, const char *wanted)
{
	_cleanup_json_ json_t *given = json_loads(list, 0, NULL), *json = NULL;
	_cleanup_free_ char *text = NULL;

	CHECK(vlans_read(given, vlans) == 0);
	json = vlans_to_json(vlans);
	text = json_dumps(json, JSON_COMPACT);
	CHECK_TEXT(text, wanted);
}

/* Sends the set to another host. Returns the number of runs on the wire. */
static size_t send_vlans(const struct dfw_vlans *vlans)
{
	_cleanup_json_ json_t *description = json_loads(samples[0].json, 0, NULL), *read = NULL;
	uint8_t value[ENTRY_VALUE_MAX], found[ENTRY_VALUE_MAX];
	uint16_t nr = 0;

	add_default_states(description);
	json_object_set_new(description, "vlans", vlans_to_json(vlans));
	CHECK(vport_from_json(description, value, &nr) == 0);
	CHECK(vport_to_json(id, 7, (struct slice){value, nr}, &read) == 0);
	CHECK(json_equal(read, description));
	return collect(value, nr, 8, found) / 12;
}

static void test_vlans(void)
{
	struct dfw_vlans vlans = {};

	TEST("VLANs are given as ids and ranges, and a few are written one by one")
	{
		check_vlans(&vlans, "[30, \"10-12,11\"]", "[10,11,12,30]");
		check_vlans(&vlans, "[\"+2-4094\"]", "[\"2-4094\"]");
		check_vlans(&vlans, "[\"-3,64-127\", \"+100\"]", "[2,\"4-63\",100,\"128-4094\"]");
		check_vlans(&vlans, "[]", "[]");
	}
	TEST("any set of VLANs reaches other hosts")
	{
		check_vlans(&vlans, "[\"1-8\"]", "[1,2,3,4,5,6,7,8]");
		CHECK(send_vlans(&vlans) == 1);
		check_vlans(&vlans, "[\"+4094\"]", "[\"1-8\",4094]");
		CHECK(send_vlans(&vlans) == 2);
		check_vlans(&vlans, "[\"1-4094\"]", "[\"1-4094\"]");
		CHECK(send_vlans(&vlans) == 3);
		for (uint32_t i = 0; i < ARRAY_SIZE(vlans.words); i++)
			vlans.words[i] &= 0x9e3779b97f4a7c15ULL * (i + 1);
		CHECK(send_vlans(&vlans) == 64);
	}
}

/* Does a vport with this one value conflict with the vport of `file_entry`? */
static bool conflicts(const char *key, json_t *value)
{
	_cleanup_json_ json_t *first = json_loads(file_entry, 0, NULL);
	_cleanup_json_ json_t *second =
		json_pack("{s:i,s:s,s:s,s:s,s:[s]}", "epoch", 1, "uuid",
			  "00112233-4455-4677-8899-aabbccddee00", "name", "other", "dev", "tap2",
			  "macs", "52:54:00:00:00:02");
	_cleanup_spec_ struct vport_spec *one = NULL, *other = NULL;

	json_object_set_new(second, key, value);
	return CHECK(spec_from_json(first, &one) == 0 && spec_from_json(second, &other) == 0) &&
	       spec_conflict(one, other) < 0 && spec_conflict(other, one) < 0;
}

int main(void)
{
	test_vlans();
	TEST("an open vport is not attached on the wire, and has its reason")
	{
		_cleanup_json_ json_t *description = json_loads(samples[0].json, 0, NULL),
				      *read = NULL;
		uint8_t value[ENTRY_VALUE_MAX], state[ENTRY_VALUE_MAX] = {};
		uint16_t nr = 0;

		json_object_set_new(description, "open", json_string("xdp"));
		CHECK(vport_from_json(description, value, &nr) == 0);
		CHECK(collect(value, nr, VPORT_STATE, state) == 3 && !(state[2] & VPORT_ATTACHED));
		CHECK(vport_device_of((struct slice){value, nr}) == VPORT_DEVICE_PRESENT);
		CHECK(vport_to_json(id, 7, (struct slice){value, nr}, &read) == 0);
		CHECK(json_equal(json_object_get(read, "open"),
				 json_object_get(description, "open")));
	}
	TEST("many, long and empty tags reach other hosts")
	{
		for (int kind = 0; kind < 6; kind++) {
			_cleanup_json_ json_t *description = json_loads(samples[0].json, 0, NULL),
					      *read = NULL;
			json_t *tags = json_object_get(description, "tags");
			uint8_t value[ENTRY_VALUE_MAX];
			char key[SPEC_TAG_BYTES] = "";
			uint16_t nr = 0;

			/* Kind 5 does not fit. */
			for (int i = 0; i < (const int[]){62, 63, 50, 1, 1, 254}[kind]; i++) {
				snprintf(key, sizeof(key), "%s%0*x",
					 kind == 2 ? "example.org/label-" : "", kind == 3 ? 317 : 1,
					 kind == 5 ? i * 2654435761U : (unsigned int)i);
				json_object_set_new(tags, key, json_string(kind == 4 ? "" : "v"));
			}
			CHECK(vport_from_json(description, value, &nr) ==
			      (kind == 5 ? -EMSGSIZE : 0));
			if (kind == 5)
				continue;
			CHECK(vport_to_json(id, 7, (struct slice){value, nr}, &read) == 0 &&
			      json_equal(json_object_get(read, "tags"), tags));
		}
	}
	TEST("no tags prevent a quarantine")
	{
		for (int width = 1; width <= 254; width += 253) {
			_cleanup_spec_ struct vport_spec *spec = spec_new();
			char text[SPEC_TAG_BYTES + 1];
			int nr = 0;

			/* 64 of the wide tags take all bytes. */
			do
				snprintf(text, sizeof(text), "k%0*d", width, nr++);
			while (spec_add_tag(spec, text, text) == 0);
			CHECK(spec->nr_tags == (width == 1 ? 254 : 64));
			CHECK(spec_quarantine(spec, true) == 0 &&
			      spec_tag_host(spec, "member") == 0);
		}
	}
	TEST("a vport that a cluster accepts fits its entry, also in quarantine")
	{
		for (int kind = 0; kind < 4; kind++) {
			_cleanup_spec_ struct vport_spec *spec = spec_new();
			unsigned int i = 0;

			spec_set_name(spec, "vm");
			for (size_t k = 0; k < (kind & 1 ? 28U : 0U) + 4; k++) {
				const struct dfw_addr ip = {.bytes = {0xfd, [15] = (uint8_t)k}};

				if (k < 4)
					spec->learned[spec->nr_learned++] = ip;
				else
					spec->ips[spec->nr_ips++].address = ip;
			}
			for (; spec_check_entry(spec, NULL) == 0; i++) {
				_cleanup_spec_ struct vport_spec *shut = spec_copy(spec);
				_cleanup_json_ json_t *description = NULL;
				uint8_t value[ENTRY_VALUE_MAX];
				uint16_t nr = 0;
				char key[16];

				CHECK(spec_quarantine(shut, true) == 0);
				description = spec_to_json(shut);
				CHECK(vport_from_json(description, value, &nr) == 0);
				snprintf(key, sizeof(key), "%x", kind & 2 ? i * 2654435761U : i);
				if (spec_add_tag(spec, key, "v") < 0)
					break;
			}
			CHECK(i > 20 && spec_check_entry(spec, spec) == 0);
		}
	}
	TEST("a cluster takes 75 labels of a pod and its namespace")
	{
		static const char *const usual[] = {
			"pod:app.kubernetes.io/name=checkout",
			"pod:app.kubernetes.io/instance=checkout-prod-eu",
			"pod:app.kubernetes.io/version=4.12.7",
			"pod:app.kubernetes.io/component=backend",
			"pod:app.kubernetes.io/part-of=storefront",
			"pod:app.kubernetes.io/managed-by=Helm",
			"pod:helm.sh/chart=checkout-2.3.1",
			"pod:pod-template-hash=7d9f8b6c54",
			"pod:security.istio.io/tlsMode=istio",
			"pod:service.istio.io/canonical-name=checkout",
			"pod:topology.kubernetes.io/zone=eu-west-1a",
			"pod:topology.kubernetes.io/region=eu-west-1",
			"pod:commit=3f786850e387550fdab836ed7e6dc881de23001b",
			"pod:team=payments",
			"pod:cost-center=48213",
			("pod:batch.kubernetes.io/"
			 "controller-uid=0f8fad5b-d9cb-469f-a165-70867728950e"),
			"ns:kubernetes.io/metadata.name=storefront",
			"ns:pod-security.kubernetes.io/enforce=restricted",
		};
		static const char *const words[] = {"tier",	 "backup", "audit",	 "billing",
						    "channel",	 "shard",  "compliance", "data",
						    "retention", "oncall", "priority",	 "vendor",
						    "domain",	 "gold",   "internal",	 "public",
						    "stable",	 "canary", "weekly"};
		_cleanup_spec_ struct vport_spec *spec = spec_new();
		char text[100];

		for (size_t i = 0; i < 75; i++) {
			snprintf(text, sizeof(text), "pod:example.com/%s-%s=%s", words[i % 19],
				 words[i * 7 % 17], words[i * 5 % 18]);
			if (i < ARRAY_SIZE(usual))
				snprintf(text, sizeof(text), "%s", usual[i]);
			text[strcspn(text, "=")] = '\0';
			CHECK(spec_add_tag(spec, text, text + strlen(text) + 1) == 0);
		}
		CHECK(spec->nr_tags == 75 && spec_check_entry(spec, NULL) == 0);
	}
	TEST("packed tags expand to at most 4 KB of JSON")
	{
		for (int kind = 0; kind < 3; kind++) {
			const size_t bytes = kind == 2 ? 5000 : 3000;
			char text[5000] = "k", texts[TAGS_UNPACKED_MAX];
			_cleanup_json_ json_t *tags = NULL;
			uint8_t packed[TAGS_PACKED_MAX];
			uLongf nr = sizeof(packed);

			memset(text + 2, kind == 1 ? '"' : 'x', bytes - 3);
			tags = json_pack("{s:s}", text, text + 2);
			CHECK((tags_pack(tags, packed) > 0) == (kind == 0));
			CHECK(compress(packed, &nr, (const Bytef *)text, bytes) == Z_OK);
			/* Without zlib's header and checksum. */
			CHECK((tags_unpack(packed + 2, nr - 6, texts) > 0) == (kind == 0));
		}
	}
	TEST("an entry says whether the device exists")
	{
		uint8_t value[ENTRY_VALUE_MAX];

		CHECK(vport_device_of((struct slice){value, read_hex(samples[0].value, value)}) ==
		      VPORT_DEVICE_PRESENT);
		CHECK(vport_device_of((struct slice){value, read_hex(samples[1].value, value)}) ==
		      VPORT_DEVICE_ABSENT);
		CHECK(vport_device_of((struct slice){}) == VPORT_DEVICE_UNKNOWN);
	}
	TEST("an entry of state.db is read, and written as it was")
	{
		_cleanup_json_ json_t *previous = json_loads(file_entry, 0, NULL), *again = NULL;
		_cleanup_spec_ struct vport_spec *spec = NULL;

		CHECK(spec_from_json(previous, &spec) == 0);
		again = spec_to_json(spec);
		add_default_members(previous);
		CHECK(json_equal(previous, again));
		CHECK(spec->nr_addresses == 5); /* two of its MACs, and the learned one */
	}
	TEST("a vport has the bytes on the wire that the protocol fixes")
	{
		for (size_t i = 0; i < ARRAY_SIZE(samples); i++)
			check_sample(&samples[i]);
	}
	TEST("a vport learns a unicast address once, and no other address")
	{
		_cleanup_json_ json_t *entry = json_loads(file_entry, 0, NULL);
		const struct dfw_addr one = {{0xfd, [15] = 7}}, many = {{0xff, 2, [15] = 1}};
		_cleanup_spec_ struct vport_spec *spec = NULL;

		CHECK(spec_from_json(entry, &spec) == 0);
		CHECK(spec_learn(spec, &many) == -EINVAL && !spec_has(spec, &many));
		CHECK(spec_learn(spec, &one) == 0 && spec_has(spec, &one));
		CHECK(spec_learn(spec, &one) < 0 && spec->nr_learned == 2);
		spec_forget(spec, &one);
		CHECK(!spec_has_learned(spec, &one) && spec->nr_learned == 1);
	}
	TEST("two vports cannot have one name, device, MAC or address")
	{
		CHECK(!conflicts("ips", json_pack("[s]", "10.77.0.2")));
		CHECK(conflicts("name", json_string("web-1")) &&
		      conflicts("dev", json_string("tap1")));
		CHECK(conflicts("macs", json_pack("[s]", "52:54:00:12:34:57")));
		CHECK(conflicts("ips", json_pack("[s]", "10.77.0.1")));
		CHECK(conflicts("shared_ips", json_pack("[s]", "fd77::1")));
	}
	TEST("each field has its own number on the wire")
	{
		bool taken[UINT8_MAX + 1] = {[VPORT_NAME] = true, [VPORT_STATE] = true};

		for (size_t i = 0; i < nr_vport_fields; i++) {
			CHECK(!taken[vport_fields[i].wire]);
			taken[vport_fields[i].wire] = true;
		}
	}
	TEST("unknown attributes from later hosts are skipped")
	{
		_cleanup_json_ json_t *read = NULL;
		uint8_t value[] = {1, 3, 2, 'v', 'm', 250, 2, 1, 2};

		CHECK(vport_to_json(id, 1, (struct slice){value, sizeof(value)}, &read) == 0);
		CHECK(strcmp(json_text(read, "name"), "vm") == 0);
	}
	TEST("a prefix that is shorter than all of IPv4 is refused, and not read as 10.0.0.0/8")
	{
		_cleanup_json_ json_t *read = NULL;
		uint8_t value[] = {3, 17, [12] = 0xff, 0xff, 10, 0, 0, 0, 8};

		CHECK(vport_to_json(id, 1, (struct slice){value, sizeof(value)}, &read) ==
		      -EBADMSG);
		value[18] += DFW_V4_PREFIX_BITS;
		CHECK(vport_to_json(id, 1, (struct slice){value, sizeof(value)}, &read) == 0);
	}
	TEST("an empty profile is the default one")
	{
		_cleanup_json_ json_t *read = NULL;
		uint8_t value[] = {5, 1, 0};

		CHECK(vport_to_json(id, 1, (struct slice){value, sizeof(value)}, &read) == 0);
		CHECK(strcmp(json_text(read, "profile"), DEFAULT_PROFILE) == 0);
	}
	TEST("a prefix takes one byte more than an address")
	{
		_cleanup_json_ json_t *description = json_loads(samples[0].json, 0, NULL),
				      *read = NULL;
		uint8_t value[ENTRY_VALUE_MAX], found[ENTRY_VALUE_MAX];
		uint16_t nr = 0;

		add_default_states(description);
		json_object_set_new(
			description, "ips",
			json_pack("[s, s, s]", "10.77.0.1", "10.1.0.0/16", "fd77::/64"));
		json_object_set_new(description, "shared_ips", json_pack("[s]", "10.77.0.200"));
		CHECK(vport_from_json(description, value, &nr) == 0);
		CHECK(collect(value, nr, 3, found) == 18 + 2 * 19);
		CHECK(vport_to_json(id, 7, (struct slice){value, nr}, &read) == 0);
		CHECK(json_equal(read, description));
	}
	TEST("a value that is cut off anywhere is refused, or read up to an attribute's end")
	{
		uint8_t value[ENTRY_VALUE_MAX];
		uint16_t nr = read_hex(samples[0].value, value);

		for (uint16_t cut = 0; cut < nr; cut++) {
			_cleanup_json_ json_t *read = NULL;
			size_t at = 0;

			while (at < cut)
				at += 2U + value[at + 1];
			CHECK(vport_to_json(id, 1, (struct slice){value, cut}, &read) ==
			      (at == cut ? 0 : -EBADMSG));
		}
	}
	TEST("overlong lists, duplicates and invalid values are refused")
	{
		static const char *const vlans[] = {"0",    "0-5",	  "5-4095", "9-8", "5-",
						    "5,",   ",5",	  "",	    "5 6", "5-6-7",
						    "0x10", "4294967297", "+",	    "+-5"};
		json_t *many = json_array();

		for (int i = 1; i <= DFW_VPORT_MACS + 1; i++)
			json_array_append_new(many, json_sprintf("02:00:00:00:00:%02x", i));
		CHECK(read_with("macs", many) == -EINVAL);
		for (size_t i = 0; i < ARRAY_SIZE(vlans); i++)
			CHECK(read_with("vlans", json_pack("[s]", vlans[i])) == -EINVAL);
		CHECK(read_with("vlans", json_pack("[s, i]", "+5", 7)) == -EINVAL);
		CHECK(read_with("vlans", json_pack("[i]", -7)) == -EINVAL);
		CHECK(read_with("vlans", json_pack("[i]", 4095)) == -EINVAL);
		CHECK(read_with("macs", json_pack("[s]", "03:00:00:00:00:01")) == -EINVAL);
		CHECK(read_with("ips", json_pack("[s, s]", "10.0.0.1", "10.0.0.1")) == -EINVAL);
		CHECK(read_with("learned", json_pack("[s]", "224.0.0.1")) == -EINVAL);
		CHECK(read_with("learned", json_pack("[s]", "10.0.0.0/8")) == -EINVAL);
		CHECK(read_with("ips", json_pack("[s]", "10.0.0.1/8")) == -EINVAL);
		CHECK(read_with("ips", json_pack("[s]", "::/0")) == -EINVAL);
		CHECK(read_with("tags", json_pack("[s]", "a=b")) == -EINVAL);
		CHECK(read_with("dev", json_string("a/b")) == -EINVAL);
		CHECK(read_with("vlans", json_pack("[i]", 4094)) == 0);
	}
	return check_done();
}
