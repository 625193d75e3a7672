// SPDX-License-Identifier: GPL-2.0
/* Sends a channel's stream of large frames in order, with flow control. */
#include "sync/secure/channel.h"

#define FRAME_ACK_MS  20
#define FRAME_ACK_NR  8 /* received frames that trigger an immediate ACK */
#define FRAME_LOST_MS 5000
#define GAP_MS	      50 /* least interval between reports of a gap */

uint32_t frames_under_way(const struct channel *channel)
{
	return channel->sequence - channel->frames_acked;
}

void frames_new_stream(struct channels *channels, struct channel *channel)
{
	channels->counters.frames_lost += frames_under_way(channel);
	channel->stream = (uint64_t)channels->incarnation << 32 | ++channels->streams;
	channel->sequence = channel->frames_acked = 0;
	channel->poll_ms = NEVER;
}

static void frame_sent(struct channels *channels, struct channel *channel)
{
	channels->counters.frames_sent++;
	if (frames_under_way(channel) == 0)
		channel->progress_ms = channels->now;
	channel->sequence++;
	if (channel->poll_ms == NEVER) {
		channel->poll_ms = channels->now + FRAME_POLL_MS;
		channel_wake(channels, channel, channel->poll_ms);
	}
}

int frames_send(struct channels *channels, struct channel *channel, enum message_kind kind,
		const void *bytes, size_t nr)
{
	struct session *session;
	struct writer writer;
	uint8_t *frame;
	size_t length;

	if (!channel->address[0])
		return -EHOSTUNREACH;
	session = channel_sending_session(channels, channel);
	if (!session || frames_under_way(channel) >= CHANNEL_WINDOW)
		return -EAGAIN;
	if (!channel->stream)
		frames_new_stream(channels, channel);
	frame = channels->env.frame_new(channels->env.data,
					SESSION_HEAD + FRAME_HEAD + nr + SESSION_MAC);
	if (!frame)
		return -ENOMEM;
	writer_init(&writer, frame + SESSION_HEAD, FRAME_HEAD + nr);
	put_u8(&writer, (uint8_t)kind);
	put_u64(&writer, channel->stream);
	put_u32(&writer, channel->sequence);
	put_bytes(&writer, bytes, nr);
	length = session_seal(session, PLANE_BULK, frame, writer_used(&writer));
	if (!channels->env.push(channels->env.data, channel->address, frame, length))
		return -EAGAIN;
	frame_sent(channels, channel);
	return 0;
}

int channels_bulk(struct channels *channels, uint32_t to, const void *bytes, size_t nr)
{
	struct channel *channel = hostmap_find(&channels->map, to);
	int r;

	if (nr > WIRE_FRAME)
		return -EMSGSIZE;
	if (!channel)
		return -EHOSTUNREACH;
	r = frames_send(channels, channel, KIND_DATA, bytes, nr);
	if (r == -EAGAIN) {
		channel->bulk_wanted = true;
		channel_wake(channels, channel, channels->now + PUSH_MS);
	}
	return r;
}

void frames_bulk_ready(struct channels *channels, struct channel *channel)
{
	if (!channel->bulk_wanted || frames_under_way(channel) >= CHANNEL_WINDOW ||
	    !channel->current)
		return;
	channel->bulk_wanted = false;
	channels->user.on_bulk_ready(channels->user.data, channel->host);
}

void frames_send_ack(struct channels *channels, struct channel *channel, bool gap)
{
	struct writer writer;
	uint8_t bytes[16];

	channel->frames_ack_ms = NEVER;
	channel->unacked_frames = 0;
	if (!channel->current)
		return;
	writer_init(&writer, bytes, sizeof(bytes));
	put_u64(&writer, channel->reading);
	put_u32(&writer, channel->expected);
	put_u8(&writer, gap);
	channel_send_in(channels, channel, channel->current, KIND_FRAMES_ACK, bytes,
			writer_used(&writer));
}

void frames_on_ack(struct channels *channels, struct channel *channel, struct reader *reader)
{
	uint32_t expected;
	uint64_t stream;
	uint8_t gap;

	get_u64(reader, &stream);
	get_u32(reader, &expected);
	get_u8(reader, &gap);
	if (reader->bad) {
		channels->counters.malformed++;
		return;
	}
	/* Ignore acknowledgements of other streams, unless an older one reports a gap. */
	if (!channel->stream || (stream != channel->stream && !(gap && stream < channel->stream)))
		return;
	if (stream != channel->stream) {
		/* The peer missed the first frame of the current stream. */
		if (frames_under_way(channel))
			frames_new_stream(channels, channel);
	} else if (expected - channel->frames_acked <= frames_under_way(channel)) {
		if (expected != channel->frames_acked)
			channel->progress_ms = channels->now;
		channel->frames_acked = expected;
		if (gap && frames_under_way(channel))
			frames_new_stream(channels, channel);
	}
	if (!frames_under_way(channel))
		channel->poll_ms = NEVER;
	frames_bulk_ready(channels, channel);
}

static void tell_gap(struct channels *channels, struct channel *channel)
{
	channels->counters.frames_out_of_order++;
	if (channels->now - channel->gap_ms < GAP_MS)
		return;
	channel->gap_ms = channels->now;
	frames_send_ack(channels, channel, true);
}

bool frames_in_order(struct channels *channels, struct channel *channel, uint64_t stream,
		     uint32_t sequence)
{
	if (stream > channel->reading && sequence == 0) {
		channel->reading = stream;
		channel->expected = 0;
	}
	if (stream != channel->reading || sequence != channel->expected) {
		tell_gap(channels, channel);
		return false;
	}
	channel->expected++;
	channel->unacked_frames++;
	if (channel->unacked_frames >= FRAME_ACK_NR) {
		frames_send_ack(channels, channel, false);
	} else if (channel->frames_ack_ms == NEVER) {
		channel->frames_ack_ms = channels->now + FRAME_ACK_MS;
		channel_wake(channels, channel, channel->frames_ack_ms);
	}
	return true;
}

void frames_poll(struct channels *channels, struct channel *channel)
{
	if (!frames_under_way(channel)) {
		channel->poll_ms = NEVER;
		return;
	}
	if (channels->now - channel->progress_ms >= FRAME_LOST_MS) {
		frames_new_stream(channels, channel);
		frames_bulk_ready(channels, channel);
		return;
	}
	channel->poll_ms = channels->now + FRAME_POLL_MS;
	if (channel->current)
		channel_send_in(channels, channel, channel->current, KIND_FRAMES_POLL,
				&channel->stream, sizeof(channel->stream));
}
