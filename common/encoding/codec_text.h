/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CODEC_TEXT_H
#define DFW_CODEC_TEXT_H

#include <jansson.h>

#include "common/encoding/codec.h"

/* Returns the message in base64, as a new JSON string. */
json_t *encoded_to_text(const struct encoded *message);
/* Returns false if a character is no base64 digit. The caller frees *message in both cases. */
bool encoded_from_text(const char *text, size_t length, struct encoded *message);

#endif
