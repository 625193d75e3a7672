/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_DFWD_CLUSTER_H
#define SELFTESTS_DFWD_CLUSTER_H

/*
 * A cluster of hosts, each with the real dfwd and dfwsyncd on a simulated kernel. A VM with a
 * connection runs on one host.
 */
#ifndef HOSTS
#define HOSTS 3
#endif
#include "selftests/support/dfwd_host.h"

#define SYNC_DB "/var/lib/dfw/t/sync/sync.db"

#define VM	  1
#define FORBIDDEN 7009
#define POLICY(port) \
	"default in drop\ndefault out allow\nall: allow in service tcp 7000, tcp " port "\n"

extern bool world_is_sleepy; /* see selftests/support/world/world.h */

static pid_t syncds[HOSTS + SPARES];
static const char *subnet; /* the first three bytes of the hosts' addresses; NULL: loopback */
static int operators = 1;  /* the first hosts */
static int replicas = 1;   /* hosts that keep a copy of each vport's flows */
static int home;	   /* where the VM runs */
static char said[512];

static void on(int number)
{
	host = &hosts[number];
	kernel_enter(host->folder);
}

/* Restarts every dead dfwd, as systemd does. */
static bool rise(void)
{
	const int asked = (int)(host - hosts);
	bool all = true;

	for (int i = 0; i < HOSTS; i++) {
		host = &hosts[i];
		if (host->off || !dfwd_gone())
			continue;
		on(i);
		all = dfwd_start() && all;
		on(asked);
	}
	host = &hosts[asked];
	return all;
}

/* Runs `dfwctl -i t WORDS` with its output in `file`. Frees `words`. Returns true on success. */
static bool ctl_to(const char *file, char *words)
{
	char *arguments[16] = {(char[]){"dfwctl"}, (char[]){"-i"}, (char[]){"t"}}, *save = NULL;
	_cleanup_free_ char *line = words, *text = NULL;
	size_t nr = 3, length, bytes;
	int status = -1;
	pid_t child;

	snprintf(said, sizeof(said), "%s", words);
	for (char *word = strtok_r(line, " ", &save); word; word = strtok_r(NULL, " ", &save))
		arguments[nr++] = word;
	unlink(file);
	child = host_spawn("dfwctl", file, arguments);
	for (int ms = 2; waitpid(child, &status, WNOHANG) == 0; ms += ms < 50 ? ms / 2 : 0) {
		rise();
		poll(NULL, 0, ms);
	}
	length = strlen(said);
	if (status != 0 && file_read(file, 1 << 20, &text, &bytes) == 0)
		snprintf(said + length, sizeof(said) - length, ": %.400s", text);
	return status == 0;
}

#define ctl(...) ctl_to("/etc/dfw/said", host_text(__VA_ARGS__))

static void syncd_start(int number)
{
	char *arguments[] = {(char[]){"dfwsyncd"}, (char[]){"-i"}, (char[]){"t"}, NULL};

	syncds[number] = host_spawn("dfwsyncd", host->log, arguments);
}

static void syncd_end(int number, int signal)
{
	int status;

	kill(syncds[number], signal);
	if (waitpid(syncds[number], &status, 0) == syncds[number])
		judge_end("dfwsyncd", status);
}

/* ---- Invariants ------------------------------------------------------------------------------ */

static bool is_closed(void)
{
	on(home);
	return !opens(VM, FORBIDDEN);
}

static inline bool goes_on_at_home(void)
{
	on(home);
	return connection_goes_on();
}

/* The port that the latest policy allows: 7001 or 7002, never both. */
static uint16_t allowed = 7001;

static bool has_policy(void)
{
	on(home);
	return opens(VM, allowed) && !opens(VM, allowed == 7001 ? 7002 : 7001);
}

static bool sees_all(void)
{
	_cleanup_json_ json_t *status = NULL;
	const json_t *one;
	size_t i;

	if (!ctl("-j cluster status"))
		return false;
	status = json_load_file("/etc/dfw/said", 0, NULL);
	json_array_foreach (json_object_get(status, "hosts"), i, one)
		if (strcmp(json_text(one, "state"), "alive") != 0)
			return false;
	return i == HOSTS;
}

/* ---- Actions --------------------------------------------------------------------------------- */

static bool ready_to_leave(void)
{
	if (!rise())
		return false;
	on(home);
	return ctl("migrate prepare vm1 --to h%d --wait 20", (home + 1) % HOSTS);
}

static bool starts_to_leave(void)
{
	if (!rise())
		return false;
	on(home);
	return ctl("migrate start vm1");
}

static bool arrives(void)
{
	if (!rise())
		return false;
	on(home);
	return ctl("migrate activate vm1");
}

static void unplug(void)
{
	kernel_remove_device(host->taps[VM]);
	host->taps[VM] = 0;
}

/* Moves the VM as a hypervisor does: its device is on one host at a time. */
static bool finish_move(void)
{
	unplug();
	if (!until(starts_to_leave))
		return false;
	home = (home + 1) % HOSTS;
	on(home);
	host->taps[VM] = kernel_add_device("tap1");
	return until(arrives) && until(is_closed);
}

static inline bool move(void)
{
	return until(ready_to_leave) && finish_move();
}

static bool applies_policy(void)
{
	if (!rise())
		return false;
	on(0);
	return file_replace("/etc/dfw/p.dfw", allowed == 7001 ? POLICY("7001") : POLICY("7002"),
			    strlen(POLICY("7001"))) == 0 &&
	       ctl("policy apply /etc/dfw/p.dfw");
}

static bool apply_policy(void)
{
	allowed = allowed == 7001 ? 7002 : 7001;
	return until(applies_policy);
}

/* ---- Beginning and end ----------------------------------------------------------------------- */

/* Returns an address that no other test uses. */
static const char *address(int number)
{
	static char text[32];

	if (subnet)
		snprintf(text, sizeof(text), "%s.%d", subnet, number + 1);
	else
		snprintf(text, sizeof(text), "127.%d.%d.%d", 1 + getpid() % 250,
			 getpid() / 250 % 250, number + 1);
	return text;
}

/* As the joining host sees it. The path goes into the audit log, so it must not vary by run. */
#define INVITATION_FILE "/var/lib/dfw/invitation"

static bool joins(int number)
{
	_cleanup_free_ char *invitation = host_text("%s" INVITATION_FILE, hosts[number].folder);

	on(0);
	if (!ctl_to(invitation, host_text("cluster invite h%d%s", number,
					  number < operators ? " --operator" : "")))
		return false;
	on(number);
	return ctl("cluster join " INVITATION_FILE
		   " --address %s --replicas %d --force=lost-denial",
		   address(number), replicas);
}

static inline void collect(void)
{
	for (int i = 0; i < HOSTS; i++) {
		on(i);
		kernel_collect();
	}
}

static bool make_cluster(void)
{
	for (int i = 0; i < HOSTS; i++) {
		host = &hosts[i];
		host_begin();
		if (i != home)
			unplug();
		if (!dfwd_start())
			return false;
		syncd_start(i);
	}
	on(0);
	if (!ctl("cluster init --name h0 --address %s --replicas %d", address(0), replicas))
		return false;
	for (int i = 1; i < HOSTS; i++)
		if (!joins(i))
			return false;
	on(0);
	return until(sees_all);
}

static bool say(bool holds)
{
	if (!holds)
		printf("# %s\n", said);
	return holds;
}

static inline void cluster_begin(void)
{
	TEST("three hosts make a cluster")
	{
		CHECK(say(make_cluster()));
	}
	TEST("a VM has a connection on the first")
	{
		on(0);
		CHECK(say(ctl("vport add vm1 --dev tap1 --mac 02:00:00:00:77:01 --ip 10.77.0.1")));
		allowed = 7002;
		CHECK(say(apply_policy()));
		CHECK(until(has_policy));
		CHECK(connects());
	}
}

static int cluster_end(void)
{
	for (int i = 0; i < HOSTS; i++) {
		/* With DFW_CASE, the case that starts a host or its dfwsyncd may not have run. */
		if (!hosts[i].folder)
			continue;
		on(i);
		if (syncds[i])
			syncd_end(i, SIGTERM);
		host_remove();
	}
	return check_done();
}

#endif
