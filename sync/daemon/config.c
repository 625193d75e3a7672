// SPDX-License-Identifier: GPL-2.0
/* Reads cluster.json, which has this host's name, address and seed hosts. */
#include <errno.h>
#include <string.h>

#include "common/base/log.h"
#include "common/encoding/record_file.h"
#include "sync/daemon/config.h"

static bool text_fits(const char *text)
{
	return text && text[0] && strlen(text) < WIRE_TEXT_LEN;
}

/* Returns whether the settings are valid. */
static bool take_settings(struct cluster_config *config, const struct cluster_settings *settings)
{
	const int64_t replicas = settings->replicas.set ? settings->replicas.value : 1;

	if (!text_fits(settings->name) || !text_fits(settings->address))
		return false;
	if (replicas < 0 || replicas > 2 || settings->seeds.nr > CLUSTER_SEEDS)
		return false;
	if (settings->site && !text_fits(settings->site))
		return false;
	config->name = settings->name;
	config->site = string_or(settings->site, "");
	config->address = settings->address;
	config->replicas = (uint32_t)replicas;
	config->writer = settings->writer;
	config->etcd = settings->store;
	list_for_each (seed, &settings->seeds) {
		if (!text_fits(*seed))
			return false;
		if (!streq(*seed, config->address))
			config->seeds[config->nr_seeds++] = *seed;
	}
	return true;
}

int syncd_config_read(const char *path, struct cluster_config *config)
{
	struct cluster_settings settings;
	int r;

	*config = (struct cluster_config){};
	r = record_load(cluster_settings, path, &config->arena, &settings);
	if (r == 0 && take_settings(config, &settings))
		return 0;
	syncd_config_free(config);
	if (r == 0)
		return fail(-EBADMSG,
			    "%s: name, site, address, seeds or replicas (0 to 2) is wrong", path);
	if (r == -ENOENT || r == -EBADMSG)
		return r;
	return fail_errno(r, "%s", path);
}

void syncd_config_free(struct cluster_config *config)
{
	arena_free(&config->arena);
	*config = (struct cluster_config){};
}
