/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_FILES_H
#define DFW_SERVER_FILES_H

#include "server/exchange.h"

/* Whether this file of the web console is served without a login, because the login page needs
 * it. */
bool is_public_file(const char *name);
/* Responds with a static file of the web console. */
void serve_console_file(struct http_exchange *http, const char *name);

#endif
