// SPDX-License-Identifier: GPL-2.0
/*
 * Fuzzes the decoders of etcd's answers. Each must fail, or return a result within its bounds. The
 * first byte selects the decoder.
 */
#include <stdlib.h>
#include <string.h>

#include "sync/etcd/message.h"
#include "common/base/util.h"

static void must(bool holds)
{
	if (!holds)
		abort();
}

static void read_answer(const char *bytes, size_t nr)
{
	struct etcd_answer answer;

	if (etcd_answer_parse(bytes, nr, &answer) < 0)
		return;
	must(!answer.key.host == !answer.key.term);
	must(strlen(answer.token) < sizeof(answer.token) && !strpbrk(answer.token, "\r\n \t"));
}

static void read_error(const char *bytes, size_t nr)
{
	struct etcd_error error;

	if (etcd_error_parse(bytes, nr, &error) < 0)
		return;
	must(strlen(error.text) < sizeof(error.text) && error.code <= 255);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t nr);

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t nr)
{
	static void (*const readers[])(const char *bytes, size_t nr) = {read_answer, read_error};

	if (nr)
		readers[bytes[0] % ARRAY_SIZE(readers)]((const char *)bytes + 1, nr - 1);
	return 0;
}
