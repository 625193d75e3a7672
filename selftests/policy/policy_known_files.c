// SPDX-License-Identifier: GPL-2.0
/* Checks that the parser skips the files that it knows. The twin is a parse of all files. */
#include "selftests/support/check.h"
#include "common/system/sandbox.h"
#include "policy/language/parse_job.h"
#include "common/base/util.h"
#include "libdfw/model/policy/parsed_policy.h"
#include "libdfw/model/policy/zones.h"
#include "policy/compile/tables_codec.h"
#include "policy/language/rule_ids.h"

#define TIERS "tier a applied-to tag a { old: allow }\ntier b applied-to tag b { }\n"

enum { FILES = 5, VERSIONS = 5 };

static const char *const names[FILES] = {"etc/./main", "etc/more", "/dfw-follow/f", "/dfw-tenant/a",
					 "/dfw-tenant/b"};
/* The first two versions of all files go together. Others may collide, or have errors. */
static const char *const versions[FILES][VERSIONS] = {
	{"group g { 10.0.0.1-10.0.0.9 } # why\ninclude \"more\"\n" TIERS "default in reject log",
	 "include \"/dfw-follow/f\"\n" TIERS "include \"more\"\ngroup g { tag x, not vport y }",
	 "first: allow\ninclude \"more\"\nlast: drop for 1h\ngroup g { }",
	 "include \"more\"; default drop\n" TIERS, "include \"more\"; include \"more\""},
	{"service s { tcp 1-9, icmp-echo }; profile p { monitor on }",
	 "service s { udp 53 }; default out allow; tier m { r: allow on-change kill }",
	 "middle: allow service ssh", "{\"groups\": []}", "tier m { }; loose: drop"},
	{"tier f { r: allow out to fqdn \"*.example.org\" service https server-name }",
	 "group f-g { }", "group a-g { }", "", "tier f {"},
	{"group a-g { tag k=v }; tier a delegated { r: allow from a-g, g service s }",
	 "tier a { r: drop for 2h }", "tier a {", "tier a { }; default in allow",
	 "tier a { }; include \"/dfw-follow/f\""},
	{"tier b { r: allow out to fqdn \"a*.example.org\" }", "tier b { }", "r: allow",
	 "group a-g { }; tier b { }", "tier a { r: drop for 2h }"},
};

static struct policy_source files[FILES];
static struct policy *active;

static void choose(size_t file, size_t version)
{
	const char *text = versions[file][version];

	files[file] = (struct policy_source){names[file], text, strlen(text)};
}

/* Returns the policy or NULL. *reply gets its whole model, or the errors. */
static struct policy *parse(const struct known_files *known, struct encoded *reply)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	struct parse_job job = {names[0], {files, FILES, FILES}, .known = known, .errors = &errors};

	parse_job_run(&job);
	if (reply)
		CHECK(codec_encode(parse_job_code_reply, &job, reply) == 0);
	return job.policy;
}

/* Returns how many files were parsed, or -1 if the policy has errors. */
static int apply(void)
{
	_cleanup_(encoded_free) struct encoded got = {}, wanted = {};
	struct policy *next = parse(policy_known_files(active), &got);

	policy_free(parse(NULL, &wanted));
	CHECK(got.bytes == wanted.bytes && memcmp(got.data, wanted.data, got.bytes) == 0);
	if (!next)
		return -1;
	policy_free(active);
	active = next;
	return (int)active->known.nr_parsed;
}

static void count_changes(void)
{
	for (size_t i = 0; i < FILES; i++)
		choose(i, 0);
	CHECK(apply() == FILES);
	CHECK(apply() == 0 && active->nr_rules == 3);
	for (size_t i = 0; i < FILES; i++) {
		choose(i, 1);
		CHECK(apply() == 1);
	}
}

static void attempt(struct sandbox_task *task, const struct policy *earlier)
{
	sandbox_task_enter(task);
	policy_free(parse(policy_known_files(earlier), NULL));
	sandbox_task_leave();
}

static struct policy *load_saved(void)
{
	return parsed_policy_load(&(struct parse_job){names[0], .files = {files, FILES, FILES}});
}

static bool has_saved_policy(void)
{
	_cleanup_policy_ struct policy *policy = load_saved();

	return policy != NULL;
}

static bool saved_equals_parsed(void)
{
	_cleanup_(encoded_free) struct encoded got = {}, wanted = {};
	_cleanup_policy_ struct policy *policy = load_saved();
	struct parse_job job = {.policy = policy, .errors = &(struct policy_errors){}};

	policy_free(parse(NULL, &wanted));
	return policy && codec_encode(parse_job_code_reply, &job, &got) == 0 &&
	       got.bytes == wanted.bytes && memcmp(got.data, wanted.data, got.bytes) == 0;
}

static void test_saved_policy(const char *path)
{
	parsed_policy_use(path);
	TEST("the saved form of a policy equals a new parse of its texts")
	{
		CHECK(apply() >= 0 && !has_saved_policy());
		CHECK(parsed_policy_save(path, active) == 0 && saved_equals_parsed());
	}
	TEST("it is not taken for other texts, nor for other names of the same texts")
	{
		for (size_t i = 0; i < FILES; i++) {
			const struct policy_source saved = files[i];

			files[i].bytes--;
			CHECK(!has_saved_policy());
			files[i] = (struct policy_source){"other", saved.text, saved.bytes};
			CHECK(!has_saved_policy());
			files[i] = saved;
		}
		CHECK(has_saved_policy());
	}
	TEST("a file that is cut short is not used")
	{
		for (off_t bytes = (off_t)active->known.output.bytes - 1; bytes >= 0; bytes -= 97)
			CHECK(truncate(path, bytes) == 0 && !has_saved_policy());
	}
}

static void code_for_compiler(struct codec *codec, void *policy)
{
	codec_compile_input(codec, &(struct compile_input){.policy = policy}, false);
}

/* A shallow copy is always encoded anew. */
static bool compiler_gets_model(void)
{
	_cleanup_(encoded_free) struct encoded got = {}, wanted = {};
	struct policy copy = *active;

	return active->known.output.bytes && codec_encode(code_for_compiler, active, &got) == 0 &&
	       codec_encode(code_for_compiler, &copy, &wanted) == 0 && got.bytes == wanted.bytes &&
	       memcmp(got.data, wanted.data, got.bytes) == 0;
}

static void test_compilers_input(void)
{
	struct u64_entry displaced = {"m/r", 5};

	TEST("the compiler gets the parser's message only while that describes the policy")
	{
		for (size_t i = 0; i < FILES; i++)
			choose(i, i == 1);
		CHECK(apply() >= 0 && compiler_gets_model());
		policy_keep_ids(active, &(struct u64_map){.items = &displaced, .nr = 1});
		CHECK(policy_rule_by_id(active, 5) && compiler_gets_model());
		choose(3, 1);
		CHECK(apply() >= 0 && policy_set_time(active, &host_zones, 1, 100000));
		CHECK(compiler_gets_model());
	}
}

int main(int argc, char **argv)
{
	char path[] = "/tmp/dfw-parsed-XXXXXX";

	(void)argc;
	sandbox_init(argv);
	TEST("a new sandbox parses only the file that has changed")
	{
		count_changes();
	}
	TEST("a task does not start over because other files have become known")
	{
		struct sandbox_task task = {.limits = SANDBOX_DEFAULT_LIMITS, .interrupt = -1};

		attempt(&task, NULL);
		attempt(&task, active);
		CHECK(task.nr_outdated == 0);
		choose(0, 0);
		attempt(&task, active);
		CHECK(task.nr_outdated == 1);
		sandbox_task_free(&task);
	}
	close(mkstemp(path));
	test_saved_policy(path);
	unlink(path);
	test_compilers_input();
	TEST("random changes give the same model and errors as a parse of all files")
	{
		int nr_valid = 0;

		sandbox_bypass(true);
		for (int i = 0; i < 2000; i++) {
			const size_t file = (size_t)random() % FILES;

			choose(file, (size_t)random() % VERSIONS);
			if (apply() >= 0)
				nr_valid++;
		}
		CHECK(nr_valid > 200 && nr_valid < 1800);
	}
	policy_free(active);
	return check_done();
}
