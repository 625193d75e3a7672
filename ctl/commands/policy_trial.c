// SPDX-License-Identifier: GPL-2.0
/* The author and comment of a policy, and commit-confirms, which roll back unless they are
 * confirmed. */
#include <pwd.h>
#include <stdio.h>
#include <string.h>

#include "file.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "policy_file.h"
#include "policy_trial.h"
#include "ctl/cli/value.h"

#define LOGIN_UID "/proc/self/loginuid"

/* Returns the name of the login user, even after sudo or su. */
static const char *user_name(void)
{
	const char *sudo = getenv("SUDO_USER");
	_cleanup_free_ char *text = NULL;
	const struct passwd *entry = NULL;
	size_t bytes;

	/* Without a login the id is (uid_t)-1. */
	if (file_read(LOGIN_UID, 32, &text, &bytes) == 0 && strcmp(text, "4294967295") != 0)
		entry = getpwuid((uid_t)strtoul(text, NULL, 10));
	if (!entry && sudo && sudo[0])
		return sudo;
	if (!entry)
		entry = getpwuid(getuid());
	return entry ? entry->pw_name : "?";
}

static enum exit_status add_previous(const struct invocation *call, json_t *pending)
{
	_cleanup_json_ json_t *active = NULL;
	unsigned int generation = 0;
	enum exit_status status = generation_active(call, &generation);

	if (status != EXIT_DONE)
		return status;
	if (!generation) {
		complain("%s: --confirm: there is no earlier policy to roll back to",
			 call->command->name);
		return EXIT_INPUT;
	}
	status = bundle_active(call, &active);
	if (status != EXIT_DONE)
		return status;
	/* Never roll back to a policy that is itself unconfirmed. */
	if (bundle_unconfirmed(active))
		json_object_set(pending, "former",
				json_object_get(json_object_get(active, "confirm"), "former"));
	else
		json_object_set_new(pending, "former",
				    json_pack("{s:O*, s:O, s:O*, s:O, s:O}", "started",
					      json_object_get(active, "started"), "generation",
					      json_object_get(active, "generation"), "applied_at",
					      json_object_get(active, "applied_at"), "main",
					      json_object_get(active, "main"), "files",
					      json_object_get(active, "files")));
	return EXIT_DONE;
}

enum exit_status confirm_notes(const struct invocation *call, json_t *bundle)
{
	const char *confirm = given_value(call, "--confirm");
	const char *comment = given_value(call, "--comment");
	char host[65] = "?";
	json_t *pending;

	gethostname(host, sizeof(host) - 1);
	json_object_set_new(bundle, "who", json_sprintf("%s@%s", user_name(), host));
	if (comment)
		json_object_set_new(bundle, "comment", json_string(comment));
	if (!confirm)
		return EXIT_DONE;
	pending = json_pack("{s:I}", "seconds", (json_int_t)duration_value_ms(confirm) / 1000);
	json_object_set_new(bundle, "confirm", pending);
	return add_previous(call, pending);
}

void confirm_print(const struct invocation *call)
{
	const char *confirm = given_value(call, "--confirm");

	if (confirm)
		printf("the policy is rolled back in %s unless you run `dfwctl policy confirm`\n",
		       confirm);
}
