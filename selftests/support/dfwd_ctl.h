/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_DFWD_CTL_H
#define SELFTESTS_DFWD_CTL_H

/*
 * An operator at the current host of dfwd_host.h: runs the real dfwctl, and judges its output.
 *
 * The wanted output of a command that begins with -j is JSON, with ' for ". An object may have more
 * members than the wanted one, but an array has just the wanted elements. Other output must contain
 * the wanted text, in which * stands for any text, and a space for any white space.
 */
#include <ctype.h>
#include <netinet/in.h>

#include "selftests/support/dfwd_host.h"

#define PRINTED_FILE "/etc/dfw/printed"
#define POLICY_FILE  "/etc/dfw/p.dfw"
#define ANYWAY	     "--force=lost-denial,void-denial"

static char *printed; /* by the last command, with stderr */

static inline void read_printed(const char *file)
{
	size_t bytes;

	free(printed);
	if (file_read(file, 1 << 26, &printed, &bytes) < 0)
		printed = strdup("");
}

/* Starts `program -i INSTANCE WORDS`, with its output in `file`. */
static inline pid_t spawn_words(const char *program, const char *words, const char *file)
{
	char *arguments[32] = {(char *)program, (char[]){"-i"}, (char *)host->instance}, *save;
	_cleanup_free_ char *line = strdup(words);
	size_t nr = 3;

	for (char *word = strtok_r(line, " ", &save); word; word = strtok_r(NULL, " ", &save))
		arguments[nr++] = word;
	unlink(file);
	return host_spawn(program, file, arguments);
}

/* Waits for a program that prints to PRINTED_FILE. Returns its status, or -1 after a signal. */
static inline int await_printed(pid_t program)
{
	int status = -1;

	waitpid(program, &status, 0);
	read_printed(PRINTED_FILE);
	return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

static inline int dfwctl(const char *command)
{
	return await_printed(spawn_words("dfwctl", command, PRINTED_FILE));
}

/* ---- Output ---------------------------------------------------------------------------------- */

static inline bool json_covers(const json_t *is, const json_t *wanted)
{
	bool all = is && json_typeof(is) == json_typeof(wanted) &&
		   json_array_size(is) == json_array_size(wanted);
	const json_t *part;
	const char *key;
	size_t i;

	if (!json_is_object(wanted) && !json_is_array(wanted))
		return json_equal(is, wanted);
	json_object_foreach ((json_t *)wanted, key, part)
		all = all && json_covers(json_object_get(is, key), part);
	json_array_foreach (wanted, i, part)
		all = all && json_covers(json_array_get(is, i), part);
	return all;
}

/* Skips the lines of errors before the JSON. */
static inline json_t *json_within(const char *text)
{
	while (*text && *text != '{' && *text != '[')
		text += strcspn(text, "\n") + !!strchr(text, '\n');
	return json_loads(text, JSON_DISABLE_EOF_CHECK, NULL);
}

static inline bool has_json(const char *text, const char *wanted)
{
	_cleanup_free_ char *quoted = strdup(wanted);
	_cleanup_json_ json_t *is = json_within(text), *shape = NULL;

	for (char *at = quoted; (at = strchr(at, '\''));)
		*at = '"';
	shape = json_loads(quoted, 0, NULL);
	if (!shape)
		host_fail(wanted);
	return json_covers(is, shape);
}

static inline bool has_words(const char *text, const char *wanted)
{
	_cleanup_free_ char *line = strdup(text), *pieces = strdup(wanted);
	char *at = line, *save;

	for (; *text; text++)
		if (!isspace((unsigned char)text[0]) || !isspace((unsigned char)text[1]))
			*at++ = isspace((unsigned char)*text) ? ' ' : *text;
	*at = '\0';
	at = line;
	for (char *one = strtok_r(pieces, "*", &save); one; one = strtok_r(NULL, "*", &save)) {
		at = strstr(at, one);
		if (!at)
			return false;
		at += strlen(one);
	}
	return true;
}

/* Shows the last output, unless `holds`. */
static inline bool or_show(bool holds, const char *command)
{
	const char *line = string_or(printed, "");

	if (!holds)
		printf("# %s\n", command);
	for (int i = 0; !holds && *line && i < 30; i++) {
		const int length = (int)strcspn(line, "\n");

		printf("#   %.*s\n", length < 2000 ? length : 2000, line);
		line += length + (line[length] != '\0');
	}
	return holds;
}

static inline bool ends_with(const char *command, int status, const char *wanted)
{
	return dfwctl(command) == status &&
	       (*wanted == '{' || *wanted == '[' ? has_json : has_words)(printed, wanted);
}

static inline bool fails(const char *command, int status, const char *wanted)
{
	return or_show(ends_with(command, status, wanted), command);
}

static inline bool shows(const char *command, const char *wanted)
{
	return fails(command, 0, wanted);
}

static inline bool does(const char *command)
{
	return shows(command, "");
}

/* Repeats the body until `break`, with growing pauses, as long as a slow machine may need.
 * After a failed test it gives up soon. */
#define PATIENTLY()                                                               \
	for (int waited = 0; waited < TIMEOUT_MS / (check_state.failed ? 30 : 1); \
	     poll(NULL, 0, 20 + waited / 4), waited += 20 + waited / 4)

static inline bool soon_ends_with(const char *command, int status, const char *wanted)
{
	PATIENTLY ()
		if (ends_with(command, status, wanted))
			return true;
	return or_show(false, command);
}

static inline bool soon_shows(const char *command, const char *wanted)
{
	return soon_ends_with(command, 0, wanted);
}

/* Returns a member of the object that the command prints, or -1. */
static inline json_int_t number_of(const char *command, const char *key)
{
	_cleanup_json_ json_t *json = does(command) ? json_within(printed) : NULL;

	return json_object_get(json, key) ? json_number(json, key) : -1;
}

/* ---- Policies and vports --------------------------------------------------------------------- */

static inline bool writes(const char *file, const char *text)
{
	return file_replace(file, text, strlen(text)) == 0;
}

/* Makes this the policy, whatever the tests before have left. */
static inline bool enforces(const char *policy)
{
	return writes(POLICY_FILE, policy) && does("policy apply " ANYWAY " " POLICY_FILE);
}

/* Adds the vport of host_side(vm), with the address fd77::VM, too. */
static inline bool adds_vport(int vm, const char *options)
{
	_cleanup_free_ char *command = host_text("vport add vm%1$d --dev tap%1$d --ip 10.77.0.%1$d "
						 "--ip fd77::%1$d --mac 02:00:00:00:77:0%1$d %2$s",
						 vm, options);

	return does(command);
}

static inline bool dfwd_restarts(void)
{
	dfwd_end(SIGKILL);
	return dfwd_start();
}

/* ---- Conversations --------------------------------------------------------------------------- */

/* Like host_side, with the address fd77::NUMBER. */
static inline struct side dual_side(int number)
{
	struct side side = host_side(number);

	side.ip6[0] = 0xfd;
	side.ip6[1] = 0x77;
	side.ip6[15] = side.ip4[3];
	return side;
}

/* Builds a DHCP server's offer (2) or acknowledgement (5) of the client's IPv4 address. */
static inline struct frame dhcp_frame(struct side server, struct side client, uint8_t message)
{
	struct frame frame = frame_ip(&server, &client, false, IPPROTO_UDP);
	uint8_t *bootp;

	frame_udp(&frame, 67, 68, 0);
	bootp = frame_add(&frame, NULL, 300);
	memcpy(bootp, (uint8_t[]){2, 1, 6}, 3);
	memcpy(bootp + 16, client.ip4, 4);
	memcpy(bootp + 28, client.mac, 6);
	memcpy(bootp + 236, (uint8_t[]){0x63, 0x82, 0x53, 0x63, 53, 1, message, 255}, 8);
	frame_done(&frame);
	return frame;
}

/* The packets between a VM and a peer, which is dual_side(peer). */
struct conversation {
	int vm, peer;
	bool v6;
	uint16_t vm_port, peer_port; /* 0: any new port */
	uint32_t sent[2];	     /* TCP: next sequence numbers of the VM and of the peer */
};

static inline struct frame conversation_frame(struct conversation *c, bool to_vm, uint8_t protocol)
{
	const struct side ends[] = {dual_side(c->vm), dual_side(c->peer)};

	c->vm_port = c->vm_port ?: new_syn(0).source;
	c->peer_port = c->peer_port ?: new_syn(0).source;
	return frame_ip(&ends[to_vm], &ends[!to_vm], c->v6, protocol);
}

static inline bool frame_passes(int vm, bool to_vm, struct frame *f)
{
	frame_done(f);
	return device_passes(host->taps[vm], to_vm, f);
}

static inline bool datagram(struct conversation *c, bool to_vm, size_t bytes)
{
	struct frame f = conversation_frame(c, to_vm, IPPROTO_UDP);

	if (to_vm)
		frame_udp(&f, c->peer_port, c->vm_port, bytes);
	else
		frame_udp(&f, c->vm_port, c->peer_port, bytes);
	return frame_passes(c->vm, to_vm, &f);
}

static inline bool segment(struct conversation *c, bool to_vm, uint8_t flags, uint16_t bytes)
{
	struct frame f = conversation_frame(c, to_vm, IPPROTO_TCP);

	frame_tcp(&f, &(struct tcp_fields){.source = to_vm ? c->peer_port : c->vm_port,
					   .destination = to_vm ? c->vm_port : c->peer_port,
					   .seq = c->sent[to_vm],
					   .ack = flags & TH_ACK ? c->sent[!to_vm] : 0,
					   .flags = flags,
					   .window = 1000,
					   .bytes = bytes});
	c->sent[to_vm] += bytes + !!(flags & (TH_SYN | TH_FIN));
	return frame_passes(c->vm, to_vm, &f);
}

/* The peer connects. Over IPv4 it sends 2 packets of 40 bytes, and the VM sends 1. */
static inline bool handshake(struct conversation *c)
{
	return segment(c, true, TH_SYN, 0) && segment(c, false, TH_SYN | TH_ACK, 0) &&
	       segment(c, true, TH_ACK, 0);
}

/* Over IPv4 each end sends a packet of 50 bytes. */
static inline bool goes_on(struct conversation *c)
{
	return segment(c, true, TH_ACK, 10) && segment(c, false, TH_ACK, 10);
}

/* Does the peer's SYN reach the VM? */
static inline bool reaches(int peer, int vm, uint16_t port)
{
	return segment(&(struct conversation){.vm = vm, .peer = peer, .vm_port = port}, true,
		       TH_SYN, 0);
}

static inline bool soon_reaches(int peer, int vm, uint16_t port, bool wanted)
{
	PATIENTLY ()
		if (reaches(peer, vm, port) == wanted)
			return true;
	return false;
}

#endif
