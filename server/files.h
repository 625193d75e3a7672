/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_FILES_H
#define DFW_SERVER_FILES_H

#include "exchange.h"

/* Whether the file of this name is a part of the login page. */
bool is_public_file(const char *name);
/* Answers with a file of the console. */
void serve_console_file(struct http_exchange *http, const char *name);

#endif
