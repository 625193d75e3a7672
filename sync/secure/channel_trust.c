// SPDX-License-Identifier: GPL-2.0
/* Checks the certificates of peers, and exchanges trust bundles and renewals with them. */
#include "sync/secure/channel.h"

#define SPREAD_MS     200 /* a trust bundle is sent to SPREAD_NR hosts this often */
#define SPREAD_NR     8
#define TELL_AGAIN_MS 2000 /* minimum interval between repeats to the same host */

/* Rate limits for handshakes that need signature checks. Each known host has its own buckets; all
 * unauthenticated peers share one. */
#define UNAUTHENTICATED_RATE 100 /* handshakes per second */
#define HOST_RATE	     2

#define CONTROL_MAX 1100

/* Whether the peer may lack our trust bundle, or one of its rivals. */
static bool trust_differs(const struct channels *channels, const struct channel *channel)
{
	return channel->trust_hash != channels->identity.trust_bundle.hash;
}

/* Returns false if there is no space for it now. */
static bool send_signed_bundle(struct channels *channels, struct channel *channel,
			       const uint8_t *bytes, size_t nr)
{
	if (nr > CONTROL_MAX)
		return frames_send(channels, channel, KIND_TRUST_BUNDLE, bytes, nr) != -EAGAIN;
	channel_send_in(channels, channel, channel->current, KIND_TRUST_BUNDLE, bytes, nr);
	return true;
}

void channel_send_trust_bundle(struct channels *channels, struct channel *channel)
{
	const struct trust_bundle *trust_bundle = &channels->identity.trust_bundle;
	bool is_sent = true;

	channel->trust_bundle_due = false;
	if (!channel->current || !trust_differs(channels, channel) ||
	    channels->now - channel->trust_bundle_sent_ms < TELL_AGAIN_MS)
		return;
	channel->trust_bundle_sent_ms = channels->now;
	for (size_t i = 0; i < trust_bundle->nr_rivals && is_sent; i++) {
		const struct trust_rival *rival = &trust_bundle->rivals[i];

		is_sent = send_signed_bundle(channels, channel,
					     trust_bundle->rival_bytes + rival->at, rival->nr);
	}
	if (is_sent && send_signed_bundle(channels, channel, trust_bundle->bytes, trust_bundle->nr))
		return;
	channel->trust_bundle_due = true;
	channel->trust_bundle_sent_ms = INT64_MIN / 2;
	channel_wake(channels, channel, channels->now + FRAME_POLL_MS);
}

static void send_version(struct channels *channels, struct channel *channel)
{
	const struct trust_bundle *trust_bundle = &channels->identity.trust_bundle;
	const uint64_t words[] = {trust_bundle->version, trust_bundle->hash};

	channel_send_in(channels, channel, channel->current, KIND_VERSION, words, sizeof(words));
}

void channel_catch_up(struct channels *channels, struct channel *channel)
{
	channel_send_trust_bundle(channels, channel);
	if (!channel->renewed)
		return;
	if (channel->certificate->serial >= channel->renewed->serial) {
		free(channel->renewed);
		channel->renewed = NULL;
	} else if (channel->current) {
		channel_send_in(channels, channel, channel->current, KIND_CERTIFICATE,
				channel->renewed->bytes, channel->renewed->nr);
	}
}

int channel_check_certificate(const struct channels *channels, const struct channel *channel,
			      const struct certificate *certificate)
{
	int r = trust_bundle_admits(&channels->identity.trust_bundle, certificate);

	if (r == 0 && channel && channel->certificate &&
	    certificate->serial < channel->certificate->serial)
		r = -EKEYREVOKED;
	if (r == 0 && trust_bundle_expires(&channels->identity.trust_bundle, certificate))
		r = -EKEYEXPIRED;
	return r;
}

bool channel_admitted(const struct channels *channels, const struct channel *channel)
{
	return channel->certificate &&
	       channel_check_certificate(channels, NULL, channel->certificate) == 0;
}

void channel_follow_trust_bundle(struct channels *channels)
{
	for (size_t i = 0; i < channels->map.nr; i++) {
		struct channel *channel = channels->map.values[i];

		if (channel->certificate && !channel_admitted(channels, channel))
			channel_close(channels, channel);
	}
	channels->spread_ms = channels->now;
	channels->next_ms = sooner_of(channels->next_ms, channels->spread_ms);
}

int channel_take_trust_bundle(struct channels *channels, const struct trust_bundle *trust_bundle)
{
	struct trust_bundle *own = &channels->identity.trust_bundle;
	int r;

	if (!trust_bundle_believes(own, trust_bundle)) {
		r = trust_bundle_follows(own, trust_bundle);
		if (r != -ESTALE)
			channels->counters.trust_bundles_refused++;
		return r;
	}
	r = trust_bundle_merge(own, trust_bundle);
	if (r == 0)
		return -ESTALE;
	if (r < 0) {
		channels->counters.no_memory++;
		return r;
	}
	channels->counters.trust_bundles_followed++;
	channel_follow_trust_bundle(channels);
	return 0;
}

void channel_on_trust_bundle_frame(struct channels *channels, struct channel *channel,
				   struct reader *reader)
{
	struct trust_bundle *trust_bundle = &channels->received;
	int r = trust_bundle_open(trust_bundle, reader->at, reader_left(reader));

	if (r < 0) {
		channels->counters.trust_bundles_refused++;
		return;
	}
	r = channel_take_trust_bundle(channels, trust_bundle);
	if ((r == 0 || r == -ESTALE) && trust_bundle->version > channel->trust_bundle) {
		channel->trust_bundle = trust_bundle->version;
		channel->trust_hash = trust_bundle->hash;
	}
	if (r == 0)
		channels->user.on_trust_bundle(channels->user.data,
					       &channels->identity.trust_bundle);
	/* Acknowledge the trust bundle, unless it has just cut off its sender. */
	if (channel->current)
		send_version(channels, channel);
}

void channel_on_version(struct channels *channels, struct channel *channel, struct reader *reader)
{
	uint64_t version, hash;

	get_u64(reader, &version);
	get_u64(reader, &hash);
	if (reader->bad) {
		channels->counters.malformed++;
		return;
	}
	channel->trust_bundle = version;
	channel->trust_hash = hash;
	channel_send_trust_bundle(channels, channel);
	if (version > channels->identity.trust_bundle.version && channel->current)
		send_version(channels, channel);
}

void channel_spread_trust_bundle(struct channels *channels)
{
	size_t reported = 0, left = 0, last = 0;

	for (size_t i = 0; i < channels->map.nr; i++) {
		struct channel *channel =
			channels->map.values[(channels->spread + i) % channels->map.nr];

		if (!channel->current || !trust_differs(channels, channel))
			continue;
		left++;
		if (reported == SPREAD_NR ||
		    channels->now - channel->trust_bundle_sent_ms < TELL_AGAIN_MS)
			continue;
		channel_send_trust_bundle(channels, channel);
		last = i;
		reported++;
	}
	if (channels->map.nr)
		channels->spread = (channels->spread + last + 1) % channels->map.nr;
	channels->spread_ms = left ? channels->now + SPREAD_MS : NEVER;
}

void channel_renew_sessions(struct channels *channels)
{
	for (size_t i = 0; i < channels->map.nr; i++) {
		struct channel *channel = channels->map.values[i];

		if (!channel->current && !channel->handshake && !channel->accepted)
			continue;
		/* One that is in progress has the previous certificate. */
		handshake_drop(channels, &channel->handshake);
		channel->wanted_ms = channels->now;
		handshake_begin(channels, channel);
	}
}

void channel_on_certificate(struct channels *channels, struct reader *reader)
{
	struct certificate *own = &channels->identity.certificate, renewed;

	if (certificate_open(&renewed, reader->at, reader_left(reader)) < 0 ||
	    renewed.host != own->host || !public_key_equal(&renewed.key, &own->key) ||
	    trust_bundle_admits(&channels->identity.trust_bundle, &renewed) < 0) {
		channels->counters.renewals_refused++;
		return;
	}
	if (renewed.serial <= own->serial)
		return;
	*own = renewed;
	channels->user.on_renewed(channels->user.data, own);
	channel_renew_sessions(channels);
}

void channel_offer_trust_bundle(struct channels *channels, const char *address)
{
	const struct trust_bundle *trust_bundle = &channels->identity.trust_bundle;
	uint8_t *packet = channels->packet;
	size_t nr;

	if (trust_bundle->nr > CONTROL_MAX) {
		packet = channels->env.frame_new(channels->env.data, trust_bundle->nr + GATE_BYTES);
		if (!packet) {
			channels->counters.no_memory++;
			return;
		}
	}
	memcpy(packet + GATE_HEADROOM, trust_bundle->bytes, trust_bundle->nr);
	nr = gate_seal(&channels->gate, SECURE_TRUST_BUNDLE, packet, trust_bundle->nr);
	if (packet != channels->packet)
		channels->env.push(channels->env.data, address, packet, nr);
	else
		channels->env.transmit(channels->env.data, address, packet, nr);
}

bool channel_within_rate(struct channels *channels, struct rate *of_host)
{
	const uint64_t now_ns = (uint64_t)channels->now * 1000000;
	bool serves;

	if (of_host)
		serves = rate_take(of_host, now_ns, HOST_RATE, HOST_BURST);
	else
		serves = rate_take(&channels->unauthenticated, now_ns, UNAUTHENTICATED_RATE,
				   UNAUTHENTICATED_BURST);
	if (!serves)
		channels->counters.flooded++;
	return serves;
}

void channel_offer_renewal(struct channels *channels, const struct channel *channel,
			   const struct offer *offer, const struct certificate *offered)
{
	const struct certificate *newest = channel->renewed ?: channel->certificate;

	if (!newest || newest->serial <= offered->serial ||
	    !public_key_equal(&newest->key, &offered->key) ||
	    channel_check_certificate(channels, channel, offered) == 0 ||
	    channel_check_certificate(channels, channel, newest) < 0 ||
	    !channel_within_rate(channels, NULL) || offer_verify(offer, offered) < 0)
		return;
	if (offer->trust_bundle < channels->identity.trust_bundle.version)
		channel_offer_trust_bundle(channels, offer->address);
	memcpy(channels->packet + GATE_HEADROOM, newest->bytes, newest->nr);
	channels->env.transmit(
		channels->env.data, offer->address, channels->packet,
		gate_seal(&channels->gate, SECURE_CERTIFICATE, channels->packet, newest->nr));
}
