// SPDX-License-Identifier: GPL-2.0
/* Keeps texts for `dfwctl status` in files, and reports them as the follower's objects. */
#include <limits.h>

#include "common/base/file.h"
#include "common/base/log.h"
#include "follow/kubernetes/notices.h"
#include "libdfw/control/request.h"
#include "ops/rpc/instance.h"

static const struct {
	const char *file, *object, *preamble;
	bool is_error;
} notices[KUBE_NOTICES] = {
	[NOTICE_UNJOINED] = {FOLLOWER_RUN_FOLDER "/unjoined", "cluster",
			     "this node has not joined the others", false},
	[NOTICE_POLICY] = {FOLLOWER_RUN_FOLDER "/policy-error", "chart",
			   "its value `policy` is not applied", true},
	[NOTICE_BYPASS] = {FOLLOWER_RUN_FOLDER "/bypass", "container runtime",
			   "it does not call dfw-cni, so check cni.confDir and its first file",
			   true},
	[NOTICE_CA_WORKER] = {FOLLOWER_RUN_FOLDER "/ca-worker", "cluster.ca.nodeSelector",
			      "dfw-ca runs on a node that this value does not name, and root there "
			      "can change the firewall of all",
			      false},
};

void kube_notice_set(const struct follow *follow, enum kube_notice notice, const char *text)
{
	char path[PATH_MAX];
	int r = 0;

	run_path(follow_instance(follow), notices[notice].file, path);
	if (text)
		r = file_replace(path, text, strnlen(text, BUFSIZ - 1));
	else
		unlink(path);
	if (r < 0)
		log_error("%s: %s; the status does not show this: %s: %s", path, strerror(-r),
			  notices[notice].preamble, text);
}

void kube_notices_put(struct follow *follow)
{
	for (enum kube_notice i = 0; i < KUBE_NOTICES; i++) {
		_cleanup_arena_ struct arena arena = {};
		_cleanup_free_ char *text = NULL;
		struct follow_object object = {};
		char path[PATH_MAX];
		size_t bytes;

		run_path(follow_instance(follow), notices[i].file, path);
		if (file_read(path, BUFSIZ, &text, &bytes) < 0) {
			follow_remove(follow, notices[i].object);
			continue;
		}
		strings_add(&arena, notices[i].is_error ? &object.errors : &object.warnings,
			    arena_printf(&arena, "%s: %s", notices[i].preamble, text));
		follow_put(follow, notices[i].object, &object);
	}
}
