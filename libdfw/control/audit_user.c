// SPDX-License-Identifier: GPL-2.0
/* Names the user on whose behalf this process acts. Clients link this without the audit log. */
#include <pwd.h>

#include "libdfw/control/audit_log.h"
#include "common/base/file.h"

#define LOGIN_UID "/proc/self/loginuid"

struct acting_user audit_api_user(const char *name, const char *token_id)
{
	struct acting_user user = {.name = name};
	char host[65] = "?";

	gethostname(host, sizeof(host) - 1);
	snprintf(user.who, sizeof(user.who), "%.64s@%.44s/%.16s", name, host, token_id);
	return user;
}

const char *audit_user(const struct acting_user *acting)
{
	static char name[AUDIT_WHO_BYTES];
	const char *user = getenv("SUDO_USER");
	_cleanup_free_ char *text = NULL;
	const struct passwd *entry;
	char host[65] = "?";
	uid_t login = (uid_t)-1; /* also the kernel's loginuid when it is unset */
	size_t bytes;

	if (acting)
		return acting->who;
	if (name[0])
		return name;
	gethostname(host, sizeof(host) - 1);
	if (file_read(LOGIN_UID, 32, &text, &bytes) == 0 && bytes)
		login = (uid_t)strtoul(text, NULL, 10);
	/* If the login user is root or unknown, prefer the user that sudo reports. */
	if ((login != (uid_t)-1 && login != 0) || !user || !user[0]) {
		if (login == (uid_t)-1)
			login = getuid();
		entry = getpwuid(login);
		user = entry ? entry->pw_name : NULL;
	}
	if (user)
		snprintf(name, sizeof(name), "%.60s@%s", user, host);
	else
		snprintf(name, sizeof(name), "%u@%s", login, host);
	return name;
}
