// SPDX-License-Identifier: GPL-2.0
/* Writes and reads the parsed form of the active policy. */
#include <fcntl.h>
#include <unistd.h>

#include "common/base/file.h"
#include "common/base/util.h"
#include "common/system/sandbox.h"
#include "libdfw/model/policy/parsed_policy.h"

#define MAX_BYTES ((size_t)SANDBOX_DEFAULT_LIMITS.mib << 20)

static char used_path[PATH_MAX];

int parsed_policy_save(const char *path, const struct policy *policy)
{
	const struct encoded *output = &policy->known.output;

	if (!output->bytes)
		return 0;
	return file_replace(path, output->data, output->bytes);
}

void parsed_policy_use(const char *path)
{
	snprintf(used_path, sizeof(used_path), "%s", path);
}

static bool begins_with_digest(int fd, const struct parse_job *job)
{
	uint8_t wanted[PARSE_DIGEST_BYTES], found[PARSE_DIGEST_BYTES];

	if (read(fd, found, sizeof(found)) != sizeof(found))
		return false;
	parse_job_digest(job, wanted);
	return memcmp(wanted, found, sizeof(found)) == 0;
}

static void code_whole_policy(struct codec *codec, void *policy)
{
	codec_policy(codec, policy, &(struct model_form){});
}

struct policy *parsed_policy_load(const struct parse_job *job)
{
	_cleanup_close_ int fd = used_path[0] ? open(used_path, O_RDONLY | O_CLOEXEC) : -1;
	_cleanup_policy_ struct policy *policy = NULL;
	_cleanup_free_ char *data = NULL;
	size_t bytes;

	if (fd < 0 || !begins_with_digest(fd, job) ||
	    file_read_stream(fd, MAX_BYTES, &data, &bytes) < 0)
		return NULL;
	if (codec_decode(code_whole_policy, &policy,
			 &(struct encoded){(uint8_t *)data, bytes, bytes}, NULL, MAX_BYTES) < 0)
		return NULL;
	return TAKE_PTR(policy);
}
