// SPDX-License-Identifier: GPL-2.0
/*
 * Checks that a restore brings back what is lost, and takes back nothing that is newer than the
 * backup. h0 is alone at first. It then founds a cluster, whose keys and certificates change.
 */
#define PER_PROCESS thread_local
#include <sys/stat.h>

#include "common/base/arena.h"
#include "server/access/access.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"

#define STATE	    "/var/lib/dfw/t"
#define CONFIG	    "/etc/dfw/t.conf"
#define EARLY	    "/etc/dfw/early.tgz"
#define BACKUP	    "/etc/dfw/backup.tgz"
#define FORGED	    "/etc/dfw/forged.tgz"
#define HANDED	    "/etc/dfw/handed" /* a file that another host has written */
#define DAY	    86400
#define ALLOW(port) "default in drop\nr: allow in service tcp " port "\n"

/* Runs a shell command in the root folder of the host's files. */
static bool shell(const char *command)
{
	_cleanup_free_ char *line = host_text("cd %s && %s", host->folder, command);

	fflush(stdout);
	return system(line) == 0;
}

static mode_t mode_of(const char *path)
{
	struct stat file;

	return stat(path, &file) == 0 ? file.st_mode & 07777 : 0;
}

static bool has_text(const char *path, const char *wanted)
{
	_cleanup_free_ char *text = NULL;
	size_t bytes;

	return file_read(path, 1 << 20, &text, &bytes) == 0 && strstr(text, wanted);
}

/* The last command has not printed the text. */
static bool lacks(const char *text)
{
	return or_show(!strstr(printed, text), text);
}

static void stop_daemons(void)
{
	const int number = (int)(host - hosts);

	if (syncds[number])
		syncd_end(number, SIGKILL);
	syncds[number] = 0;
	dfwd_end(SIGKILL);
}

/* Gives the host a new kernel, and starts no daemon. */
static void reboot_host(void)
{
	stop_daemons();
	CHECK(shell("rm -r sys run objects state && rm -f nft"));
	host_make_kernel();
}

static void replace_disk(void)
{
	reboot_host();
	directory_remove(STATE);
}

/* Gives the host a follower's part that opens this port. */
static bool follows(int port)
{
	return host_asks("follower-write",
			 json_pack("{s:s, s:o}", "name", "platform", "text",
				   json_sprintf("tier p { r: allow in service tcp %d }\n", port)));
}

#define SECRET_LEN 128
static char anns_token[SECRET_LEN], dees_token[SECRET_LEN];

static bool adds_token(const char *name, char secret[SECRET_LEN])
{
	_cleanup_free_ char *command = host_text("token add %s --role viewer", name);

	return does(command) && sscanf(printed, "%127s", secret) == 1;
}

static bool may_log_in(const char *secret)
{
	_cleanup_arena_ struct arena arena = {};
	struct api_user user;

	return access_identify("t", &(struct credentials){.token = secret}, &arena, &user) == 0;
}

/* ---- A host outside a cluster ---------------------------------------------------------------- */

static void test_backup(void)
{
	TEST("a backup is private, and has the state, the configuration and the flow history")
	{
		CHECK(writes(CONFIG, "# saved\n") && dfwd_start() && enforces(ALLOW("80")));
		CHECK(adds_vport(1, "--adopt 0") && does("uplink add saved0"));
		CHECK(adds_token("ann", anns_token) && does("block 10.77.0.30"));
		CHECK(!reaches(21, 1, 7001));
		CHECK(follows(90));
		CHECK(shows("-j backup " EARLY, "{'file':'" EARLY "','ca':false}"));
		CHECK(mode_of(EARLY) == 0600);
		CHECK(shell("tar -xmf ." EARLY " -C etc && cd etc && test -f dfwd.conf && "
			    "test -f state/state.db -a -f state/flows.db && ! ls state | grep -e "
			    "-wal"));
	}
	TEST("a backup goes into regular files only, and a restore needs stopped daemons")
	{
		CHECK(fails("backup -", 2, "regular file") &&
		      fails("backup /etc/dfw", 2, "regular"));
		CHECK(fails("restore " EARLY, 1, "stop the daemons first"));
		CHECK(fails("restore", 2, "either FILE") &&
		      fails("restore --report " EARLY, 2, "either FILE"));
		CHECK(fails("restore --report", 1, "was this host restored?"));
	}
}

static void test_intact_disk(void)
{
	TEST("vports, the policy, blocks, guards, uplinks and tokens change after the backup")
	{
		CHECK(does("quarantine vm1") && adds_vport(2, "--adopt 0") &&
		      enforces(ALLOW("81")));
		CHECK(does("block 10.77.0.31") && does("token revoke ann"));
		CHECK(follows(91));
		CHECK(does("bridge guard later0") && does("uplink del saved0"));
		CHECK(writes(CONFIG, "# changed\n"));
		CHECK(!reaches(21, 2, 7002) && shows("flow history", "7002"));
		stop_daemons();
	}
	TEST("a damaged or forged backup is refused")
	{
		CHECK(shell("head -c 500 ." EARLY " >." FORGED));
		CHECK(fails("restore " FORGED, 2, "tar cannot unpack it; nothing was changed"));
		CHECK(shell("ln -s /etc/passwd etc/state/link && tar -czf ." FORGED
			    " -C etc state"));
		CHECK(fails("restore " FORGED, 2, "it has links or devices"));
		CHECK(shell("tar -czf ." FORGED " -C etc dfwd.conf"));
		CHECK(fails("restore " FORGED, 2, "it contains no dfw state"));
		CHECK(fails("restore --ca " EARLY, 2, "it has no CA"));
		CHECK(!mode_of(STATE "/before-restore"));
	}
	TEST("a restore over an intact disk lists what is newer, and keeps the previous state")
	{
		CHECK(shows("restore " EARLY,
			    "vm2 is newer than the backup*the active policy is newer*"
			    "t.conf stays as it is*blocks and members of groups stay*"
			    "vport vm1: tags*quarantine*vport vm2: added after the backup*"
			    "restored; start the daemons"));
		CHECK(lacks("VMs are blocked"));
		CHECK(has_text(CONFIG, "changed"));
		CHECK(mode_of(STATE "/before-restore/state.db") && mode_of(STATE) == 0711);
	}
	TEST("no change is undone, also by a second restore after a reboot")
	{
		reboot_host();
		CHECK(does("restore " EARLY) && dfwd_start());
		CHECK(reaches(20, 2, 81) && !reaches(20, 2, 80));
		CHECK(!reaches(20, 1, 81) && !reaches(30, 2, 81) && !reaches(31, 2, 81));
		CHECK(shows("-j token list", "[]") && shows("-j uplink list", "[]"));
		CHECK(has_text(STATE "/guard.nft", "later0"));
		CHECK(shows("audit", "quarantine"));
		CHECK(dfwctl("flow history") >= 0 && strstr(printed, "7001") &&
		      strstr(printed, "7002"));
	}
	TEST("a follower's part stays the newer one, too")
	{
		CHECK(reaches(20, 2, 91) && !reaches(20, 2, 90));
	}
}

static void test_lost_disk(void)
{
	TEST("a restore is refused while the kernel enforces what neither disk nor backup has")
	{
		stop_daemons();
		CHECK(host_damages_db(STATE_DB));
		CHECK(fails("backup " BACKUP, 1, "no backup was made") && !mode_of(BACKUP));
		CHECK(fails("restore " EARLY, 1, "neither the backup nor the disk has"));
	}
	TEST("the backup's tokens are suspended if the record of revocations is damaged")
	{
		reboot_host();
		CHECK(shows("restore " EARLY, "tokens are suspended"));
		CHECK(shows("-j token list", "[{'name':'ann','state':'suspended'}]"));
	}
	TEST("a new disk gets everything from the backup")
	{
		replace_disk();
		CHECK(unlink(CONFIG) == 0);
		CHECK(shows("-j restore " EARLY, "{'pending':false,'ca':false}"));
		CHECK(has_text(CONFIG, "saved") && dfwd_start());
		CHECK(reaches(20, 1, 80) && !reaches(20, 1, 81) && !reaches(30, 1, 80));
		CHECK(shows("-j vport list", "[{'name':'vm1'}]"));
		CHECK(dfwctl("flow history") >= 0 && strstr(printed, "7001") && lacks("7002"));
		CHECK(shows("-j uplink list", "[{'name':'saved0'}]") && does("uplink del saved0"));
	}
	TEST("that includes a follower's part")
	{
		CHECK(reaches(20, 1, 90) && !reaches(20, 1, 91));
	}
	TEST("its tokens admit nobody until the operator resumes them")
	{
		CHECK(shows("-j token list", "[{'name':'ann','state':'suspended'}]"));
		CHECK(!may_log_in(anns_token));
		CHECK(does("token add eve --role viewer") && !may_log_in(anns_token));
		CHECK(does("token revoke eve") &&
		      fails("token resume eve", 2, "no suspended token"));
		CHECK(shows("token resume ann", "valid again") && may_log_in(anns_token));
	}
	TEST("a reinstalled host that has run already gets both flow histories, and no valid token")
	{
		replace_disk();
		poll(NULL, 0, 5000);
		CHECK(dfwd_start() && enforces(ALLOW("80")) && adds_vport(2, "--adopt 0"));
		CHECK(!reaches(21, 2, 7003) && shows("flow history", "7003"));
		reboot_host();
		CHECK(does("restore " EARLY) && dfwd_start() && !may_log_in(anns_token));
		CHECK(dfwctl("flow history --vport vm1") >= 0 && strstr(printed, "7001") &&
		      lacks("7003"));
		CHECK(dfwctl("flow history") >= 0 && has_words(printed, "vm2*7003"));
		CHECK(has_words(printed, "seconds were not recorded"));
		CHECK(does("token resume ann") && does("uplink del saved0"));
	}
	TEST("a backup says so if the flow history is damaged")
	{
		stop_daemons();
		CHECK(host_damages_db(STATE "/flows.db"));
		CHECK(fails("backup " BACKUP, 4, "lacks the flow history") && mode_of(BACKUP));
		CHECK(does("restore " EARLY) && dfwd_start());
		CHECK(dfwctl("flow history") >= 0 && strstr(printed, "7001"));
	}
}

/* Quarantines a VM, and deletes its vport. */
static bool quarantines_absent(const char *name)
{
	_cleanup_arena_ struct arena arena = {};

	return does(arena_printf(&arena, "vport add %s --mac 02:00:00:00:78:01", name)) &&
	       does(arena_printf(&arena, "quarantine %s", name)) &&
	       does(arena_printf(&arena, "vport del %s", name));
}

static void test_quarantines(void)
{
	TEST("a reinstalled host keeps its own quarantines, and gets those of the backup")
	{
		CHECK(quarantines_absent("earlier"));
		CHECK(does("backup " BACKUP));
		replace_disk();
		CHECK(dfwd_start());
		CHECK(quarantines_absent("later"));
		reboot_host();
		CHECK(does("restore " BACKUP));
		CHECK(dfwd_start());
		CHECK(shows("unquarantine earlier", "released"));
		CHECK(shows("unquarantine later", "released"));
	}
}

/* ---- A cluster ------------------------------------------------------------------------------- */

/* Copies a file of the current host to HANDED on another, and goes there. */
static bool hands(const char *file, int number)
{
	_cleanup_free_ char *data = NULL;
	size_t bytes;
	const int r = file_read(file, 1 << 24, &data, &bytes);

	on(number);
	return r == 0 && file_replace(HANDED, data, bytes) == 0;
}

static void test_joining(void)
{
	TEST("a second host joins by an invitation that only root can read")
	{
		syncd_start(0);
		poll(NULL, 0, 100); /* `cluster init` needs it */
		CHECK(does("cluster init --name h0 --address 127.0.0.1 --replicas 0"));
		CHECK(fails("cluster init --address 127.0.0.1", 1, "in a cluster already"));
		CHECK(mode_of(STATE "/ca/ca.key") == 0600 && mode_of(STATE "/ca") == 0700);
		CHECK(does("cluster invite h1 --operator --out " HANDED) &&
		      mode_of(HANDED) == 0600);
		CHECK(hands(HANDED, 1) && dfwd_start());
		syncd_start(1);
		CHECK(fails("cluster join " HANDED, 2, "--address is needed"));
		CHECK(shows("-j cluster join " HANDED " --address 127.0.0.2 --replicas 0",
			    "{'host':'h1','id':2}"));
		CHECK(fails("cluster invite x", 1, "the cluster's CA is not on this host"));
	}
	TEST("the invitation for a request has no secret, and serves only the key that asked")
	{
		on(2);
		CHECK(does("cluster request h2") && hands(PRINTED_FILE, 0));
		CHECK(fails("cluster invite x --request " HANDED, 2, "a request of h2, not of x"));
		CHECK(does("cluster invite h2 --request " HANDED) && lacks("secret"));
		CHECK(hands(PRINTED_FILE, 1) &&
		      fails("cluster join " HANDED, 1, "is h1 of a cluster"));
		CHECK(hands(HANDED, 2) && shell("mv ." STATE "/cluster etc/"));
		CHECK(fails("cluster join " HANDED " --address 127.0.0.3", 2, "not for the key"));
		CHECK(shell("rm -rf ." STATE "/cluster && mv etc/cluster ." STATE));
	}
	TEST("an invitation is valid for a day")
	{
		world->clock_offset_s = DAY + 60;
		CHECK(fails("cluster join " HANDED " --address 127.0.0.3", 2, "has expired"));
		world->clock_offset_s = DAY - 600;
		CHECK(does("cluster join " HANDED " --address 127.0.0.3 --replicas 0"));
		world->clock_offset_s = 0;
		CHECK(dfwd_start());
		syncd_start(2);
		on(0);
		CHECK(soon_shows("cluster status", "h0 * alive*h1 * alive*operator*h2 * alive"));
	}
}

static void test_member(void)
{
	TEST("a member's vports, policy, blocks and tokens change after its backup")
	{
		on(1);
		CHECK(adds_vport(2, "--adopt 0") && adds_vport(3, "--adopt 0"));
		CHECK(soon_reaches(20, 2, 80, true) && does("token add bob --role viewer"));
		CHECK(adds_token("dee", dees_token));
		CHECK(follows(92) && shows("-j backup " BACKUP, "{'ca':false}"));
		CHECK(does("quarantine vm3") && does("token revoke bob") &&
		      does("block 10.77.0.32"));
		on(0);
		CHECK(enforces(ALLOW("80, tcp 82")) &&
		      soon_shows("vport list", "vm3 *quarantined"));
		on(1);
		CHECK(soon_reaches(20, 2, 82, true));
	}
	TEST("on its intact disk it has nothing to wait for, unless it has booted")
	{
		stop_daemons();
		CHECK(shows("-j restore " BACKUP, "{'pending':false}"));
		CHECK(has_words(printed, "vport vm3: tags*quarantine"));
		reboot_host();
		CHECK(shows("-j restore " BACKUP, "{'pending':true}"));
	}
	TEST("on a new disk it blocks its VMs until it has the cluster's newer state")
	{
		replace_disk();
		CHECK(shows("restore " BACKUP, "VMs are blocked until") && dfwd_start());
		CHECK(!reaches(20, 2, 80) && !reaches(20, 3, 80));
		syncd_start(1);
		CHECK(shows("restore --report",
			    "vport vm3: tags*quarantine*the restore is complete"));
		CHECK(soon_reaches(20, 2, 82, true) && !reaches(20, 3, 80) && !reaches(32, 2, 80));
		CHECK(does("token list") && lacks("bob") && lacks("suspended"));
		CHECK(may_log_in(dees_token));
	}
	TEST("it has its own follower's part beside that state, and no other host's")
	{
		CHECK(reaches(20, 2, 92) && !reaches(20, 2, 90));
		CHECK(follows(93) && reaches(20, 2, 93) && !reaches(20, 2, 92));
	}
}

/* Returns a field of a host's certificate as the current host sees it, in JSON. */
static char *certified(size_t number, const char *key)
{
	_cleanup_json_ json_t *status = does("-j cluster status") ? json_within(printed) : NULL;
	const json_t *member = json_array_get(json_object_get(status, "hosts"), number);
	const json_t *value = json_object_get(json_object_get(member, "certificate"), key);

	return value ? json_dumps(value, JSON_ENCODE_ANY) : strdup("");
}

/* Runs the command, and waits until the field of that host's certificate has changed. */
static bool changes(const char *command, const char *wanted, size_t number, const char *key)
{
	_cleanup_free_ char *before = certified(number, key);

	if (!shows(command, wanted))
		return false;
	PATIENTLY () {
		_cleanup_free_ char *now = certified(number, key);

		if (*now && !streq(now, before))
			return true;
	}
	return or_show(false, command);
}

static void test_renewal(void)
{
	TEST("certificates are renewed after 30 days, and an unused invitation is revoked")
	{
		on(0);
		CHECK(shows("-j cluster pending", "{'invitations':[]}"));
		CHECK(does("cluster invite unused --for 29d"));
		CHECK(shows("cluster pending", "HOST *ROLE *DEADLINE*unused *member *Z"));
		world->clock_offset_s = 28 * DAY;
		CHECK(shows("cluster renew", "no certificate is due"));
		world->clock_offset_s = 31 * DAY;
		CHECK(changes("-j cluster renew",
			      "{'renewed':['h0','h1','h2'],'expired':['unused']}", 2, "serial"));
		CHECK(shows("cluster renew", "no certificate is due"));
		CHECK(shows("-j cluster pending", "{'invitations':[]}"));
		CHECK(changes("cluster renew h1", "host h1 gets a new certificate", 1, "serial"));
		CHECK(fails("cluster renew nobody", 2, "there is no host nobody"));
	}
	TEST("a host that is down expires only after 168 runs")
	{
		on(2);
		stop_daemons();
		on(0);
		CHECK(soon_shows("cluster status", "h2 * dead"));
		world->clock_offset_s = 500 * DAY;
		CHECK(changes("-j cluster renew", "{'renewed':['h0','h1']}", 1, "serial"));
		CHECK(shell("sed -i 's/\"missed\": *1\\b/\"missed\": 166/' ." STATE
			    "/ca/hosts.json"));
		CHECK(shows("cluster renew", "no certificate is due"));
		CHECK(shows("-j cluster renew", "{'renewed':[],'expired':['h2']}"));
		CHECK(soon_shows("cluster status", "h1 * alive*h2 * its certificate has expired"));
		CHECK(shows("cluster renew h2", "host h2 gets a new certificate"));
	}
}

static void test_keys(void)
{
	TEST("the CA's host gets a new key, and stays a member when the old one is revoked")
	{
		CHECK(shell("cp ." STATE "/cluster/host.key etc/"));
		CHECK(changes("cluster rotate", "this host has a new key", 0, "serial"));
		CHECK(shell("! cmp -s ." STATE "/cluster/host.key etc/host.key"));
		CHECK(shows("cluster revoke h0 --old", "previous certificates revoked"));
		CHECK(fails("cluster revoke h0", 2, "is this host"));
		CHECK(fails("block 10.77.0.33", 4, "host h2: is down"));
		on(1);
		CHECK(soon_reaches(33, 2, 80, false));
		CHECK(fails("cluster rotate", 1, "cluster request h1"));
	}
	TEST("the CA's old key is not retired while a member depends on it")
	{
		on(0);
		CHECK(shows("-j backup " EARLY, "{'ca':true}"));
		CHECK(fails("cluster rotate --retire", 2, "require --ca"));
		CHECK(changes("cluster rotate --ca", "the CA has a new key", 1, "issuer"));
		CHECK(fails("cluster rotate --ca --retire", 1,
			    "host h2 has no certificate of the new"));
		CHECK(lacks("host h1") && shows("cluster revoke h2", "host revoked"));
		CHECK(shows("cluster rotate --ca --retire", "only the newest key"));
		CHECK(does("backup " BACKUP) && does("block 10.77.0.34"));
		on(1);
		CHECK(soon_reaches(34, 2, 80, false) &&
		      soon_shows("cluster status", "h2 * revoked"));
		CHECK(!reaches(30, 2, 80) && !reaches(32, 2, 80) && reaches(20, 2, 82));
	}
	TEST("another member takes the CA from a backup, but cannot use a retired key")
	{
		on(0);
		CHECK(hands(EARLY, 1) && shows("restore --ca " HANDED, "has the cluster's CA now"));
		CHECK(soon_ends_with("cluster revoke nobody", 1, "its key was retired"));
		on(0);
		CHECK(hands(BACKUP, 1) && fails("restore --ca " HANDED, 2, "there is a CA in"));
		directory_remove(STATE "/ca");
		CHECK(does("restore --ca " HANDED) && mode_of(STATE "/ca/ca.key") == 0600);
	}
	TEST("a copy of the CA skips the ids that the original may have issued")
	{
		CHECK(does("cluster invite h3") && hands(PRINTED_FILE, 2));
		directory_remove(STATE);
		CHECK(number_of("-j cluster join " HANDED " --address 127.0.0.3", "id") > 4096);
	}
}

/* h2 runs no daemon, so it contacts no etcd. */
static void test_store(void)
{
	static const char *const wrong[][2] = {
		{"etcd=", "is neither local nor"},
		{"etcd=ftp://a", "is neither local nor"},
		{"etcd=http://a:65536", "is neither local nor"},
		{"etcd=http://a/path", "is neither local nor"},
		{"etcd=http://[]:1", "is neither local nor"},
		{"etcd=http://a,https://b", "https needs --etcd-ca"},
		{"etcd=http://a --etcd-cert " HANDED, "go together"},
		{"etcd=http://a --etcd-password " CONFIG, "is not USER:PASSWORD"},
		{"etcd=http://a --etcd-ca " CONFIG " --etcd-password /none", "/none"},
		{"local --etcd-ca " CONFIG, "the local store has no etcd"},
	};

	TEST("a wrong store changes nothing")
	{
		CHECK(writes(CONFIG, "the CA\n") && writes(HANDED, "dfw:secret\n"));
		for (size_t i = 0; i < ARRAY_SIZE(wrong); i++) {
			_cleanup_free_ char *command = host_text("cluster store %s", wrong[i][0]);

			CHECK(fails(command, 2, wrong[i][1]));
		}
		CHECK(shows("cluster store", "local") && !mode_of(STATE "/cluster/etcd-ca.pem"));
	}
	TEST("etcd's credentials are copied, stay with new URLs, and go with the local store")
	{
		CHECK(does("cluster store etcd=https://a --etcd-ca " CONFIG
			   " --etcd-password " HANDED));
		CHECK(does("cluster store etcd=https://[fd00::1]:65535/,http://b"));
		CHECK(shows("cluster store", "etcd=https://[fd00::1]:65535,http://b"));
		CHECK(has_text(STATE "/cluster/etcd-ca.pem", "the CA"));
		CHECK(has_text(STATE "/cluster/etcd-password", "dfw:secret"));
		CHECK(mode_of(STATE "/cluster/etcd-password") == 0600);
		CHECK(shows("-j cluster store local", "{'store':'local'}"));
		CHECK(!mode_of(STATE "/cluster/etcd-password"));
	}
}

static void test_lockout(void)
{
	TEST("a host that filters its own traffic needs --force to get the backup's policy")
	{
		on(0);
		kernel_add_device_of("m0", "veth", 0);
		CHECK(enforces("default allow\n"));
		CHECK(does("vport add own --type host --dev m0 --confirm 0"));
		CHECK(does("backup " BACKUP));
		stop_daemons();
		CHECK(does("restore " BACKUP));
		replace_disk();
		CHECK(fails("restore " BACKUP, 2, "risk of a lockout: vport own") &&
		      !mode_of(STATE_DB));
		CHECK(shows("-j restore --force " BACKUP, "{'ca':true,'pending':true}"));
	}
	TEST("a restored CA revokes no host before it has met another")
	{
		CHECK(fails("cluster revoke h1", 1, "may come from a backup"));
		CHECK(fails("cluster renew", 3, "dfwsyncd does not answer"));
		CHECK(fails("cluster pending", 3, "dfwsyncd does not answer"));
	}
}

static void test_lost_cluster(void)
{
	char secret[SECRET_LEN];

	TEST("a cluster that is left with one backup suspends its tokens, and can resume them")
	{
		on(0);
		CHECK(adds_token("cy", secret) && adds_token("dee", dees_token));
		CHECK(does("backup " BACKUP) && does("token revoke cy"));
		for (int i = HOSTS - 1; i >= 0; i--) {
			on(i);
			stop_daemons();
		}
		replace_disk();
		CHECK(does("restore --force=lockout " BACKUP) && dfwd_start());
		syncd_start(0);
		CHECK(soon_shows("restore --force=lost-hosts", "tokens are suspended"));
		poll(NULL, 0, 25000);
		CHECK(!may_log_in(secret) && !may_log_in(dees_token));
		CHECK(streq(host_sql(STATE_DB, "SELECT count(*) FROM tokens"), "0"));
		CHECK(does("token resume dee") && may_log_in(dees_token) && !may_log_in(secret));
	}
}

int main(void)
{
	world_is_sleepy = true;
	for (int i = 0; i < HOSTS; i++) {
		host = &hosts[i];
		host_begin();
	}
	on(0);
	test_backup();
	test_intact_disk();
	test_lost_disk();
	test_quarantines();
	test_joining();
	test_member();
	test_renewal();
	test_keys();
	test_store();
	test_lost_cluster();
	test_lockout();
	return cluster_end();
}
