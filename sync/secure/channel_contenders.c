// SPDX-License-Identifier: GPL-2.0
/* Decides between two addresses that claim one id (invariant I3 in docs/dev/sync-design.md). */
#include "sync/secure/channel.h"

#define CHALLENGE_MS 5000 /* the known address has this long to answer */
#define FAREWELL_MS  250  /* a machine that leaves says so this often */

bool channel_is_elsewhere(const struct channel *channel, const char *address)
{
	return channel && channel->address[0] && strcmp(channel->address, address) != 0;
}

struct channel *contender_find(const struct channel *channel, const char *address)
{
	for (size_t i = 0; channel && i < CONTENDERS_MAX; i++)
		if (channel->contenders[i] && strcmp(channel->contenders[i]->address, address) == 0)
			return channel->contenders[i];
	return NULL;
}

void channel_set_address(struct channels *channels, struct channel *channel, const char *address)
{
	snprintf(channel->address, sizeof(channel->address), "%s", address);
	for (size_t i = 0; i < CONTENDERS_MAX; i++)
		if (channel->contenders[i] &&
		    streq(channel->contenders[i]->address, channel->address))
			channel_drop(channels, &channel->contenders[i]);
}

struct channel *channel_get_at(struct channels *channels, uint32_t host, const char *address)
{
	struct channel *channel = channel_get(channels, host),
		       *contender = contender_find(channel, address);
	char canonical[WIRE_TEXT_LEN];

	if (!channel_is_elsewhere(channel, address))
		return channel;
	if (address_canonical(address, canonical) < 0) {
		channels->counters.malformed++;
		return NULL;
	}
	for (size_t i = 0; !contender && i < CONTENDERS_MAX; i++) {
		if (channel->contenders[i])
			continue;
		contender = channel->contenders[i] = channel_new(host, address);
		if (contender) {
			contender->incumbent = channel;
			contender->heard_ms = channels->now;
		}
	}
	if (!contender)
		channels->counters.no_space++;
	return contender;
}

static bool incumbent_answered(const struct channel *contender)
{
	const struct session *session = contender->incumbent->current;

	return session && session->made_ms >= contender->challenged_ms &&
	       session->made_ms >= contender->incumbent->gone_ms;
}

/* Whether the contender's certificate is missing, no longer valid, or older than the incumbent's.
 * Such a contender must not take over the host id. */
static bool is_superseded(const struct channels *channels, const struct channel *contender)
{
	return !contender->certificate || channel_check_certificate(channels, contender->incumbent,
								    contender->certificate) < 0;
}

/* Whether a contender that we have refused as a clone gets another chance. It does if gossip gives
 * its address for the host, and the incumbent has stopped answering: the incumbent may have left
 * the cluster without our hearing of it. */
static bool deserves_retrial(const struct channel *contender)
{
	const struct channel *incumbent = contender->incumbent;

	return contender->clone && incumbent->attempts >= 2 &&
	       streq(incumbent->gossiped, contender->address);
}

void contender_on_message(struct channels *channels, struct channel *contender)
{
	struct channel *incumbent = contender->incumbent;

	contender->heard_ms = channels->now;
	if (deserves_retrial(contender)) {
		contender->clone = false;
		contender->challenged_ms = NEVER;
	}
	if (contender->challenged_ms == NEVER) {
		contender->challenged_ms = incumbent->wanted_ms = channels->now;
		handshake_begin(channels, incumbent);
		channel_wake(channels, incumbent, channels->now + CHALLENGE_MS);
	} else if (!contender->clone && incumbent_answered(contender)) {
		contender->clone = true;
		if (channels->user.on_clone)
			channels->user.on_clone(channels->user.data, contender->host,
						contender->address);
	}
	channels->counters.clones += contender->clone;
	if (contender->current)
		channel_send_in(channels, contender, contender->current,
				contender->clone ? KIND_CLONE : KIND_EMPTY, incumbent->address,
				contender->clone ? strlen(incumbent->address) : 0);
}

int64_t contenders_tick(struct channels *channels, struct channel *channel)
{
	int64_t next = NEVER;

	for (size_t i = 0; i < CONTENDERS_MAX; i++) {
		struct channel *contender = channel->contenders[i];

		if (!contender || contender->challenged_ms == NEVER || contender->clone ||
		    incumbent_answered(contender) || is_superseded(channels, contender))
			continue;
		if (channels->now < contender->challenged_ms + CHALLENGE_MS) {
			next = sooner_of(next, contender->challenged_ms + CHALLENGE_MS);
			continue;
		}
		channel_close(channels, channel);
		channel->stamp = contender->stamp;
		channel->wanted_ms = channels->now;
		channel_set_address(channels, channel, contender->address);
		handshake_begin(channels, channel);
		/* Any further machines that claim this host id must now challenge the new
		 * address. */
		for (size_t j = 0; j < CONTENDERS_MAX; j++)
			if (channel->contenders[j])
				channel->contenders[j]->challenged_ms = NEVER;
	}
	return next;
}

void channel_on_leaving(struct channels *channels, struct channel *channel)
{
	channel->gone_ms = channels->now + LEAVING_MS;
	for (size_t i = 0; i < CONTENDERS_MAX; i++) {
		if (!channel->contenders[i])
			continue;
		channel->contenders[i]->clone = false;
		channel->contenders[i]->challenged_ms = NEVER;
	}
}

void channel_say_farewell(struct channels *channels)
{
	channels->farewell_ms = channels->now + FAREWELL_MS;
	for (size_t i = 0; i < channels->map.nr; i++) {
		struct channel *channel = channels->map.values[i];
		struct session *session = channel_sending_session(channels, channel);

		if (session)
			channel_send_in(channels, channel, session, KIND_LEAVING, NULL, 0);
	}
}

void channels_leave(struct channels *channels)
{
	channels->farewell_ms = channels->next_ms = channels->now;
}

/* Whether to believe a peer that calls this host a clone. An ordinary member is believed only while
 * no third host is talking to us (invariant I3 in docs/dev/sync-design.md). */
static bool is_credible(const struct channels *channels, const struct channel *teller)
{
	if (teller->certificate && teller->certificate->roles & ROLE_OPERATOR)
		return true;
	for (size_t i = 0; i < channels->map.nr; i++) {
		const struct channel *other = channels->map.values[i];

		if (other != teller && other->talks_until_ms > channels->now)
			return false;
	}
	return true;
}

void contender_on_clone_notice(struct channels *channels, const struct channel *teller,
			       const struct reader *reader)
{
	const uint32_t self = channels_host(channels);
	const bool known = channels_clone(channels, self);
	char text[WIRE_TEXT_LEN] = "", canonical[WIRE_TEXT_LEN];

	if (reader_left(reader) < sizeof(text))
		memcpy(text, reader->at, reader_left(reader));
	if (address_canonical(text, canonical) < 0) {
		channels->counters.malformed++;
		return;
	}
	if (!is_credible(channels, teller))
		return;
	strcpy(channels->original, canonical);
	channels->original_ms = channels->now;
	if (!known && channels->user.on_clone)
		channels->user.on_clone(channels->user.data, self, canonical);
}

const char *channels_clone(const struct channels *channels, uint32_t host)
{
	const struct channel *channel = hostmap_find(&channels->map, host);

	if (host == channels_host(channels)) {
		if (channels->original[0] && channels->now - channels->original_ms < CONTENDER_MS)
			return channels->original;
		return NULL;
	}
	for (size_t i = 0; channel && i < CONTENDERS_MAX; i++)
		if (channel->contenders[i] && channel->contenders[i]->clone)
			return channel->contenders[i]->address;
	return NULL;
}
