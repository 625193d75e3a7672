/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_EXPORT_ASK_H
#define DFW_EXPORT_ASK_H

#include <stddef.h>

/*
 * The protocol between the two halves of an exporter. The speaker has the network and no
 * privileges; the reader has privileges and no network. The speaker sends a question, a line of
 * text, and gets a text back. The reader answers only the read-only questions in its table. So a
 * compromised speaker can read the firewall, but not change it.
 */

#define ASK_QUESTION_LEN 512	    /* with the NUL */
#define ASK_ANSWER_BYTES (64 << 20) /* at most */

struct reader_question {
	const char *name; /* the first word of the line */
	/* `rest` is the text after the name, or "". *text is malloc'd. Returns 0 or a negative
	 * errno. */
	int (*answer)(const char *instance, const char *rest, char **text, size_t *bytes);
};

/* For the reader: answers until the speaker is gone, then returns 0. A question without a name ends
 * the table. */
int ask_serve(int fd, const char *instance, const struct reader_question *questions);

/* For the speaker: asks one question at a time. *text is malloc'd and NUL-terminated. Returns 0,
 * the answer's negative errno, or -EPIPE if the reader is gone. */
int ask(int fd, const char *question, char **text, size_t *bytes);

#endif
