// SPDX-License-Identifier: GPL-2.0
/* Writes the archive of `doctor --bundle`. It has only the output of the commands that are listed
 * here, and no file of the state folder, where the keys and tokens are. */
#include <sys/stat.h>

#include "libdfw/control/control.h"
#include "common/system/tool.h"
#include "ctl/ca/private_file.h"
#include "ctl/cli/client.h"
#include "ctl/commands/doctor.h"

/* $1 is dfwctl, and $2 the instance. A command that fails is recorded with its error. URLs are
 * removed, since any part of one may be a credential. */
static const char script[] =
	"folder=$(mktemp -d) && trap 'rm -r \"$folder\"' EXIT && cd \"$folder\" || exit\n"
	"for name in version doctor status cluster-status sync-status vport-list uplink-list "
	"group-list policy-show policy-history rules stats drops audit; do\n"
	"  \"$1\" -i \"$2\" $(echo $name | tr - ' ') >$name.txt 2>&1\n"
	"done\n"
	"(uname -a; cat /etc/os-release; ip -d address) >system.txt 2>&1\n"
	"sed 's/#.*//' " CONTROL_CONFIG_DIR "/$2.conf >configuration.txt 2>&1\n"
	"journalctl -n 5000 -u 'dfw*' >journal.txt 2>&1\n"
	"LC_ALL=C sed -i 's,://[^ ]*,://REMOVED,g' * && tar -czf- --transform=s,^,dfw-bundle/, *";

enum exit_status doctor_write_bundle(const struct invocation *call, const char *path)
{
	_cleanup_free_ char *dfwctl = realpath("/proc/self/exe", NULL);
	_cleanup_prepared_ struct prepared_file file = {};
	_cleanup_close_ int fd = -1;
	struct stat old;

	if (remote_api_in_use())
		return input_error("--bundle works only on a host, not with --server");
	if (lstat(path, &old) == 0 && !S_ISREG(old.st_mode))
		return input_error("%s: is not a regular file", path);
	fd = private_file_open(path, &file);
	if (fd < 0)
		return command_error("%s: %s", path, strerror(-fd));
	if (!dfwctl || tool_run(WORDS("sh", "-c", script, "sh", dfwctl, call->instance), -1, fd) ||
	    file_commit(&file) < 0)
		return command_error("%s: the archive could not be written", path);
	print_error("wrote %s; it has your policy and addresses, but no keys or tokens", path);
	return EXIT_DONE;
}
