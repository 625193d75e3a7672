/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_EXPORT_EXPORTER_H
#define DFW_EXPORT_EXPORTER_H

#include "export/ask.h"

/* To add an exporter, define this struct in a new file and add it to the table in main.c. */
struct exporter {
	const char *name; /* selects the exporter on the command line */
	const char *help;
	/* the default address to listen on or send to; NULL: the user must give one */
	const char *address;
	/* Optional. Opens the exporter's socket before privileges are separated. Returns a
	 * descriptor for speak(), or reports the error by fail() and returns a negative errno. */
	int (*open)(const char *address);
	/* The main loop of the unprivileged worker. Returns only on error. `monitor` is the socket
	 * to the privileged process, see export_ask(). */
	int (*speak)(const char *address, int fd, int monitor);
	/* the requests that the privileged process answers for this exporter */
	const struct monitor_request *requests;
};

extern const struct exporter exporter_metrics;
extern const struct exporter exporter_ipfix;
extern const struct exporter exporter_syslog;
extern const struct exporter exporter_journal;
extern const struct exporter exporter_proxmox;

#endif
