/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_OBJECTS_H
#define DFW_SERVER_OBJECTS_H

/* The REST routes for vports and policy objects. They are built from operations, which check the
 * user's rights. GET returns exactly the object that was sent, so only the canonical form is
 * accepted. */

#include "exchange.h"
#include "shapes.h"

void objects_list(const struct api_request *request);
void objects_get(const struct api_request *request);
/* POST, PUT and DELETE. */
void objects_write(const struct api_request *request);
/* POST /changes. */
void objects_change(const struct api_request *request);

#endif
