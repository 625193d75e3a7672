// SPDX-License-Identifier: GPL-2.0
/* Whom dfw-ca admits and forgets, and its Lease. kubernetes/kubernetes_cluster.sh has real
 * nodes. */
#include "selftests/support/check.h"
#include "selftests/support/kubernetes/ca_api.h"

#define CLAIM(name, value) "'authentication.kubernetes.io/" name "': ['" value "']"
#define CLAIMS(list)	   "{'requests': {'spec': {'extra': {" list "}}}}"

/* Merges JSON with ' for " into the API's objects. */
static void patch(const char *json)
{
	char *text = arena_strdup(&pod.arena, json);

	for (char *at = text; (at = strchr(at, '\''));)
		*at = '"';
	CHECK(json_object_update_recursive(
		      api.objects, arena_take_json(&pod.arena, json_loads(text, 0, NULL))) == 0);
}

static struct public_key begin(void)
{
	api_end();
	api.objects = json_object();
	patch("{'configmaps': {'metadata': {}}, 'nodes/n1': {'metadata': {'uid': '1'}}, "
	      "'nodes/n2': {'metadata': {'uid': '1'}}, 'pods/p': {'metadata': {'uid': '2', "
	      "'ownerReferences': [{'kind': 'DaemonSet'}]}, 'status': {'hostIP': 'fd00::2'}}, "
	      "'requests': {'metadata': {'name': 'r'}, "
	      "'spec': {'username': 'system:serviceaccount:dfw:dfw-join'}}}");
	patch(CLAIMS(CLAIM("node-name", "n1") ", " CLAIM("node-uid", "1")));
	patch(CLAIMS(CLAIM("pod-name", "p") ", " CLAIM("pod-uid", "2")));
	api_put_secret(arena_take_json(&pod.arena, json_object()));
	return api_put_request("n1");
}

static struct invitation answer;

/* Runs a turn, and returns the host id that the request has got, or 0. */
static uint32_t granted_id(void)
{
	const char *text, *end;

	admit_nodes();
	text = kube_decode(&pod, TEXT_AT(api.objects, "requests", "status", "certificate"));
	end = strstr(text, PEM_BEGIN);
	if (!end || !CHECK(invitation_read(&answer, text, (size_t)(end - text)) == 0))
		return 0;
	return answer.certificate.host;
}

static bool is_in_roster(void)
{
	return JSON_AT(api.objects, "configmaps", "data", "n1");
}

static void test_admission(void)
{
	TEST("dfw's pod gets a certificate for its node and its key, but not the CA's key")
	{
		const struct public_key key = begin();

		CHECK(granted_id() == FIRST_ID + 1 && is_in_roster());
		CHECK(public_key_equal(&answer.certificate.key, &key) && !answer.has_secret);
		CHECK_TEXT(answer.certificate.name, "n1");
	}
	TEST("a repeated request gets the same id, and a new key retires it")
	{
		patch("{'requests': {'status': null}}");
		CHECK(granted_id() == FIRST_ID + 1);
		patch("{'requests': {'status': null}}");
		api_put_request("n1");
		CHECK(granted_id() == FIRST_ID + 2 && authority.state.retired.nr == 1);
	}
	TEST("a node is forgotten with its Node, but not for a proxy's 404")
	{
		patch("{'nodes/n1': 404}");
		CHECK(admit_nodes() < 0 && is_in_roster());
		json_object_del(api.objects, "nodes/n1");
		CHECK(admit_nodes() == 0 && !is_in_roster() && authority.state.retired.nr == 2);
	}
	TEST("a request that lacks a part of the proof is refused, whoever has approved it")
	{
		static const char *const flaws[] = {
			"{'requests': {'spec': {'username': 'system:serviceaccount:x:dfw-join'}}}",
			"{'requests': {'spec': {'extra': null}}}",
			"{'requests': {'spec': {'request': '!'}}}",
			CLAIMS(CLAIM("node-name", "n2")),
			CLAIMS(CLAIM("node-uid", "0")),
			CLAIMS(CLAIM("pod-name", "gone")),
			CLAIMS(CLAIM("pod-uid", "0")),
			"{'pods/p': {'metadata': {'ownerReferences': [{'kind': 'Job'}]}}}",
		};

		for (size_t i = 0; i < 2 * ARRAY_SIZE(flaws); i++) {
			begin();
			patch(flaws[i / 2]);
			if (i % 2)
				patch("{'requests': {'status': {'conditions': [{'type': "
				      "'Approved'}]}}}");
			CHECK(granted_id() == 0 && !is_in_roster());
			CHECK(kube_request_refusal(JSON_AT(api.objects, "requests")));
		}
	}
	TEST("only the selected nodes become operator hosts, and an excluded one is forgotten")
	{
		begin();
		tags_add(&pod.arena, &follow.settings, "nodes", "!out");
		tags_add(&pod.arena, &follow.settings, "operators", "!out,plane=");
		CHECK(granted_id() && answer.certificate.roles == 0);
		patch("{'requests': {'status': null}, "
		      "'nodes/n1': {'metadata': {'labels': {'plane': ''}}}}");
		api_put_request("n1");
		CHECK(granted_id() && answer.certificate.roles == ROLE_OPERATOR);
		patch("{'nodes/n1': {'metadata': {'labels': {'out': 'yes'}}}}");
		CHECK(admit_nodes() == 0 && !is_in_roster());
		follow.settings = (struct string_map){};
	}
	TEST("the roster names the CA's node until that has the label, with whatever value")
	{
		begin();
		pod.node = "n1";
		tags_add(&pod.arena, &follow.settings, "operators", "plane");
		CHECK(granted_id() && admit_nodes() == 0);
		CHECK_TEXT(TEXT_AT(api.objects, "configmaps", "data", CA_WORKER_KEY), "n1");
		patch("{'nodes/n1': {'metadata': {'labels': {'plane': 'true'}}}}");
		CHECK(admit_nodes() == 0);
		CHECK(!JSON_AT(api.objects, "configmaps", "data", CA_WORKER_KEY));
		follow.settings = (struct string_map){};
		pod.node = "home";
	}
	TEST("a node that does not give up its role is forgotten")
	{
		begin();
		CHECK(granted_id() && demote_node(&authority, authority.state.nodes.items) == 0);
		CHECK(demote_node(&authority, authority.state.nodes.items) == 0 && is_in_roster());
		authority.state.nodes.items[0].value.demote_by -= DEMOTION_S + 1;
		CHECK(demote_node(&authority, authority.state.nodes.items) == 0 && !is_in_roster());
	}
	TEST("no id beyond the invitation's is taken")
	{
		begin();
		api_put_secret(arena_take_json(&pod.arena,
					       json_pack("{s:i}", "nr_admitted", INVITATION_USES)));
		CHECK(granted_id() == 0 && !is_in_roster());
	}
	TEST("no id is issued before the Secret has it")
	{
		begin();
		CHECK(read_state(&authority) == 0 && store_state(&authority) == 0);
		api.conflicts = "secrets";
		CHECK(granted_id() == 0 && !is_in_roster());
		api.conflicts = NULL;
		CHECK(granted_id() == FIRST_ID + 1);
	}
	TEST("a damaged Secret is reported, and makes no new cluster")
	{
		patch("{'secrets': {'data': {'ca.json': 'e30='}}}");
		CHECK(admit_nodes() == -EBADMSG && is_in_roster());
	}
}

static const char *holder_after_turn(struct lease *lease, bool is_wanted)
{
	CHECK(lease_update(&pod, lease, is_wanted) == 0);
	return TEXT_AT(api.objects, "leases", "spec", "holderIdentity");
}

int main(void)
{
	log_set_level(LOG_CRIT);
	test_admission();
	TEST("the Lease changes hands once its holder stops renewing it, or gives it up")
	{
		struct lease lease = {};

		patch("{'leases': {'metadata': {'resourceVersion': '1'}, "
		      "'spec': {'holderIdentity': 'other'}}}");
		CHECK(streq(holder_after_turn(&lease, true), "other"));
		lease.changed_ns -= LEASE_S * SECOND_NS;
		patch("{'leases': {'metadata': {'resourceVersion': '2'}}}");
		CHECK(streq(holder_after_turn(&lease, true), "other"));
		lease.changed_ns -= LEASE_S * SECOND_NS;
		CHECK(streq(holder_after_turn(&lease, true), "home") && !lease.is_held);
		CHECK(streq(holder_after_turn(&lease, true), "home") && lease.is_held);
		CHECK(streq(holder_after_turn(&lease, false), "") && !lease.is_held);
	}
	api_end();
	return check_done();
}
