/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_CALLS_H
#define DFW_SERVER_CALLS_H

/* The routes that pass a request on to the monitor as it is. */

#include "exchange.h"

void api_operation(const struct api_request *request);
void api_events(const struct api_request *request);
void api_me(const struct api_request *request);
void api_login(const struct api_request *request);
void api_logout(const struct api_request *request);

/* Gives the browser its session. "" takes it away. */
void set_session_cookie(struct http_exchange *http, const char *session);

#endif
