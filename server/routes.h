/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_ROUTES_H
#define DFW_SERVER_ROUTES_H

#include "server/exchange.h"

/* The HTTP server's callbacks. api_admit() authenticates a request before its body is read, and
 * api_handle() then serves it. */
void api_admit(struct http_exchange *http);
void api_handle(struct http_exchange *http);

#endif
