/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_ROUTES_H
#define DFW_SERVER_ROUTES_H

#include "exchange.h"

/* The two handlers of struct http_site. The first one checks the login. */
void api_admit(struct http_exchange *http);
void api_handle(struct http_exchange *http);

#endif
