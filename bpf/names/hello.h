/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_HELLO_H
#define DFW_BPF_HELLO_H

#include <dfw/name.h>
#include <dfw/note.h>
#include <dfw/server_name.h>

#include "bpf/parse/context.h"

/*
 * Reads the server's name from the start of a client's stream: from the extension server_name of a
 * TLS ClientHello (RFC 8446 4.1.2, RFC 6066 3), or from the Host of an HTTP/1 request (RFC 9112
 * 3.2). Both are called the hello here.
 *
 * The reader asks for the bytes that matter, by their position, and skips the others. It records
 * those bytes in a transcript, which is its whole state between two segments. For each segment
 * it starts again, takes known bytes from the transcript, and compares them with the segment's.
 *
 * Invariants:
 *   - A segment is accepted only if each of its bytes is equal to the transcript, new and recorded,
 *     or without meaning for the reader. So the server finds the same name in any mixture of the
 *     accepted segments, whichever of them are lost.
 *   - The hello is read to its end. It has no name if two servers could disagree about it: if it
 *     has two names, lengths that do not add up, or a line that does not end with CR LF.
 */

enum hello_result {
	HELLO_GO_ON = 0,
	HELLO_MORE, /* the segment is accepted, and the hello goes on */
	HELLO_NAMED,
	HELLO_NAMELESS,
	HELLO_REFUSED, /* the segment follows a gap, or contradicts the transcript */
};

enum hello_state {
	HELLO_BEGINS = 0,
	/* The numeric fields of a ClientHello. */
	TLS_TYPE,
	TLS_LENGTH,
	TLS_SESSION,
	TLS_SUITES,
	TLS_COMPRESSION,
	TLS_EXTENSIONS,
	TLS_EXTENSION, /* an extension's type and length */
	TLS_NAME_LIST, /* the length of the server name list, and the type of its first name */
	TLS_NAME_LENGTH,
	TLS_NAME,
	/* Positions within an HTTP request. */
	HTTP_METHOD,
	HTTP_TARGET,
	HTTP_TEXT, /* the rest of a line */
	HTTP_LINE_FEED,
	HTTP_FIELD, /* at the start of a line, or in the word Host */
	HTTP_HOST,
	HTTP_PORT,
	HTTP_BLANKS,
	HTTP_LAST_FEED,
};

#define TLS_HANDSHAKE	 22
#define TLS_CLIENT_HELLO 1
#define TLS_RECORD_MAX	 16384
#define TLS_RANDOM_BYTES 34 /* the ClientHello's version and random */

#define HELLO_WINDOW  128 /* bytes copied from the frame at a time; a power of two */
#define HELLO_RUN_MAX 255

/* The bytes that the reader has used so far, one symbol each. The ignored rest of an HTTP line is
 * run-length encoded: its symbol is the number of bytes before the CR, or HELLO_RUN_MAX if the line
 * goes on. */
struct transcript {
	__u32 begin; /* the sequence number of the stream's first byte */
	__u16 known; /* the symbols cover the stream before this position */
	__u16 nr;
	__u8 symbols[DFW_NOTE_PARTS * DFW_NOTE_BYTES - 8];
};

struct hello {
	union {
		struct transcript transcript;
		struct dfw_note_part transcript_parts[DFW_NOTE_PARTS];
	};
	union {
		struct dfw_server_name name;
		struct dfw_note_part name_parts[sizeof(struct dfw_server_name) / DFW_NOTE_BYTES];
	};
	__u8 window[HELLO_WINDOW]; /* a copy of some bytes of the segment */

	/* The segment. */
	__s32 first; /* the position of its first byte in the stream */
	__u32 bytes;
	__u32 offset; /* that byte's offset in the frame */
	__u32 stamp;  /* ties together the saved parts of one name or transcript */

	struct {
		__u32 window_at; /* the offset of `window` in the segment */
		__u32 window_bytes;
		__u32 at;     /* the position of the next byte that matters */
		__u32 symbol; /* that byte's index in the transcript */
		__u32 run;    /* HTTP_TEXT: length of the current run of ignored bytes */
		__u32 value;  /* TLS: the current number; HTTP: letters of "host:" so far */
		__u32 want;   /* bytes of the number still to come */
		__u32 skip;   /* bytes of the ClientHello to skip before the number */
		__u32 left;   /* bytes of the ClientHello after the number */
		__u32 record; /* bytes left of the TLS record */
		__u32 inner;  /* bytes left of the extension server_name */
		/* progress in the record's header: 1 or 2 before that byte of its length, else 0 */
		__u8 head;
		__u8 state;  /* enum hello_state */
		__u8 seen;   /* a server_name extension or Host field has been seen */
		__u8 result; /* enum hello_result */
	} reader __attribute__((aligned(8)));
};

static __always_inline __u32 hello_lower(__u32 byte)
{
	return byte - 'A' <= 'Z' - 'A' ? byte | 0x20 : byte;
}

/* Appends a byte to the server name. A byte that is invalid in a host name makes the connection
 * count as nameless. */
static __always_inline int hello_letter(struct hello *hello, __u32 byte)
{
	__u32 at = hello->name.bytes ?: 1;

	byte = hello_lower(byte);
	barrier_var(at);
	if (at < 1 || at > DFW_NAME_MAX) /* a final dot may follow the longest name */
		return HELLO_NAMELESS;
	hello->name.text[0] = '.';
	if (byte == '.' ? hello->name.text[at - 1] == '.'
			: byte - 'a' > 'z' - 'a' && byte - '0' > 9 && byte != '-' && byte != '_')
		return HELLO_NAMELESS;
	hello->name.text[at] = byte;
	hello->name.bytes = at + 1;
	return HELLO_GO_ON;
}

static __always_inline int hello_end(struct hello *hello)
{
	__u32 last = hello->name.bytes - 1;

	barrier_var(last);
	if (last > DFW_NAME_MAX)
		return HELLO_NAMELESS;
	if (hello->name.text[last] == '.')
		hello->name.bytes--;
	return hello->name.bytes > DFW_NAME_MAX ? HELLO_NAMELESS : HELLO_NAMED;
}

/* ---- TLS ------------------------------------------------------------------------------------- */

/* Makes the parser skip `skip` bytes, and then read a field of `bytes` bytes. */
static __always_inline int tls_expect(struct hello *hello, __u32 skip, __u32 state, __u32 bytes)
{
	if (state == TLS_EXTENSION && skip == hello->reader.left)
		return hello_end(hello);
	if (skip + bytes > hello->reader.left)
		return HELLO_NAMELESS;
	hello->reader.left -= skip + bytes;
	hello->reader.skip = skip;
	hello->reader.state = state;
	hello->reader.want = bytes;
	hello->reader.value = 0;
	return HELLO_GO_ON;
}

/* Handles a complete numeric field of the ClientHello. */
static __always_inline int tls_number(struct hello *hello, __u32 value)
{
	switch (hello->reader.state) {
	case TLS_TYPE:
		hello->reader.left = 3;
		return value == TLS_CLIENT_HELLO ? tls_expect(hello, 0, TLS_LENGTH, 3)
						 : HELLO_NAMELESS;
	case TLS_LENGTH:
		hello->reader.left = value;
		return tls_expect(hello, TLS_RANDOM_BYTES, TLS_SESSION, 1);
	case TLS_SESSION:
		return tls_expect(hello, value, TLS_SUITES, 2);
	case TLS_SUITES:
		return tls_expect(hello, value, TLS_COMPRESSION, 1);
	case TLS_COMPRESSION:
		return tls_expect(hello, value, TLS_EXTENSIONS, 2);
	case TLS_EXTENSIONS:
		return value == hello->reader.left ? tls_expect(hello, 0, TLS_EXTENSION, 4)
						   : HELLO_NAMELESS;
	case TLS_EXTENSION:
		if (value >> 16) /* server_name has the type 0 */
			return tls_expect(hello, value & 0xffff, TLS_EXTENSION, 4);
		hello->reader.inner = value - 5;
		return hello->reader.seen++ || value <= 5 ? HELLO_NAMELESS
							  : tls_expect(hello, 0, TLS_NAME_LIST, 3);
	case TLS_NAME_LIST: /* host_name has the type 0 */
		return value == (hello->reader.inner + 3) << 8
			       ? tls_expect(hello, 0, TLS_NAME_LENGTH, 2)
			       : HELLO_NAMELESS;
	case TLS_NAME_LENGTH:
		return value == hello->reader.inner ? tls_expect(hello, 0, TLS_NAME, 1)
						    : HELLO_NAMELESS;
	}
	if (hello_letter(hello, value))
		return HELLO_NAMELESS;
	return --hello->reader.inner ? tls_expect(hello, 0, TLS_NAME, 1)
				     : tls_expect(hello, 0, TLS_EXTENSION, 4);
}

/* Takes a byte of a record (RFC 8446 5.1): of its type, its length or its content. */
static __always_inline int tls_byte(struct hello *hello, __u32 byte)
{
	int result = HELLO_GO_ON;
	__u32 skip;

	if (hello->reader.head == 2) {
		hello->reader.head = 0;
		hello->reader.record |= byte;
		if (hello->reader.record - 1 >= TLS_RECORD_MAX)
			return HELLO_NAMELESS;
	} else if (hello->reader.head) {
		hello->reader.head = 2;
		hello->reader.record = byte << 8;
		return HELLO_GO_ON;
	} else if (!hello->reader.record) {
		hello->reader.head = 1;
		hello->reader.at += 2; /* skip the record's version */
		return byte == TLS_HANDSHAKE ? HELLO_GO_ON : HELLO_NAMELESS;
	} else {
		hello->reader.record--;
		hello->reader.value = hello->reader.value << 8 | byte;
		if (--hello->reader.want == 0)
			result = tls_number(hello, hello->reader.value);
	}
	skip = hello->reader.skip < hello->reader.record ? hello->reader.skip
							 : hello->reader.record;
	hello->reader.at += skip;
	hello->reader.skip -= skip;
	hello->reader.record -= skip;
	return result;
}

/* Consumes and records all bytes of a field but its last, if the field is new and lies within the
 * window and the TLS record. That halves the loop iterations. `at` is its offset in the segment. */
static __always_inline void tls_leading_bytes(struct hello *hello, __u32 at)
{
	const __u32 nr = hello->reader.want - 1;
	__u32 from = at - hello->reader.window_at, index = hello->reader.symbol;
	__be32 word;

	barrier_var(from);
	barrier_var(index);
	if (nr - 1 >= sizeof(word) - 1 || hello->reader.head || hello->reader.record <= nr ||
	    hello->reader.at < hello->transcript.known ||
	    hello->reader.at + nr >= DFW_HELLO_BYTES || from > HELLO_WINDOW - sizeof(word) ||
	    from + nr >= hello->reader.window_bytes ||
	    index > sizeof(hello->transcript.symbols) - sizeof(word))
		return;
	__builtin_memcpy(&word, &hello->window[from], sizeof(word));
	__builtin_memcpy(&hello->transcript.symbols[index], &word, sizeof(word));
	hello->reader.value = hello->reader.value << 8 * nr | bpf_ntohl(word) >> (32 - 8 * nr);
	hello->reader.want = 1;
	hello->reader.record -= nr;
	hello->reader.symbol += nr;
	hello->reader.at += nr;
}

/* ---- HTTP ------------------------------------------------------------------------------------ */

#define HTTP_HOST_WORD	  0x3a74736f68ULL /* "host:", from the lowest byte on */
#define HTTP_HOST_LETTERS 5

static __always_inline int http_next(struct hello *hello, __u32 state)
{
	hello->reader.state = state;
	hello->reader.value = 0;
	return HELLO_GO_ON;
}

/* Parses a byte at the start of a header line, looking for "Host:". White space there is refused:
 * it would continue the previous line, or hide a Host field. */
static __always_inline int http_field(struct hello *hello, __u32 byte)
{
	if (byte == '\r' && !hello->reader.value)
		return http_next(hello, HTTP_LAST_FEED);
	if (hello_lower(byte) != (__u8)(HTTP_HOST_WORD >> (hello->reader.value * 8 & 63)))
		return byte <= ' ' ? HELLO_NAMELESS : http_next(hello, HTTP_TEXT);
	if (++hello->reader.value < HTTP_HOST_LETTERS)
		return HELLO_GO_ON;
	return hello->reader.seen++ ? HELLO_NAMELESS : http_next(hello, HTTP_HOST);
}

/* Takes a byte of the Host's value: the name, perhaps a port, and blanks around them. */
static __always_inline int http_host(struct hello *hello, __u32 byte)
{
	const __u32 state = hello->reader.state;

	if (byte == '\r')
		return http_next(hello, HTTP_LINE_FEED);
	if (byte == ' ' || byte == '\t')
		return state == HTTP_HOST && !hello->name.bytes ? HELLO_GO_ON
								: http_next(hello, HTTP_BLANKS);
	if (state == HTTP_HOST)
		return byte == ':' ? http_next(hello, HTTP_PORT) : hello_letter(hello, byte);
	return state == HTTP_PORT && byte - '0' <= 9 ? HELLO_GO_ON : HELLO_NAMELESS;
}

DFW_STEP int http_byte(struct hello *hello, __u32 byte)
{
	if (!hello)
		return HELLO_REFUSED;
	switch (hello->reader.state) {
	case HTTP_METHOD:
		if (byte == ' ')
			return http_next(hello, HTTP_TARGET);
		return byte - 'A' <= 'Z' - 'A' || byte == '-' ? HELLO_GO_ON : HELLO_NAMELESS;
	case HTTP_TARGET: /* other targets name a host, which overrides Host (RFC 9112 3.2.2) */
		return byte == '/' || byte == '*' ? http_next(hello, HTTP_TEXT) : HELLO_NAMELESS;
	case HTTP_TEXT:
		if (byte == '\r')
			return http_next(hello, HTTP_LINE_FEED);
		return byte == '\n' ? HELLO_NAMELESS : HELLO_GO_ON;
	case HTTP_LINE_FEED:
		return byte == '\n' ? http_next(hello, HTTP_FIELD) : HELLO_NAMELESS;
	case HTTP_FIELD:
		return http_field(hello, byte);
	case HTTP_LAST_FEED:
		return byte == '\n' ? hello_end(hello) : HELLO_NAMELESS;
	}
	return http_host(hello, byte);
}

/* ---- The stream ------------------------------------------------------------------------------ */

/* Fills the window from the segment's byte `at` on. The skb need not be linear. */
static __always_inline bool hello_load(context_t *ctx, struct hello *hello, __u32 at)
{
	__u32 left, last;

	left = hello->bytes - at;
	last = (left < HELLO_WINDOW ? left : HELLO_WINDOW) - 1;
	barrier_var(last); /* the verifier must see the bound on this register */
	if (last >= HELLO_WINDOW ||
	    context_load_bytes(ctx, hello->offset + at, hello->window, last + 1) < 0)
		return false;
	hello->reader.window_at = at;
	hello->reader.window_bytes = last + 1;
	return true;
}

/* Compares the next byte with the transcript, or records it there. `byte` is -1 if the segment
 * lacks it. Returns the byte to parse, or a negated enum hello_result. */
static __always_inline int hello_transcribe(struct hello *hello, int byte)
{
	struct transcript *transcript = &hello->transcript;
	const bool text = hello->reader.state == HTTP_TEXT;
	__u32 index, symbol;

	if (text && byte >= 0 && byte != '\r' && byte != '\n')
		byte = ' ';
	index = hello->reader.symbol;
	barrier_var(index);
	if (index >= sizeof(transcript->symbols))
		return -HELLO_NAMELESS;
	if (hello->reader.at < transcript->known) {
		symbol = transcript->symbols[index];
		if (text)
			symbol = hello->reader.run < symbol ? ' ' : '\r';
		if (byte >= 0 && byte != (int)symbol)
			return -HELLO_REFUSED;
		byte = (int)symbol;
	} else if (byte < 0) {
		return (__s32)hello->reader.at < hello->first ? -HELLO_REFUSED : -HELLO_MORE;
	} else {
		const __u32 ends_word = byte == ' ';

		transcript->symbols[index] = text ? hello->reader.run + ends_word : (__u32)byte;
		transcript->nr = index + 1;
		transcript->known = hello->reader.at + 1;
	}
	if (!text || byte != ' ' || ++hello->reader.run == HELLO_RUN_MAX) {
		hello->reader.symbol++;
		hello->reader.run = 0;
	}
	return byte;
}

/* Takes the next byte that matters. Returns enum hello_result. */
static __always_inline int hello_take(context_t *ctx, struct hello *hello)
{
	__u32 at = hello->reader.at - hello->first;
	int byte = -1;

	if (hello->reader.at >= DFW_HELLO_BYTES)
		return HELLO_NAMELESS;
	if (at < hello->bytes) {
		if (at - hello->reader.window_at >= hello->reader.window_bytes &&
		    !hello_load(ctx, hello, at))
			return HELLO_REFUSED;
		tls_leading_bytes(hello, at);
		at = hello->reader.at - hello->first - hello->reader.window_at;
		byte = hello->window[at & (HELLO_WINDOW - 1)];
	}
	byte = hello_transcribe(hello, byte);
	if (byte < 0)
		return -byte;
	hello->reader.at++;
	if (hello->reader.state == HELLO_BEGINS) {
		if (byte == ' ')
			return HELLO_NAMELESS;
		hello->reader.state = byte == TLS_HANDSHAKE ? TLS_TYPE : HTTP_METHOD;
		hello->reader.want = 1;
	}
	return hello->reader.state < HTTP_METHOD ? tls_byte(hello, byte) : http_byte(hello, byte);
}

/* One step of the reader's loop: consumes a byte. Returns 1 to end the loop, once
 * hello->reader.result is final. */
DFW_STEP int hello_step(context_t *ctx, struct hello *hello)
{
	if (!hello)
		return 1;
	hello->reader.result = hello_take(ctx, hello);
	return hello->reader.result != HELLO_GO_ON;
}

struct hello_walk {
	context_t *ctx;
	struct hello *hello;
};

static long hello_each(__u64 index __attribute__((unused)), void *data)
{
	const struct hello_walk *walk = data;
	int over = hello_step(walk->ctx, walk->hello);

	barrier_var(over); /* the verifier requires a result of 0 or 1 */
	return over & 1;
}

/* Reads the segment that `first`, `bytes` and `offset` describe, and extends the transcript.
 * Returns enum hello_result. After HELLO_NAMED, `name` is valid. */
static __always_inline int hello_read(context_t *ctx, struct hello *hello)
{
	struct hello_walk walk = {ctx, hello};

	if (!hello)
		return HELLO_REFUSED;
	__builtin_memset(&hello->reader, 0, sizeof(hello->reader));
	hello->name.bytes = 0;
	bpf_loop(DFW_HELLO_BYTES + 1, hello_each, &walk, 0);
	if (!hello->reader.result)
		return HELLO_REFUSED;
	return hello->reader.result;
}

#endif
