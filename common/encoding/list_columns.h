/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LIST_COLUMNS_H
#define DFW_LIST_COLUMNS_H

/* In CSV and JSON, one entry of an address list may take two columns: the first and the last
 * address of a range, or a network and its length or netmask. These functions join such columns.
 * A row of CSV is given as a JSON object, so a column and a member are the same here. */

#include <stdint.h>

#include "common/base/json.h"

#define LIST_NAME_BYTES 101
#define LIST_FIELDS_MAX 32

/* What a column holds, as far as its name tells. */
enum list_column_kind {
	LIST_COLUMN_UNKNOWN,
	LIST_COLUMN_FIRST,     /* like "start_ip" */
	LIST_COLUMN_LAST,      /* like "end_ip" */
	LIST_COLUMN_LENGTH,    /* like "netmask" or "prefix_length" */
	LIST_COLUMN_SIZE,      /* like "num_addresses" */
	LIST_COLUMN_UNRELATED, /* like "dst_ip" or "port", which never widen an address */
};

enum list_field_form {
	LIST_FIELD_PLAIN,   /* NAME: the names of the other columns decide */
	LIST_FIELD_RANGE,   /* NAME..OTHER */
	LIST_FIELD_NETWORK, /* NAME/OTHER */
	LIST_FIELD_HOST,    /* NAME/host: no other column belongs to it */
};

/* The columns that hold the addresses, as --field gives them. If there is none, any may. */
struct list_fields {
	struct list_field {
		char name[LIST_NAME_BYTES], other[LIST_NAME_BYTES];
		enum list_field_form form;
		bool is_used; /* a row has had an address in it */
	} items[LIST_FIELDS_MAX];
	size_t nr;
};

/* Why a row is refused. */
struct list_fault {
	char value[2 * LIST_NAME_BYTES];
	char phrase[6 * LIST_NAME_BYTES];
};

/* Whether the text begins like an address, even a malformed one. Dates, times, coordinates, MAC
 * addresses and host names do not. */
bool list_resembles_address(const char *text);
/* Whether a number beside an address may be the prefix length of a network that begins there. */
bool list_may_be_length(const char *address, const char *number);
/* Whether a value beside it may make a single address a part of a range or network. */
bool list_may_widen(const char *address, const json_t *other);
/* Returns the prefix length of an IPv4 netmask, or 0 if the word is none. */
int list_netmask_length(const char *word);

/* Returns the kind of a column by its name, such as "ip_start", "Start IP" or "startAddress". */
enum list_column_kind list_column_kind(const char *name);
/* Whether the name is like that of a column with addresses, or with the starts of ranges. */
bool list_column_has_addresses(const char *name);
/* Whether the name is like "network", beside which any number may be the size. */
bool list_column_is_network(const char *name);
/* Whether dfw knows each word of the name. */
bool list_column_is_understood(const char *name);

/* Parses the value of --field. Returns 0, or -EINVAL by fail(). */
int list_fields_parse(const char *text, struct list_fields *fields);
/* Returns the field of this name, or NULL. */
struct list_field *list_fields_find(struct list_fields *fields, const char *name);

/* Replaces each address of `fields` that has a second column by FIRST-LAST or ADDRESS/LENGTH, and
 * the last address or the netmask by null. Returns false, and sets *fault, if the two columns do
 * not fit together, or if a column that is not understood may widen an address. */
bool list_row_join(json_t *row, struct list_fields *fields, struct list_fault *fault);

#endif
