/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOG_H
#define DFW_LOG_H

#include <syslog.h>

/* Logging to stderr, a line a message. Under systemd ($JOURNAL_STREAM) each line begins with its
 * priority, "<N>", as sd-daemon(3) has it. Levels are those of syslog(3). */

/* `ident` prefixes each message unless it goes to the journal. The string is not copied. */
void log_init(const char *ident);
/* Suppresses messages that are less urgent than `level`. The default is LOG_INFO. */
void log_set_level(int level);

void log_at(int level, const char *format, ...) __attribute__((format(printf, 2, 3)));
#define log_error(...)	 log_at(LOG_ERR, __VA_ARGS__)
#define log_warning(...) log_at(LOG_WARNING, __VA_ARGS__)
#define log_notice(...)	 log_at(LOG_NOTICE, __VA_ARGS__)
#define log_info(...)	 log_at(LOG_INFO, __VA_ARGS__)
#define log_debug(...)	 log_at(LOG_DEBUG, __VA_ARGS__)

/* Turns on rate limiting, for daemons whose messages others can trigger. Each format string gets a
 * burst of LOG_BURST lines, then LOG_A_SECOND lines per second. Beyond that it has a reserve for
 * lines whose subject, the text before the first ": ", is rare. The rest is only counted. */
#define LOG_BURST    500
#define LOG_A_SECOND 5
void log_limit(void);
/* Call this periodically. It reports the suppressed lines, at most once in LOG_TELL_S. */
#define LOG_TELL_S 10
void log_tell_left_out(void);
/* Logs a line whose rate the caller has limited already. */
void log_unlimited(int level, const char *line);

/* Logs the message and the negative errno `r` as an error, for a failure that is not passed on. */
void log_errno(int r, const char *format, ...) __attribute__((format(printf, 2, 3)));

/*
 * A failure is a returned negative errno, together with a text for the operator.
 *
 *	return fail(-EINVAL, "there is no vport \"%s\"", name);	the function itself refuses
 *	return fail_errno(r, "cannot write %s", path);		a callee has failed with r
 *
 * Both log and return r. If the callee has set a text for r, that text stays, because it names the
 * cause. Other logging does not change the text. A caller that continues after a failure calls
 * log_errno or failure_forget.
 */
int fail(int r, const char *format, ...) __attribute__((format(printf, 2, 3)));
int fail_errno(int r, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Like fail(), but logs at LOG_DEBUG. It is for a refusal that clients meet in normal operation,
 * such as that of a request which comes a moment too early. */
int fail_quietly(int r, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Returns the text of the latest failure, or else the errno's. Valid until the next failure. */
const char *failure_text(int r);
/* Returns a serial number that identifies the current failure text, or 0 if there is none for
 * `r`. */
unsigned long failure_serial(int r);
/* Clears the failure text, so that a later error cannot inherit it. Call it before each new
 * task. */
void failure_forget(void);

#endif
