/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_MESSAGES_H
#define SYNC_MESSAGES_H

#include <dfw/flow.h>
#include <dfw/vport.h>

#include "sync/wire.h"

/*
 * Each message is listed once, with its wire type, its struct and its fields in order. The struct,
 * the encoder and the decoder are generated from this list. Never reuse a type. Add a field only at
 * the end of a list, with a default for messages from older hosts.
 *
 * An entry's origin is the host that wrote it.
 */

struct digest {
	uint8_t bytes[32];
};

static inline bool digest_equal(const struct digest *a, const struct digest *b)
{
	return memcmp(a, b, sizeof(*a)) == 0;
}

static inline bool digest_is_zero(const struct digest *digest)
{
	return digest_equal(digest, &(struct digest){});
}

#define FIELDS_PING(F)   \
	F(u32, sequence) \
	F(u32, target) /* so that a misdirected probe is not answered */
#define FIELDS_ACK(F) F(u32, sequence)
/* Reports that the target of an indirect probe has not answered in time. */
#define FIELDS_NACK(F) F(u32, sequence)
#define FIELDS_PING_REQUEST(F) \
	F(u32, sequence)       \
	F(u32, target)
#define FIELDS_MEMBER(F)                                            \
	F(u32, host)                                                \
	F(u8, state)                                                \
	F(u64, incarnation)                                         \
	F(u32, by) /* the host that suspects it of having failed */ \
	F(text, address)
#define FIELDS_COMPARE(F) \
	F(u64, hash)      \
	F(u8, answer) /* 1: a reply */
#define FIELDS_PROGRESS(F) \
	F(u32, host)       \
	F(slice, info) /* its struct host_info */

#define FIELDS_FLOWS_ACK(F)                                           \
	F(uuid, vport)                                                \
	F(u64, epoch)                                                 \
	F(u32, incarnation)                                           \
	F(u32, stream)                                                \
	F(u64, position)     /* all changes up to here are applied */ \
	F(u32, credit)	     /* frames that may be under way */       \
	F(u8, status)	     /* enum flows_status */
#define FIELDS_FLOWS_DROP(F) /* Tells a host that it no longer replicates this vport. */ \
	F(uuid, vport)                                                                   \
	F(u64, epoch)

#define FIELDS_MOVE_PREPARE(F) \
	F(uuid, vport)         \
	F(u64, move)           \
	F(u64, epoch)          \
	F(u64, flows)          \
	F(u8, flags)           \
	F(slice, description)
#define FIELDS_MOVE_ANSWER(F)                                  \
	F(uuid, vport)                                         \
	F(u64, move)                                           \
	F(u8, step)	 /* enum move_step that is answered */ \
	F(u8, result)	 /* enum move_result */                \
	F(u64, position) /* unused */                          \
	F(u64, count)	 /* unused */                          \
	F(tail, reason)	 /* of a refusal, for the operator */
#define FIELDS_MOVE_FINAL(F) \
	F(uuid, vport)       \
	F(u64, move)         \
	F(u64, epoch)        \
	F(u32, incarnation)  \
	F(u32, stream)       \
	F(u64, sequence)     \
	F(u64, count)        \
	F(u64, hash)         \
	F(slice, description)
#define FIELDS_MOVE_CLAIMED(F) \
	F(uuid, vport)         \
	F(u64, move)           \
	F(u64, epoch) /* the new epoch */
#define FIELDS_MOVE_ABORT(F) \
	F(uuid, vport)       \
	F(u64, move)         \
	F(u64, epoch) /* the source's epoch */
#define FIELDS_MOVE_PULL(F) \
	F(uuid, vport)      \
	F(u64, move)        \
	F(u8, flags)

/* With a `base`, which names another object, the bytes are those of a delta against that. */
#define FIELDS_OBJECT_GET(F) \
	F(digest, name)      \
	F(u32, offset)       \
	F(tail, base) /* release 0.9 ignores it, and sends the whole object */
#define FIELDS_OBJECT(F) \
	F(digest, name)  \
	F(u32, offset)   \
	F(u32, total)    \
	F(slice, data)   \
	F(tail, base)

/* An object has up to two policies of 16 MiB, as JSON. */
#define OBJECT_MAX     (48U << 20)
#define OBJECT_MAX_0_9 (16U << 20)

/* Requests and replies between two hosts' daemons, sent in chunks. See <sync/daemon/queries.h>. */
#define FIELDS_QUERY(F)                                                   \
	F(u64, id)                                                        \
	F(u8, repeated)	 /* the requester has seen no progress */         \
	F(u32, received) /* bytes of the answer that the requester has */ \
	F(u32, offset)                                                    \
	F(u32, total)                                                     \
	F(slice, text)
#define FIELDS_QUERY_RESUME(F) \
	F(u64, id)             \
	F(u32, offset) /* bytes of the request that have arrived */
#define FIELDS_ANSWER(F) \
	F(u64, id)       \
	F(u32, offset)   \
	F(u32, total)    \
	F(slice, text)

/* M(type on the wire, ENUMERATOR, struct) */
#define MESSAGES(M)                       \
	M(1, PING, ping)                  \
	M(2, ACK, ack)                    \
	M(3, NACK, nack)                  \
	M(4, PING_REQUEST, ping_request)  \
	M(5, MEMBER, member_record)       \
	M(6, COMPARE, compare)            \
	M(10, PROGRESS, progress_report)  \
	M(17, FLOWS_ACK, flows_ack)       \
	M(18, FLOWS_DROP, flows_drop)     \
	M(32, MOVE_PREPARE, move_prepare) \
	M(33, MOVE_ANSWER, move_answer)   \
	M(34, MOVE_FINAL, move_final)     \
	M(35, MOVE_CLAIMED, move_claimed) \
	M(36, MOVE_ABORT, move_abort)     \
	M(37, MOVE_PULL, move_pull)       \
	M(48, OBJECT_GET, object_get)     \
	M(49, OBJECT, object)             \
	M(96, QUERY, query_message)       \
	M(97, ANSWER, answer_message)     \
	M(98, QUERY_RESUME, query_resume)

enum message_type {
#define MESSAGE_ENUM(number, symbol, name) MESSAGE_##symbol = number,
	MESSAGES(MESSAGE_ENUM)
#undef MESSAGE_ENUM
	/* Messages whose body is not a plain list of fields; see below. */
	MESSAGE_DIGEST = 7,
	MESSAGE_ENTRIES = 8,
	MESSAGE_FLOWS = 16,
};

#define FIELD_u8(field)		   uint8_t field;
#define FIELD_u32(field)	   uint32_t field;
#define FIELD_u64(field)	   uint64_t field;
#define FIELD_uuid(field)	   struct uuid field;
#define FIELD_digest(field)	   struct digest field;
#define FIELD_slice(field)	   struct slice field;
#define FIELD_tail(field)	   struct slice field; /* a last slice that is left out if empty */
#define FIELD_text(field)	   char field[WIRE_TEXT_LEN];
#define FIELD_DECLARE(kind, field) FIELD_##kind(field)

/* put_NAME writes a whole TLV, or nothing and returns false if it does not fit. get_NAME reads a
 * TLV's value and returns 0 or -EBADMSG. */
#define MESSAGE_DECLARE(number, symbol, name)                               \
	struct name {                                                       \
		FIELDS_##symbol(FIELD_DECLARE)                              \
	};                                                                  \
	bool put_##name(struct writer *writer, const struct name *message); \
	int get_##name(struct reader reader, struct name *message);
MESSAGES(MESSAGE_DECLARE)
#undef MESSAGE_DECLARE

/* ---- Digests: one line for each known host --------------------------------------------------- */

struct digest_line {
	uint32_t host;
	uint8_t state;
	uint64_t incarnation; /* its SWIM incarnation; 0: the sender has no membership record */
	uint64_t known;	      /* the sender has this host's registry entries up to this version */
};

#define DIGEST_LINE_BYTES 21
#define DIGEST_LINES	  ((WIRE_DATAGRAM - WIRE_HEADER - WIRE_TLV_HEADER - 11) / DIGEST_LINE_BYTES)

struct digest_message {
	/* 1: a reply, listing only hosts for which the sender is behind; 0: lists all known hosts
	 * in first..last */
	uint8_t answer;
	uint32_t first, last; /* the range of host ids that this message covers */
	uint16_t nr;
	struct digest_line lines[DIGEST_LINES]; /* ascending by host */
};

bool put_digest_message(struct writer *writer, const struct digest_message *message);
int get_digest_message(struct reader reader, struct digest_message *message);

/* ---- Registry entries ------------------------------------------------------------------------ */

enum entry_kind {
	/* a struct host_info; the host's entries up to the version in `epoch` are obsolete */
	ENTRY_HOST = 1,
	ENTRY_VPORT = 2,       /* `id` and `epoch` are the vport's */
	ENTRY_CERTIFICATE = 4, /* verifies the signatures of the origin's entries */
};

#define ENTRY_SIGNATURE 64

#define ENTRY_VALUE_MAX 1000

struct entry_record {
	uint8_t kind;
	uint8_t deleted;
	struct uuid id;
	uint64_t version;
	uint64_t epoch;
	struct slice value;
	struct slice signature; /* ENTRY_SIGNATURE bytes, or none */
};

struct entries_head {
	uint32_t origin;
	/* the message has all of the origin's live entries after this version, up to its last
	 * one */
	uint64_t from;
	uint8_t rumour; /* gossip to pass on, as opposed to an anti-entropy reply */
};

/* A MESSAGE_ENTRIES TLV has one struct entries_head, followed by entry records up to its end. */
void put_entries_head(struct writer *writer, const struct entries_head *head);
void get_entries_head(struct reader *reader, struct entries_head *head);
void put_entry_record(struct writer *writer, const struct entry_record *record);
/* Writes the bytes that a signature covers: the origin, then the record without its signature.
 * Returns the length. */
#define ENTRY_SIGNED_MAX (ENTRY_VALUE_MAX + 64)
size_t entry_signed(uint32_t origin, const struct entry_record *record,
		    uint8_t bytes[ENTRY_SIGNED_MAX]);
bool get_entry_record(struct reader *reader,
		      struct entry_record *record); /* false: end, or reader->bad */

/* ---- Flows ----------------------------------------------------------------------------------- */

enum flow_record_flag {
	FLOW_GONE = 1 << 0,	 /* a tombstone: the flow has ended */
	FLOW_RESYNC = 1 << 1,	 /* the tracked TCP windows may lag behind the endpoints */
	FLOW_HALF_OPEN = 1 << 2, /* no reply was seen yet */
	FLOW_KILLED = 1 << 3,	 /* with FLOW_GONE: by command, so the whole share group ends it */
	/* mask for the flow's protocol helper, as in dfw_flow.flags */
	FLOW_HELPER = DFW_FLOW_HELPER,
};

#define FLOW_INCARNATION_MAX UINT32_MAX

struct flow_record {
	struct dfw_flow_key key;
	uint64_t epoch; /* the epoch of the owner that made the last change */
	uint64_t version;
	uint64_t idle_ms;
	uint64_t age_ms;
	uint32_t rule;
	uint32_t generation;
	uint8_t state;	   /* enum dfw_flow_state */
	uint8_t initiator; /* enum dfw_direction */
	uint8_t scale[DFW_LEGS];
	uint8_t leg_flags[DFW_LEGS];
	uint8_t flags; /* enum flow_record_flag */
	uint8_t start; /* enum dfw_flow_start; no hash covers it */
	/* share group: counts the flows that had this key; at most FLOW_INCARNATION_MAX */
	uint64_t incarnation;
	struct dfw_leg legs[DFW_LEGS];
};

struct flows_head {
	struct uuid vport;
	uint64_t epoch;
	uint32_t incarnation; /* the sending daemon's restart count */
	uint32_t stream;      /* counts the streams since that start */
	uint64_t from;	      /* the frame has all changes in the range (from, to] */
	uint64_t to;
	uint64_t head; /* sequence number of the sender's latest change */
};

enum flows_status {
	FLOWS_OK = 0,
	FLOWS_GAP = 1,	    /* send again from `position` */
	FLOWS_NO_SPACE = 2, /* the receiver cannot store more flows */
	FLOWS_FENCED = 3,   /* a higher epoch is known here */
};

void put_flows_head(struct writer *writer, const struct flows_head *head);
void get_flows_head(struct reader *reader, struct flows_head *head);

/* An integer in groups of 7 bits, the lowest first (LEB128). */
#define WIRE_VARINT 10 /* maximum size */
void put_varint(struct writer *writer, uint64_t value);
uint64_t get_varint(struct reader *reader);

/* An encoded key is the length of an address, both addresses and ports, VLAN and protocol. */
#define FLOW_KEY_BYTES 40 /* maximum size */
void put_flow_key(struct writer *writer, const struct dfw_flow_key *key);
static inline size_t flow_key_bytes(const uint8_t *encoded)
{
	return 8 + 2 * (size_t)encoded[0];
}

/* An encoded flow is its key, a bit mask of the numbers that are not 0, and those numbers. The mask
 * and the numbers are varints. get_flow() does not check that the flow is a possible one. */
void put_flow(struct writer *writer, const struct flow_record *record);
void get_flow(struct reader *reader, struct flow_record *record);
/* Encode and decode a flow record with its log sequence number. If the record does not fit, the
 * encoder writes nothing and returns false. */
bool put_flow_record(struct writer *writer, const struct flow_record *record, uint64_t sequence);
bool get_flow_record(struct reader *reader, struct flow_record *record, uint64_t *sequence);

#define FLOW_RECORD_BYTES 213 /* maximum size of an encoded flow record */

/* ---- Values of registry entries -------------------------------------------------------------- */

/* The value of a registry entry is a list of attributes: u8 number, u8 length, bytes. Readers skip
 * numbers that they do not know. */
void put_value(struct writer *writer, uint8_t number, const void *bytes, size_t nr);
void put_text_value(struct writer *writer, uint8_t number, const char *text);
/* Sets *nr to the bytes written. Returns -EMSGSIZE if they did not fit. */
int value_end(const struct writer *writer, uint16_t *nr);
/* Reads the next attribute. Returns false at the end, or if it is malformed, which sets
 * reader->bad. */
bool next_value(struct reader *reader, uint8_t *number, struct reader *value);

/* A vport's value has all that another host needs to create the vport. <vport.h> numbers the fields
 * that are not listed here. */
enum vport_number {
	VPORT_NAME = 1,
	VPORT_STATE = 6,       /* one byte, enum vport_state_bit */
	VPORT_SHARE = 10,      /* the name of its share group */
	VPORT_MONITORING = 14, /* no bytes: the vport is in monitor mode */
	/* a flag: the VM has stopped, so its addresses no longer identify it */
	VPORT_VM_STOPPED = 20,
	/* a flag: the vport protects a host that has management addresses configured */
	VPORT_MANAGED = 29,
	VPORT_LEARNS_BY_DEFAULT = 30, /* a flag, see spec_learns_by_default() */
	VPORT_SUCCESSOR = 40,	      /* u32: the host that the vport was handed over to */
	VPORT_STEERING_TAG = 41, /* u16: the VLAN that names it in mirrored and inspected packets */
	VPORT_RECORD = 42,     /* the packed record of its VM, in as many attributes as it needs */
	VPORT_NO_CARRIER = 50, /* a flag, see struct vport_spec */
	VPORT_VOUCHED = 51,    /* u32, likewise */
	VPORT_UNCONFIRMED =
		52, /* a flag: its host's dfwd is down, and gives no learned address up */
};

enum vport_state_bit {
	VPORT_ATTACHED = 1 << 0, /* its device is there and filtered */
	VPORT_READY = 1 << 1,	 /* a policy is loaded for it */
	VPORT_HELD = 1 << 2,	 /* it blocks traffic, for example during a migration */
	/* created for a device that matches a configured name pattern, and deleted with it */
	VPORT_BY_PATTERN = 1 << 3,
};
/* The upper bits say why the vport is open, that is, passes traffic unfiltered (enum open_reason).
 * An open vport is not VPORT_ATTACHED. */
#define VPORT_OPEN_SHIFT 4

enum vport_device {
	VPORT_DEVICE_UNKNOWN, /* the value has no VPORT_STATE */
	VPORT_DEVICE_ABSENT,
	VPORT_DEVICE_PRESENT, /* the device exists, whether it is filtered or not */
};

/* Does the vport's device exist on the host that wrote this value? */
enum vport_device vport_device_of(struct slice value);

/* Returns the value's VPORT_SUCCESSOR, or 0. */
uint32_t vport_successor(struct slice value);

/* Returns a reader of the last attribute with this number, which is `bad` if there is none. */
struct reader vport_attribute(struct slice value, uint8_t number);
/* Returns the attribute VPORT_STATE, or 0. */
uint8_t vport_state_bits(struct slice value);
/* Sets VPORT_HELD in the `nr` bytes of a value. */
void vport_mark_held(uint8_t *bytes, uint16_t nr);

/* Extracts one text attribute; "" if it is absent. Returns 0 or -EBADMSG. */
int vport_text(struct slice value, uint8_t number, char text[WIRE_TEXT_LEN]);

/* A revision of the policy. After a partition two policies may have one number, so compare both
 * members. */
struct generation {
	uint32_t number;      /* 0: none */
	struct digest object; /* the hash of the policy's texts */
};

static inline bool generation_equal(const struct generation *a, const struct generation *b)
{
	return a->number == b->number && digest_equal(&a->object, &b->object);
}

struct host_info {
	char name[WIRE_TEXT_LEN];
	struct generation prepared; /* compiled, and ready to be activated */
	struct generation active;   /* enforced by the host */
	struct digest head;	    /* hash of the host's copy of the cluster log */
	/* The head is no reason to pull: another host advertises it, or the reader has had it. */
	uint8_t head_is_covered;
	uint64_t version;      /* rises with each change, and orders reports and registry entries */
	uint8_t reads_packed;  /* release 0.8 packs long lists only if all hosts say so */
	uint8_t has_inventory; /* release 0.8 has not */
	uint8_t takes_large_objects; /* beyond OBJECT_MAX_0_9 */
	/* While its datapath hangs: the first generation that is newer than the hang. Else 0. */
	uint32_t misses_from;
	char site[WIRE_TEXT_LEN]; /* "": none; only in the registry */
};

int host_info_encode(const struct host_info *info, uint8_t value[ENTRY_VALUE_MAX], uint16_t *nr);
int host_info_decode(struct slice value, struct host_info *info);
/* Writes a PROGRESS. Returns false if it does not fit. */
bool put_host_info(struct writer *writer, uint32_t host, const struct host_info *info);

#endif
