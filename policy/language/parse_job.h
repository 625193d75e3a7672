/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_PARSE_JOB_H
#define POLICY_PARSE_JOB_H

/* Parses texts that are in memory. A privileged program does that in a sandbox
 * (common/system/sandbox.h). */

#include "policy/language/model_codec.h"

struct policy_source {
	const char *name;
	const char *text; /* may hold any bytes */
	size_t bytes;
};

struct parse_job {
	const char *main; /* the name of the main file */
	/* The texts. If two have the same name, the first is used. With form.is_fragment there is
	 * only one. */
	LIST_OF(struct policy_source) files;
	struct model_form form;
	/* If set, these files are not parsed again, and the result gets policy->known. It has no
	 * effect with form.syntax. */
	const struct known_files *known;
	/* The results. */
	struct policy *policy;
	struct policy_errors *errors;
	/* Internal. */
	struct file_record *records; /* one for each file, or NULL */
	struct parser *parser;
	size_t decisive_bytes;
};

#define PARSE_DIGEST_BYTES 32

/* Computes a digest of the job's texts, and of the release that parses them. */
void parse_job_digest(const struct parse_job *job, uint8_t digest[PARSE_DIGEST_BYTES]);
/* Returns as policy_parse() or sandbox_run(). With -ECHILD, job->errors has the reason. */
int parse_job_run(struct parse_job *job);
/* The codec_function for the results of a struct parse_job. */
void parse_job_code_reply(struct codec *codec, void *job);

#endif
