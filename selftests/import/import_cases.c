// SPDX-License-Identifier: GPL-2.0
/*
 * Imports the cases in selftests/data/imports/, and compares the policies and diagnostics with
 * those that are recorded there. DFW_RECORD=1 records them anew; read the diff. A file has these
 * lines:
 *
 *	=== FORMAT OPTION..	begins a rule set; see take_option()
 *	--- PATH		begins one of its files, whose text follows; in JSON, ' stands for "
 *	? TEXT			imports it with TEXT in place of $CASE; " ;; " is a line break
 *	> LINE			a line of the result that the rule set's first case lacks
 *	< LINE			a line of the first case's result that this case lacks
 *	// TEXT			a comment
 */
#include <fcntl.h>
#include <ftw.h>
#include <linux/capability.h>
#include <sys/prctl.h>

#include "selftests/support/check.h"
#include "import/proxmox.h"
#include "import/netns.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "selftests/support/recorded.h"

struct rule_set {
	const char *heading;
	struct string_list paths, texts;
	struct string_list first_result;
};

/* One import of a rule set. */
struct run {
	struct firewall firewall;
	struct string_list interfaces;
	struct string_list result;
	bool verifies, nftables, shows_loads;
	const char *other_policy; /* verified in place of the imported one */
};

/* A sandbox ends by _exit(), which would lose its counts in `make coverage`. */
void __gcov_exit(void) __attribute__((weak));
void _exit(int status)
{
	if (__gcov_exit)
		__gcov_exit();
	_Exit(status);
}

static int remove_entry(const char *path, const struct stat *status, int kind, struct FTW *walk)
{
	(void)status;
	(void)kind;
	return walk->level ? remove(path) : 0;
}

static void take_option(struct run *run, const char *word)
{
	if (strncmp(word, "vport=", 6) == 0)
		run->firewall.vport = word + 6;
	else if (streq(word, "lenient"))
		run->firewall.lenient = true;
	else if (streq(word, "add-to"))
		run->firewall.earlier = text_of("earlier.dfw");
	else if (streq(word, "verify"))
		run->verifies = true;
	else if (streq(word, "verify-other"))
		run->other_policy = text_of("other.dfw");
	else if (streq(word, "loads"))
		run->shows_loads = true;
	else if (streq(word, "nftables"))
		run->nftables = true;
	else if (*word)
		ADD(&run->interfaces, "%s", word);
}

/* Reads the files of Proxmox VE as dfw-follow does. */
static void read_followed(struct run *run, const char *kind)
{
	const struct proxmox_files files = {
		.cluster = text_of("cluster.fw"),
		.sdn = text_of("sdn"),
		.own = text_of("own.fw"),
		.id = streq(kind, "nic") ? "100" : "host",
		.network = "10.5.0.0/24",
		.nftables = run->nftables,
		.max_rules = 20,
	};
	struct firewall *firewall = &run->firewall;
	struct proxmox_nic nic;

	if (streq(kind, "nic")) {
		nic = read_proxmox_nic(
			firewall, &files, 0,
			"firewall=1,hwaddr=02:00:00:00:00:01,ip=10.0.0.7/24,ip6=auto");
		ADD(&run->result, "filtered %d, macfilter %d, radv %d, dhcp %d, ips %d",
		    nic.filtered, nic.macfilter, nic.radv, nic.dhcp, nic.ips);
	} else if (streq(kind, "node")) {
		ADD(&run->result, "filtered %d",
		    read_proxmox_node(firewall, &files, "vmbr0",
				      "[RULES]\nIN SSH(ACCEPT) -source +management\n"));
		ADD(&run->result, "local_network %s",
		    string_or(proxmox_alias(firewall, files.cluster, "local_network"), "-"));
	} else {
		ADD(&run->result, "filtered %d",
		    read_proxmox_forward(firewall, &files, streq(kind, "forward")));
	}
}

static int read_format(struct run *run, const char *format, const struct string_list *paths)
{
	struct firewall *firewall = &run->firewall;
	_cleanup_json_ json_t *root = NULL;
	size_t nr = paths->nr;

	if (strstr(paths->items[nr - 1], ".dfw"))
		nr--;
	if (streq(format, "iptables"))
		return read_iptables(firewall, paths->items, nr);
	if (streq(format, "nft"))
		return read_nft(firewall, paths->items[0]);
	if (streq(format, "ufw"))
		return read_ufw(firewall, "ufw");
	if (streq(format, "proxmox"))
		return read_proxmox(firewall, "pve");
	if (word_listed("nic node forward vnet", format)) {
		read_followed(run, format);
		return 0;
	}
	root = json_load_file(paths->items[0], 0, NULL);
	if (!CHECK(root))
		return fail(-EINVAL, "the case is not JSON");
	if (streq(format, "nsx"))
		return read_nsx_json(firewall, "nsx", root);
	return read_openstack_json(firewall, "openstack", root);
}

/* Adds the lines of a policy, with each group and each service on a single line. */
static void add_policy(struct string_list *result, char *policy)
{
	const char *line;

	while ((line = strsep(&policy, "\n"))) {
		const bool defines =
			strncmp(line, "group", 5) == 0 || strncmp(line, "service", 7) == 0;

		while (defines && !strchr(line, '}'))
			line = TEXT("%s %s", line, replaced(strsep(&policy, "\n"), "\t", ""));
		if (*line && *line != '}')
			ADD(result, "%s", line + strspn(line, "\t"));
	}
}

static void add_verification(struct run *run, const char *policy)
{
	const struct verification *verified = verify_import(&run->firewall, policy);

	/* The wording of the error depends on the version of the original's program. */
	if (!verified) {
		CHECK(strstr(failure_text(-EIO), "99999"));
		ADD(&run->result, "error: %s", string_or(strrchr(failure_text(-EIO), '('), ""));
		return;
	}
	ADD(&run->result, "%u flows, %u pass", verified->flows, verified->passed);
	list_for_each (difference, &verified->differences)
		ADD(&run->result, "only the %s passes %s (%s)",
		    enum_name(&type_wider_side, difference->passes), difference->flow,
		    difference->rule);
}

static struct string_list import_case(const struct rule_set *set, const char *variant)
{
	char *words = TEXT("%s", replaced(set->heading, "$CASE", variant));
	const char *format = strsep(&words, " ");
	_cleanup_free_ char *policy = NULL, *error = NULL;
	struct run run = {};
	struct firewall *firewall = &run.firewall;
	struct string_list paths = {};

	for (size_t i = 0; i < set->paths.nr; i++) {
		char *text = TEXT("%s", replaced(set->texts.items[i], "$CASE", variant));
		const char *path =
			ADD(&paths, "%s", replaced(set->paths.items[i], "$CASE", variant));

		for (char *quote = text; strstr(path, ".json") && (quote = strchr(quote, '\''));)
			*quote = '"';
		put_file(path, text);
	}
	while (words)
		take_option(&run, strsep(&words, " "));
	if (interfaces_declare(firewall, run.interfaces.items, run.interfaces.nr) < 0 ||
	    read_format(&run, format, &paths) < 0)
		ADD(&run.result, "error: %s", failure_text(-EINVAL));
	else
		policy = write_policy(firewall, &error);
	if (error || firewall->refusal)
		ADD(&run.result, "refused: %s", string_or(firewall->refusal, error));
	if (policy && (run.verifies || run.other_policy))
		add_verification(&run, string_or(run.other_policy, policy));
	else
		add_policy(&run.result, policy);
	list_for_each (one, &firewall->diagnostics)
		ADD(&run.result, "%s: %s: %s", one->place, enum_name(&type_rank, one->rank),
		    one->text);
	list_for_each (step, &firewall->loads)
		if (run.shows_loads)
			ADD(&run.result, "%s <<< \"%s\"", step->command,
			    replaced(step->input, "\n", " ;; "));
	firewall_free(firewall);
	return run.result;
}

static void take_line(const char *line, FILE *out)
{
	static struct rule_set set;

	if (strncmp(line, "=== ", 4) == 0) {
		nftw(".", remove_entry, 8, FTW_DEPTH | FTW_PHYS);
		set = (struct rule_set){.heading = line + 4};
	} else if (strncmp(line, "--- ", 4) == 0) {
		ADD(&set.paths, "%s", line + 4);
		ADD(&set.texts, "%s", "");
	} else if (*line == '?') {
		const struct string_list result =
			import_case(&set, replaced(line + strspn(line, "? "), " ;; ", "\n"));

		write_difference(out, &set.first_result, &result);
		if (!set.first_result.nr)
			set.first_result = result;
	} else {
		const char **text = &set.texts.items[set.texts.nr - 1];

		*text = TEXT("%s%s\n", *text, line);
	}
}

/* --verify needs namespaces, tun devices and netfilter's programs. */
static bool can_verify(void)
{
	return access("/dev/net/tun", W_OK) == 0 &&
	       system("PATH=$PATH:/usr/sbin; command -v iptables-restore >/dev/null && "
		      "unshare -rn nft list ruleset && "
		      "unshare -rn sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'") == 0;
}

int main(void)
{
	static const char *const formats[] = {"generators", "iptables", "nft",	    "ufw",
					      "proxmox",    "nsx",	"openstack"};
	_cleanup_free_ char *folder = realpath("selftests/data/imports", NULL);
	char scratch[] = "/tmp/dfw-import-XXXXXX", name[100];

	if (!CHECK(folder && mkdtemp(scratch) && chdir(scratch) == 0))
		return check_done();
	for (size_t i = 0; i < ARRAY_SIZE(formats); i++) {
		snprintf(name, sizeof(name), "%s: each case gives its policy and diagnostics",
			 formats[i]);
		TEST(name)
		{
			check_recorded(folder, formats[i], take_line);
		}
	}
	/* Without CAP_BPF, --verify starts no dfwd, and root gets the same results as any user. */
	prctl(PR_CAPBSET_DROP, CAP_BPF);
	if (can_verify()) {
		TEST("--verify finds the differences, and names the true error")
		{
			check_recorded(folder, "verify", take_line);
		}
	} else {
		printf("ok %u - --verify # SKIP needs nft, tun devices and user namespaces "
		       "with writable sysctls\n",
		       ++check_state.nr);
	}
	nftw(scratch, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
	rmdir(scratch);
	return check_done();
}
