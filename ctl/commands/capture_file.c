// SPDX-License-Identifier: GPL-2.0
/* Writes pcapng (draft-ietf-opsawg-pcapng, sections 3 and 4), because libpcap cannot write
 * comments. Numbers are in host byte order, which the first block declares.
 *
 * A file has one section and one snapshot length, and the verdict is in a comment and not in the
 * option epb_verdict. Otherwise tcpdump or the tools of Wireshark 4.0 would misread it. */
#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>

#include <pcap/pcap.h>
#include <sodium.h>

#include "ctl/commands/capture_file.h"

#define SECTION_HEADER	  0x0a0d0d0a
#define INTERFACE	  1
#define ENHANCED_PACKET	  6
#define BYTE_ORDER_MAGIC  0x1a2b3c4d
#define LINKTYPE_ETHERNET 1
#define OPTION_END	  0
#define OPTION_COMMENT	  1
#define OPTION_NAME	  2 /* of an interface */
#define OPTION_FLAGS	  2 /* of a packet */
#define FLAG_INBOUND	  1
#define FLAG_OUTBOUND	  2

#define PADDED(bytes) (((bytes) + 3) & ~(size_t)3)
#define TEXT_BYTES    512 /* a longer name or comment is cut */

/* The body of a block, with space for the largest. */
struct block {
	size_t bytes;
	uint8_t data[CAPTURE_FILE_SNAPLEN + 2 * TEXT_BYTES];
};

static void add_padded(struct block *block, const void *data, size_t bytes)
{
	memset(block->data + block->bytes, 0, PADDED(bytes));
	memcpy(block->data + block->bytes, data, bytes);
	block->bytes += PADDED(bytes);
}

static void add_block_option(struct block *block, uint16_t code, const void *value, size_t bytes)
{
	const uint16_t head[2] = {code, (uint16_t)MIN(bytes, TEXT_BYTES)};

	add_padded(block, head, sizeof(head));
	add_padded(block, value, head[1]);
}

/* Ends the options of the file's block, writes it, and empties it. */
static void write_block(struct capture_file *file, uint32_t type)
{
	struct block *block = file->block;
	uint32_t head[2] = {type};

	add_block_option(block, OPTION_END, "", 0);
	head[1] = (uint32_t)block->bytes + 12;
	fwrite(head, sizeof(head), 1, file->stream);
	fwrite(block->data, 1, block->bytes, file->stream);
	fwrite(&head[1], sizeof(head[1]), 1, file->stream);
	block->bytes = 0;
}

uint32_t capture_file_interface(struct capture_file *file, const char *vport)
{
	const struct {
		uint16_t link_type, reserved;
		uint32_t snap_bytes;
	} interface = {LINKTYPE_ETHERNET, 0, CAPTURE_FILE_SNAPLEN};
	uint32_t number;

	if (hash_table_number(&file->arena, &file->interfaces, vport, strlen(vport), &number)) {
		add_padded(file->block, &interface, sizeof(interface));
		add_block_option(file->block, OPTION_NAME, vport, strlen(vport));
		write_block(file, INTERFACE);
	}
	return number;
}

/* Returns a stream that only its owner can read, even if the file existed; or NULL. */
static FILE *create_private(const char *path)
{
	_cleanup_close_ int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	struct stat found;

	if (fd < 0 || fstat(fd, &found) < 0 || (S_ISREG(found.st_mode) && fchmod(fd, 0600) < 0))
		return NULL;
	return fdopen(TAKE_FD(fd), "w");
}

enum exit_status capture_file_open(struct capture_file *file, const char *path, const char *vport)
{
	const struct {
		uint32_t magic;
		uint16_t version[2];
		int64_t bytes; /* length of the section; -1: unknown */
	} section = {BYTE_ORDER_MAGIC, {1, 0}, -1};

	*file = (struct capture_file){.path = path};
	file->stream = streq(path, "-") ? fdopen(dup(STDOUT_FILENO), "w") : create_private(path);
	if (!file->stream)
		return command_error("%s: %s", path, strerror(errno));
	file->block = arena_new(&file->arena, struct block, 1);
	add_padded(file->block, &section, sizeof(section));
	write_block(file, SECTION_HEADER);
	/* Readers refuse a file without an interface. */
	capture_file_interface(file, string_or(vport, "dfw"));
	return EXIT_DONE;
}

void capture_file_add(struct capture_file *file, const struct captured_packet *packet)
{
	const uint32_t flags = packet->direction == DFW_IN ? FLAG_INBOUND : FLAG_OUTBOUND;
	const size_t captured = MIN(strlen(packet->frame) / 2, CAPTURE_FILE_SNAPLEN);
	const uint64_t time = (uint64_t)packet->time_us;
	const uint32_t head[] = {capture_file_interface(file, packet->vport),
				 (uint32_t)(time >> 32), (uint32_t)time, (uint32_t)captured,
				 packet->frame_bytes};
	_cleanup_arena_ struct arena scratch = {};
	uint8_t *frame = arena_alloc(&scratch, captured);
	const char *comment = arena_printf(
		&scratch, "vport=%s direction=%s verdict=%s reason=%s rule=\"%s\"", packet->vport,
		enum_name(&type_dfw_direction, packet->direction),
		enum_name(&type_packet_verdict, packet->verdict), packet->reason, packet->rule);

	if (packet->host)
		comment = arena_printf(&scratch, "%s host=%s", comment, packet->host);
	sodium_hex2bin(frame, captured, packet->frame, 2 * captured, NULL, NULL, NULL);
	add_padded(file->block, head, sizeof(head));
	add_padded(file->block, frame, captured);
	add_block_option(file->block, OPTION_FLAGS, &flags, sizeof(flags));
	add_block_option(file->block, OPTION_COMMENT, comment, strlen(comment));
	write_block(file, ENHANCED_PACKET);
}

bool capture_file_is_abandoned(const struct capture_file *file)
{
	struct pollfd output = {.fd = file->stream ? fileno(file->stream) : STDOUT_FILENO};

	return poll(&output, 1, 0) > 0 && output.revents & POLLERR;
}

enum exit_status capture_file_close(struct capture_file *file)
{
	const bool is_abandoned = capture_file_is_abandoned(file);
	bool failed = ferror(file->stream);

	if (fclose(TAKE_PTR(file->stream)) != 0)
		failed = true;
	arena_free(&file->arena);
	if (failed && !is_abandoned)
		return command_error("cannot write %s", file->path);
	return EXIT_DONE;
}

enum exit_status capture_read(const char *path, capture_each *each, void *data)
{
	char error[PCAP_ERRBUF_SIZE];
	FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
	pcap_t *capture = file ? pcap_fopen_offline(file, error) : NULL;
	const bool ethernet = capture && pcap_datalink(capture) == DLT_EN10MB;
	struct pcap_pkthdr *head;
	const u_char *frame;
	int r = PCAP_ERROR;

	if (!file)
		return input_error("%s: %s", path, strerror(errno));
	while (ethernet && (r = pcap_next_ex(capture, &head, &frame)) == 1)
		if (each(frame, head->caplen, head->caplen < head->len, data))
			break;
	if (capture && !ethernet)
		print_error("%s: was not captured on an Ethernet device", path);
	else if (r == PCAP_ERROR)
		print_error("%s: is not a capture of tcpdump or Wireshark, or is truncated: %s",
			    path, capture ? pcap_geterr(capture) : error);
	if (capture)
		pcap_close(capture);
	else
		fclose(file);
	if (r == PCAP_ERROR)
		return EXIT_INPUT;
	return EXIT_DONE;
}
