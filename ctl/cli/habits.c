// SPDX-License-Identifier: GPL-2.0
/* Words that operators type out of habit with other tools. */
#include "ctl/cli/command.h"
#include "common/base/util.h"

#define COMMAND_LEN 64

/* Synonyms for the second word of a command. */
static const struct {
	const char *typed;
	const char *word;
} synonyms[] = {
	{"rm", "del"},	    {"remove", "del"}, {"delete", "del"},     {"ls", "list"},
	{"new", "add"},	    {"create", "add"}, {"modify", "set"},     {"change", "set"},
	{"edit", "set"},    {"get", "show"},   {"info", "show"},      {"load", "apply"},
	{"log", "history"}, {"test", "check"}, {"validate", "check"}, {"revert", "rollback"},
};

/* Aliases for whole commands. */
static const struct {
	const char *typed;
	const char *command;
} whole[] = {
	{"ls", "vport list"},	   {"list", "vport list"},    {"vports", "vport list"},
	{"flows", "flow list"},	   {"groups", "group list"},  {"monitor", "watch"},
	{"apply", "policy apply"}, {"check", "policy check"}, {"rollback", "policy rollback"},
	{"ban", "block"},	   {"unban", "unblock"},
};

/* Shorter names of options. One counts only if the command has no option of that name. */
static const struct {
	const char *typed;
	const char *option;
} short_options[] = {{"--group", "--oidc-group"}, {"--out", "--output"}};

#define RULES_ARE_TEXT                                                                         \
	"rules are lines of the policy, such as `ssh: allow in from any to web service ssh`; " \
	"use `dfwctl rule add` and `rule del`, or `dfwctl policy apply FILE`, see dfw-policy(5)"
static const struct {
	const char *word;
	const char *advice;
} advices[] = {
	{"allow", RULES_ARE_TEXT},
	{"deny", RULES_ARE_TEXT},
	{"drop", RULES_ARE_TEXT},
	{"reject", RULES_ARE_TEXT},
	{"limit", RULES_ARE_TEXT},
	{"delete", RULES_ARE_TEXT},
	{"insert", RULES_ARE_TEXT},
	{"enable", "dfw enforces while dfwd's programs are in the kernel: `systemctl enable --now "
		   "dfwd` starts it now and at each boot"},
	{"start", "`systemctl start dfwd` starts dfwd"},
	{"restart", "`systemctl restart dfwd` restarts dfwd; packets are decided meanwhile"},
	{"disable", "`dfwctl shutdown --detach` ends all filtering, and `systemctl disable dfwd` "
		    "keeps dfwd from starting at the next boot"},
	{"stop", "`dfwctl shutdown` ends dfwd while enforcement continues; with --detach nothing "
		 "is filtered any more"},
	{"reload", "`dfwctl policy apply FILE` activates a changed policy; `systemctl reload dfwd` "
		   "reads dfwd's configuration again"},
	{"api status", "`systemctl status dfw-api@default` says whether the API runs"},
	{"cluster list", "`dfwctl cluster status` lists the hosts"},
	{"migrate list", "`dfwctl vport list` shows which vports are moving"},
	{"migrate stop", "`dfwctl migrate rollback NAME` aborts a migration"},
	{"policy list", "`dfwctl policy history` lists the generations, `dfwctl rules` the rules"},
	{"token del", "`dfwctl token revoke` removes a token"},
	{"reset", "`dfwctl policy rollback` activates the previous policy"},
	{"flush",
	 "`dfwctl flow kill` ends flows; `dfwctl policy rollback` activates the previous policy"},
	{"logs", "`dfwctl watch` shows events as they come; `journalctl -u dfwd` shows the log"},
};

const struct command *habit_command(const char *group, const char *word)
{
	char name[COMMAND_LEN];

	if (streq(group, "rule") && (streq(word, "list") || streq(word, "ls")))
		return command_find("rules");
	if (streq(group, "vm") && streq(word, "set"))
		return command_find("vport set");
	for (size_t i = 0; group[0] && i < ARRAY_SIZE(synonyms); i++) {
		snprintf(name, sizeof(name), "%s %s", group, synonyms[i].word);
		if (strcmp(word, synonyms[i].typed) == 0)
			return command_find(name);
	}
	for (size_t i = 0; !group[0] && i < ARRAY_SIZE(whole); i++)
		if (strcmp(word, whole[i].typed) == 0)
			return command_find(whole[i].command);
	return NULL;
}

const char *habit_option(const char *name, size_t len)
{
	for (size_t i = 0; i < ARRAY_SIZE(short_options); i++)
		if (strlen(short_options[i].typed) == len &&
		    strncmp(short_options[i].typed, name, len) == 0)
			return short_options[i].option;
	return NULL;
}

const char *habit_advice(const char *word)
{
	for (size_t i = 0; i < ARRAY_SIZE(advices); i++)
		if (strcmp(word, advices[i].word) == 0)
			return advices[i].advice;
	return NULL;
}
