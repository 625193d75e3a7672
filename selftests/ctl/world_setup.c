// SPDX-License-Identifier: GPL-2.0
/* Checks the commands of an operator's first hour: help and its completion, import, vport adopt and
 * api start. The test plays systemctl, and the hooks that list a manager's machines. */
#define PER_PROCESS thread_local
#include <sys/stat.h>

#include "common/base/arena.h"
#include "selftests/support/dfwd_ctl.h"
#include "ctl/cli/api_probe.h"
#include "selftests/support/world/world.h"

#define DUMP	    "/etc/dfw/rules.v4"
#define IMPORTED    "/etc/dfw/imported.dfw"
#define API_OPTIONS "/etc/default/dfw-api-t"
#define API_FOLDER  "/var/lib/dfw/t/api"
#define OTHERS_PEM  "/etc/dfw/other.pem"

/* ---- The machine ----------------------------------------------------------------------------- */

static char systemctl_calls[512];
static bool restart_fails, api_is_mute;
static const char *libvirt_hook; /* a shell command */

REPLACE(posix_spawnp, int, pid_t *pid, const char *file, void *actions, void *options,
	char *const *words, char *const *environment)
{
	if (!streq(file, "systemctl"))
		return REAL(posix_spawnp)(pid, file, actions, options, words, environment);
	for (size_t i = 1; words[i]; i++) {
		const size_t used = strlen(systemctl_calls);

		snprintf(systemctl_calls + used, sizeof(systemctl_calls) - used, "%s ", words[i]);
	}
	file = restart_fails && streq(words[1], "restart") ? "false" : "true";
	return REAL(posix_spawnp)(pid, file, actions, options, words, environment);
}

/* The answer of the server that systemctl has started. */
int api_probe(const char *endpoint UNUSED)
{
	return api_is_mute ? -ECONNRESET : 0;
}

REPLACE(popen, FILE *, const char *command, const char *mode)
{
	return REAL(popen)(strstr(command, "/libvirt' list") ? libvirt_hook : "true", mode);
}

/* dfwctl looks for the hooks and for dfw-api near its own file. */
REPLACE(readlink, ssize_t, const char *path, char *target, size_t capacity)
{
	if (!streq(path, "/proc/self/exe"))
		return REAL(readlink)(path, target, capacity);
	return snprintf(target, capacity, "selftests/dfwctl");
}

REPLACE(realpath, char *, const char *path, char *resolved)
{
	if (!streq(path, "/proc/self/exe"))
		return REAL(realpath)(path, resolved);
	return strdup("/etc/dfw/dfwctl");
}

/* Runs a command of bash in the root folder of the host's files, and reads its output. */
static bool bash_shows(const char *command, const char *wanted)
{
	_cleanup_free_ char *line =
		host_text("cd %s && bash etc/dfw/script >etc/dfw/printed 2>&1", host->folder);
	const bool done = writes("/etc/dfw/script", command) && system(line) == 0;

	read_printed(PRINTED_FILE);
	return or_show(done && has_words(printed, wanted), command);
}

static bool file_shows(const char *file, const char *wanted)
{
	read_printed(file);
	return or_show(has_words(printed, wanted), file);
}

/* ---- The commands ---------------------------------------------------------------------------- */

static bool fits_screen(const char *text)
{
	int nr_lines = 0;

	for (const char *end; (end = strchr(text, '\n')); text = end + 1)
		if (end - text > 80 || ++nr_lines >= 24)
			return false;
	return true;
}

static void test_help(void)
{
	TEST("the help lists the commands, the commands of a group, and a command's options")
	{
		CHECK(shows("--help", "status *vport add *help --all") && fits_screen(printed));
		CHECK(shows("help --all", "status *vport add *--json*Exit status: 0 done"));
		CHECK(!strstr(printed, "flow list --pairs"));
		CHECK(shows("flow list --pairs --help", "flow list --pairs"));
		CHECK(fails("flow find", 2, "unknown command"));
		CHECK(shows("bridge guard --help x --routed", "bridge guard --routed IF"));
		CHECK(!strstr(printed, "bridge guard BR"));
		CHECK(shows("help --all", "Vports, see*vport add *Uplinks, see*uplink add "));
		CHECK(shows("help uplink", "uplink add IF [--hook HOOK]*list --counters [IF]"));
		CHECK(!strstr(printed, "dfwctl vport"));
		CHECK(shows("vport add --help", "vport add NAME [--dev IF] --mac MAC [--mac ..] "
						"[--ip ADDR ..]*--adopt SECONDS*-j, --json"));
		CHECK(shows("help import",
			    "import FORMAT FILE .. *Needs neither dfwd nor privileges*"
			    "FILE a file of that firewall*-o, --output FILE"));
		CHECK(fails("help nosuch", 2, "unknown command 'nosuch'"));
		CHECK(fails("migrate stop x", 2, "migrate rollback NAME"));
	}
	TEST("an option's shorter name is accepted, but not listed")
	{
		CHECK(does("token add --help --group x") && !strstr(printed, "--group"));
	}
}

static bool dumps(const char *rules)
{
	_cleanup_free_ char *text = host_text("*filter\n:INPUT DROP [0:0]\n%sCOMMIT\n", rules);

	return writes(DUMP, text);
}

#define ACCEPT(port) "-A INPUT -p tcp --dport " port " -j ACCEPT\n"
#define ODD_DROP     "-A INPUT -m u32 --u32 0=1 -j DROP\n"

static void test_import(void)
{
	TEST("an import that would drop a whole service writes nothing, unless that is accepted")
	{
		CHECK(dumps(ODD_DROP ACCEPT("22")));
		CHECK(fails("import iptables --vport vm1 -o " IMPORTED " " DUMP, 1,
			    "rules.v4:3: blocking*--accept blocking"));
		CHECK(fails("import iptables --vport vm1 --accept wider " DUMP, 1, "no policy"));
		CHECK(access(IMPORTED, F_OK) < 0);
		CHECK(shows("import iptables --vport vm1 --accept blocking " DUMP,
			    "default in drop"));
	}
	TEST("--lenient leaves the drop out, so the import is wider")
	{
		CHECK(fails("-j import iptables --vport vm1 --lenient " DUMP, 1,
			    "\"rank\": \"wider\""));
		CHECK(!strstr(printed, "\"policy\""));
		CHECK(shows("import iptables --vport vm1 --lenient --accept wider " DUMP,
			    "#*rules.v4:3: wider*allow in from 0.0.0.0/0 service ssh"));
	}
	TEST("--family and --interface say what the file leaves open")
	{
		CHECK(dumps("-A INPUT -i eth7 -p tcp --dport 22 -j ACCEPT\n"));
		CHECK(shows("import iptables --vport vm1 --interface eth7 --family ipv6 " DUMP,
			    "allow in from ::/0 service ssh"));
	}
	TEST("--add-to keeps the earlier import, and wrong input is refused")
	{
		CHECK(dumps(ACCEPT("22")) &&
		      does("import iptables --vport vm1 -o " IMPORTED " " DUMP));
		CHECK(!strstr(printed, "tier") && dumps(ACCEPT("80")));
		CHECK(does("import iptables --vport vm2 --add-to " IMPORTED " -o " IMPORTED
			   " " DUMP));
		CHECK(fails("import iptables --add-to " IMPORTED " " DUMP, 2, "give --vport"));
		CHECK(fails("import openstack --verify " DUMP, 2, "is for the formats"));
		CHECK(fails("import openstack " DUMP, 2, "rules.v4:1:1"));
		CHECK(fails("import pf " DUMP, 2, "is not a format"));
	}
	TEST("a rule of OpenStack gets its address group from a later file")
	{
		CHECK(writes(DUMP, "{\"security_groups\": [{\"id\": \"g\", \"stateful\": true,"
				   "\"security_group_rules\": [{\"id\": \"r\", \"direction\": "
				   "\"ingress\", \"ethertype\": \"IPv4\", "
				   "\"remote_address_group_id\": \"a\"}]}]}"));
		CHECK(writes(DUMP ".2", "[{\"ID\": \"a\", \"Addresses\": [\"192.0.2.0/24\", "
					"\"2001:db8::/32\", \"10.0.0.1/32\"]}]"));
		CHECK(shows("import openstack " DUMP " " DUMP ".2",
			    "allow in from 10.0.0.1, 192.0.2.0/24"));
		CHECK(!strstr(printed, "2001:db8") && dumps(ACCEPT("80")));
	}
	TEST("an output that is a pipe stays one: a policy goes into it, and a secret does not")
	{
		_cleanup_arena_ struct arena texts = {};
		const char *path = arena_printf(&texts, "%s/pipe", host->folder);
		_cleanup_close_ int fd = -1;
		char got[4096] = "";
		struct stat node;

		if (mkfifo(path, 0600) == 0)
			fd = open(path, O_RDWR | O_NONBLOCK);
		CHECK(does(arena_printf(&texts, "import iptables --vport vm1 -o %s " DUMP, path)));
		CHECK(read(fd, got, sizeof(got) - 1) > 0 && strstr(got, "service http"));
		CHECK(fails(arena_printf(&texts, "cluster invite h9 --output %s", path), 2,
			    "not a regular file"));
		CHECK(lstat(path, &node) == 0 && S_ISFIFO(node.st_mode));
	}
}

#define ADDRESSES(n) " --mac 02:00:00:00:77:0" #n " --ip 10.77.0." #n
#define MACHINE(n)   "echo vm" #n " --dev tap" #n ADDRESSES(n) " --adopt 0;"

static void test_adopt(void)
{
	libvirt_hook = MACHINE(1) MACHINE(2);
	TEST("`vport adopt` adds no vport without --yes, or without a policy")
	{
		CHECK(dfwd_start() && shows("vport adopt", "vm1 --dev tap1*vm2 --dev tap2"));
		CHECK(fails("vport adopt --yes", 2, "there is no policy yet"));
		CHECK(does("policy apply " IMPORTED));
		CHECK(shows("-j vport adopt", "{'proposed':[{'name':'vm1'},{}],'added':[]}"));
		CHECK(reaches(20, 1, 80));
	}
	TEST("the adopted machines get the imported rules")
	{
		CHECK(shows("-j vport adopt --yes", "{'added':['vm1','vm2']}"));
		CHECK(reaches(20, 1, 22) && !reaches(20, 1, 80));
		CHECK(reaches(20, 2, 80) && !reaches(20, 2, 22));
	}
	TEST("--network applies to the new vports, and a manager that fails is no success")
	{
		libvirt_hook = MACHINE(3) "false";
		CHECK(fails("vport adopt --yes", 1, "libvirt cannot list") && reaches(20, 3, 80));
		libvirt_hook = MACHINE(3);
		CHECK(shows("vport adopt --yes --network blue", "+ vm3"));
		CHECK(shows("vport show vm3", "networks blue"));
		libvirt_hook = "true";
		CHECK(shows("vport adopt", "each running machine has a vport"));
	}
}

static void test_api_unit(void)
{
	TEST("`api start` saves its options for the unit, starts it and enables it")
	{
		CHECK(fails("api start", 1, "install the package dfw-api"));
		CHECK(writes("/etc/dfw/dfw-api", "") && chmod("/etc/dfw/dfw-api", 0700) == 0);
		CHECK(mkdir("/run/systemd/system", 0700) == 0);
		CHECK(shows(
			"api start [::1]:8443 --cert /etc/passwd --oidc-issuer https://idp/realm",
			"are at https://[::1]:8443/*redirect URI"));
		CHECK(has_words(systemctl_calls, "restart dfw-api@t --quiet enable dfw-api@t"));
		CHECK(file_shows(API_OPTIONS, "OPTIONS=[::1]:8443 --cert /etc/passwd "
					      "--oidc-issuer https://idp/realm "));
	}
	TEST("options that are wrong, or with which the unit fails, leave the previous ones")
	{
		CHECK(fails("api start --key /etc/passwd", 2, "--key needs --cert"));
		CHECK(fails("api start --cert /nonexistent", 2, "/nonexistent"));
		CHECK(fails("api start --cert /tmp/.", 2, "cannot read home or temporary"));
		CHECK(fails("api start --cert /etc/passwd --proxy-header $USER", 2,
			    "systemd would"));
		restart_fails = true;
		*systemctl_calls = '\0';
		CHECK(fails("api start :1 --cert /etc/passwd", 1, "keeps the previous ones"));
		CHECK(has_words(systemctl_calls, "restart dfw-api@t restart dfw-api@t"));
		CHECK(file_shows(API_OPTIONS, "OPTIONS=[::1]:8443"));
		restart_fails = false;
	}
	TEST("a unit that is active but answers no request has not started")
	{
		api_is_mute = true;
		CHECK(fails("api start :2 --cert /etc/passwd", 1, "keeps the previous ones"));
		CHECK(file_shows(API_OPTIONS, "OPTIONS=[::1]:8443"));
		api_is_mute = false;
	}
	TEST("`api stop` stops the unit, also for the next boot")
	{
		CHECK(does("api stop") && has_words(systemctl_calls, "disable --now dfw-api@t"));
	}
}

static void test_api_certificates(void)
{
	TEST("one CA certifies this host and another, each for its own names, as servers only")
	{
		_cleanup_free_ char *script = NULL;
		struct stat file;

		CHECK(shows("-j api start --name fw.example",
			    "{'url':'https://fw.example:9443','ca':'" API_FOLDER "/ca.pem'}"));
		CHECK(does("api certificate " OTHERS_PEM " --name b.example --name 2001:db8::2"));
		CHECK(stat(OTHERS_PEM, &file) == 0 && (file.st_mode & 0777) == 0600);
		script = host_text("set -e; for file in ." API_FOLDER "/server.pem ." OTHERS_PEM
				   "; do\n"
				   "  grep -c 'PRIVATE KEY' $file\n"
				   "  openssl x509 -in $file -noout -ext "
				   "basicConstraints,subjectAltName,extendedKeyUsage\n"
				   "done\n"
				   "openssl verify -x509_strict -attime %lld -CAfile ." API_FOLDER
				   "/ca.pem ." API_FOLDER "/server.pem "
				   "." OTHERS_PEM,
				   (long long)time(NULL));
		CHECK(bash_shows(
			script, "2 *CA:FALSE*DNS:fw.example, DNS:world, DNS:localhost*Server "
				"Authentication 2 *"
				"Name: DNS:b.example, IP Address:2001:DB8:0:0:0:0:0:2 X509*OK*OK"));
	}
	TEST("a CA whose key is damaged or missing is named, and is not replaced")
	{
		CHECK(file_replace(API_FOLDER "/api-ca.key", "junk", 4) == 0);
		CHECK(fails("api certificate " OTHERS_PEM " --name b", 1,
			    "api-ca.pem and its key"));
		CHECK(unlink(API_FOLDER "/api-ca.key") == 0);
		CHECK(fails("api certificate " OTHERS_PEM " --name b", 1, "api-ca.key: No such"));
	}
}

int main(void)
{
	world_is_sleepy = true;
	host_begin();
	test_help();
	test_import();
	if (access("/usr/bin/python3", X_OK) == 0)
		test_adopt();
	else
		puts("# `vport adopt` is not tested: python3 is missing");
	test_api_unit();
	if (access("/usr/bin/openssl", X_OK) == 0)
		test_api_certificates();
	else
		puts("# the API's certificates are not tested: openssl is missing");
	return host_end();
}
