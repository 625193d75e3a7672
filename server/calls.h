/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_CALLS_H
#define DFW_SERVER_CALLS_H

/* The routes that pass a request unchanged to the connection's privileged process. */

#include "server/exchange.h"

void api_operation(const struct api_request *request);
void api_events(const struct api_request *request);
void api_me(const struct api_request *request);
void api_login(const struct api_request *request);
void api_oidc_offer(const struct api_request *request);
void api_oidc_begin(const struct api_request *request);
void api_oidc_finish(const struct api_request *request);
void api_logout(const struct api_request *request);

/* Sets the session cookie. An empty session deletes the cookie. */
void set_session_cookie(struct http_exchange *http, const char *session);

#endif
