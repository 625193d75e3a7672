/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_ENDPOINT_H
#define DFW_ENDPOINT_H

/* An endpoint is a text such as "127.0.0.1:9479", "[::1]:9479", "collector.example:4739", or
 * ":9479", which is every address of this machine. Errors are reported by fail(), which logs a
 * message and keeps it for failure_text(). */

#define ENDPOINT_HOST_LEN 256

/* Splits an endpoint into its host, without brackets, and *port, which points into `text`. Returns
 * 0 or -EINVAL. */
int endpoint_split(const char *text, char host[ENDPOINT_HOST_LEN], const char **port);

/* Returns a TCP socket that listens on the endpoint, or a negative errno by fail(). */
int endpoint_listen(const char *text);

/* Returns a UDP socket that is connected to the endpoint, or a negative errno by fail(). */
int endpoint_connect_udp(const char *text);

#endif
