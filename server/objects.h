/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_OBJECTS_H
#define DFW_SERVER_OBJECTS_H

/* The REST routes for VMs, vports and policy objects. They call the API's operations, which check
 * the user's rights. GET must return exactly what was written, so PUT and POST accept only an
 * object's canonical form. */

#include "server/exchange.h"
#include "server/shapes.h"

void api_objects_list(const struct api_request *request);
void api_objects_get(const struct api_request *request);
/* Handles POST, PUT and DELETE for one object. */
void api_objects_write(const struct api_request *request);
/* Handles POST /changes, which changes several policy objects atomically. */
void api_objects_change(const struct api_request *request);

#endif
