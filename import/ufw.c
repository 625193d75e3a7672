// SPDX-License-Identifier: GPL-2.0
/* Reads /etc/ufw: several files of iptables rules, which ufw links into its own chains. See
 * ufw-framework(8). */
#include <errno.h>
#include <string.h>

#include "common/base/file.h"
#include "import/firewall.h"
#include "common/base/util.h"

/* The chains that ufw-init makes before it reads the files. %1$s is "" or "6". %2$s is a hook's
 * name, and %3$s that name in lower case. %4$s is ufw's policy, and %5$s that of iptables. %6$s
 * comments the line out unless the policy is to reject. */
static const char chains[] = ":%2$s %5$s\n"
			     ":ufw%1$s-before-logging-%3$s -\n"
			     ":ufw%1$s-before-%3$s -\n"
			     ":ufw%1$s-after-%3$s -\n"
			     ":ufw%1$s-after-logging-%3$s -\n"
			     ":ufw%1$s-reject-%3$s -\n"
			     ":ufw%1$s-skip-to-policy-%3$s -\n"
			     ":ufw%1$s-user-%3$s -\n"
			     ":ufw%1$s-user-logging-%3$s -\n"
			     ":ufw%1$s-logging-deny -\n"
			     ":ufw%1$s-logging-allow -\n"
			     ":ufw%1$s-user-limit -\n"
			     ":ufw%1$s-user-limit-accept -\n"
			     "-A %2$s -j ufw%1$s-before-logging-%3$s\n"
			     "-A %2$s -j ufw%1$s-before-%3$s\n"
			     "-A %2$s -j ufw%1$s-after-%3$s\n"
			     "-A %2$s -j ufw%1$s-after-logging-%3$s\n"
			     "-A %2$s -j ufw%1$s-reject-%3$s\n"
			     "-A ufw%1$s-skip-to-policy-%3$s -j %4$s\n"
			     "%6$s-A ufw%1$s-reject-%3$s -j REJECT\n";

static const struct {
	const char *name;
	const char *small;
	const char *setting;
	const char *initial;
} hooks[] = {
	{"INPUT", "input", "DEFAULT_INPUT_POLICY=", "DROP"},
	{"OUTPUT", "output", "DEFAULT_OUTPUT_POLICY=", "ACCEPT"},
	{"FORWARD", "forward", "DEFAULT_FORWARD_POLICY=", "DROP"},
};

/* Returns the last value of a shell variable in `text`, or `initial`. */
static const char *ufw_setting(struct firewall *firewall, const char *text, const char *name,
			       const char *initial)
{
	for (const char *line = text; line; line = strchr(line, '\n')) {
		if (*line == '\n')
			line++;
		line += strspn(line, " \t");
		if (begins_with(line, "export "))
			line += strlen("export ");
		if (strncmp(line, name, strlen(name)) == 0) {
			line += strlen(name);
			line += strspn(line, "\"'");
			initial =
				import_text(firewall, "%.*s", (int)strcspn(line, "\"' \t\n"), line);
		}
	}
	return initial;
}

static void read_ufw_part(struct firewall *firewall, const char *name, uint8_t family,
			  const char *text)
{
	read_iptables_text(firewall, name, family,
			   import_text(firewall, "*filter\n%s\nCOMMIT\n", text), true);
}

static int read_ufw_file(struct firewall *firewall, const char *folder, const char *name,
			 uint8_t family)
{
	const char *path = import_text(firewall, "%s/%s%s.rules", folder, name,
				       family == FAMILY_V6 ? "6" : "");
	_cleanup_free_ char *text = NULL;
	size_t nr;

	if (import_read(path, IMPORT_MAX_BYTES, &text, &nr) < 0)
		return -EINVAL;
	/* ufw writes its chains into this file even if it has no rules. */
	if (streq(name, "user") && !text[strspn(text, " \t\n")])
		diagnose(
			firewall, RANK_WIDER, path,
			"is empty, as ufw never writes it, so rules that drop may be lost: copy it "
			"again");
	read_iptables_text(firewall, path, family, arena_strdup(&firewall->arena, text), true);
	return 0;
}

static int read_family(struct firewall *firewall, const char *folder, const char *settings,
		       uint8_t family)
{
	static const char *const files[] = {"before", "after", "user"};
	const char *suffix = family == FAMILY_V6 ? "6" : "";

	for (size_t i = 0; i < ARRAY_SIZE(hooks); i++) {
		const char *policy =
			ufw_setting(firewall, settings, hooks[i].setting, hooks[i].initial);
		const char *chain_policy = policy, *comment_mark = "#";

		if (streq(policy, "REJECT")) {
			chain_policy = "DROP";
			comment_mark = "";
		}
		read_ufw_part(firewall, "ufw", family,
			      import_text(firewall, chains, suffix, hooks[i].name, hooks[i].small,
					  policy, chain_policy, comment_mark));
	}
	for (size_t i = 0; i < ARRAY_SIZE(files); i++)
		if (read_ufw_file(firewall, folder, files[i], family) < 0)
			return -EINVAL;
	for (size_t i = 0; i < ARRAY_SIZE(hooks); i++)
		read_ufw_part(firewall, "ufw", family,
			      import_text(firewall, "-A ufw%s-before-%s -j ufw%s-user-%s\n", suffix,
					  hooks[i].small, suffix, hooks[i].small));
	return 0;
}

/* ufw runs this script if it is executable, and the script may add any rules. */
static void diagnose_init_script(struct firewall *firewall, const char *path)
{
	if (access(path, X_OK) == 0)
		diagnose(firewall, RANK_WIDER, path,
			 "left out, though it may drop: import the output of iptables-save");
}

int read_ufw(struct firewall *firewall, const char *folder)
{
	const char *path = import_text(firewall, "%s/../default/ufw", folder);
	_cleanup_free_ char *settings = NULL;
	_cleanup_free_ char *switches = NULL;
	size_t nr;

	if (import_read(path, IMPORT_MAX_BYTES, &settings, &nr) < 0)
		diagnose(firewall, RANK_WIDER, path,
			 "cannot be read: ufw's defaults are assumed, which allow all outbound "
			 "flows");
	path = import_text(firewall, "%s/ufw.conf", folder);
	if (import_read(path, IMPORT_MAX_BYTES, &switches, &nr) == 0 &&
	    strcasecmp(ufw_setting(firewall, switches, "ENABLED=", "no"), "yes") != 0)
		diagnose(firewall, RANK_NARROWER, path,
			 "ufw is not enabled and passes everything, but the policy has its rules");
	diagnose_init_script(firewall, import_text(firewall, "%s/before.init", folder));
	diagnose_init_script(firewall, import_text(firewall, "%s/after.init", folder));
	if (read_family(firewall, folder, settings, FAMILY_V4) < 0)
		return -EINVAL;
	if (strcasecmp(ufw_setting(firewall, settings, "IPV6=", "yes"), "yes") != 0)
		return 0;
	return read_family(firewall, folder, settings, FAMILY_V6);
}
