// SPDX-License-Identifier: GPL-2.0
/* Keeps a vport's tags within their limits, and reads the built-in ones. */

#include "libdfw/model/errors.h"
#include "policy/followed.h"
#include "libdfw/model/vports/vport_parts.h"

void free_tags(struct vport_spec *spec)
{
	for (size_t i = 0; i < spec->nr_tags; i++) {
		free((char *)spec->tags[i].key);
		free((char *)spec->tags[i].value);
	}
	free(TAKE_PTR(spec->tags));
	spec->nr_tags = 0;
}

void append_tag(struct vport_spec *spec, const char *key, const char *value)
{
	spec->tags = must_have(reallocarray(spec->tags, spec->nr_tags + 1, sizeof(*spec->tags)));
	spec->tags[spec->nr_tags++] = (struct policy_tag){.key = must_have(strdup(key)),
							  .value = must_have(strdup(value))};
}

/* Whether dfwd itself sets the tag of this key. */
static bool is_built_in_tag(const char *key)
{
	return strcmp(key, POLICY_QUARANTINE) == 0 || strcmp(key, POLICY_HOST) == 0;
}

/* Returns the size of all keys and values with their NULs, except the tags that dfwd itself
 * sets. */
static size_t spec_tag_bytes(const struct vport_spec *spec)
{
	size_t bytes = 0;

	for (size_t i = 0; i < spec->nr_tags; i++)
		if (!is_built_in_tag(spec->tags[i].key))
			bytes += strlen(spec->tags[i].key) + strlen(spec->tags[i].value) + 2;
	return bytes;
}

/* Whether the vport has space for this additional tag. Ordinary tags must leave space for the
 * quarantine tag and the host tag, which dfwd itself sets. */
static bool has_space_for_tag(const struct vport_spec *spec, const char *key, const char *value)
{
	size_t missing = 0;

	if (is_built_in_tag(key))
		return spec->nr_tags < SPEC_TAGS;
	if (!spec_is_quarantined(spec))
		missing++;
	if (!spec_host_tag(spec))
		missing++;
	return spec->nr_tags + missing < SPEC_TAGS &&
	       spec_tag_bytes(spec) + strlen(key) + strlen(value) + 2 <= SPEC_TAGS_BYTES;
}

int spec_add_tag(struct vport_spec *spec, const char *key, const char *value)
{

	/* Written as KEY=VALUE, the tag would be read back with a shorter key. */
	if (key && strchr(key, '='))
		return fail_invalid("tag \"%s\": a key has no '=' in it", key);
	if (!is_printable_text(key, SPEC_TAG_BYTES) || !key[0] ||
	    !is_printable_text(value, SPEC_TAG_BYTES))
		return fail_invalid(
			"tag \"%.80s\": key and value are texts of at most %d bytes, and only "
			"the value may be empty",
			string_or(key, ""), SPEC_TAG_BYTES - 1);
	if (!has_space_for_tag(spec, key, value))
		return fail_invalid(
			"tag \"%.80s\": a vport has at most %d tags beside " POLICY_QUARANTINE
			" and " POLICY_HOST ", of %d bytes together",
			key, SPEC_TAGS - 2, SPEC_TAGS_BYTES);
	append_tag(spec, key, value);
	return 0;
}

const char *spec_quarantine_tag(const struct vport_spec *spec)
{
	return tags_get(spec->tags, spec->nr_tags, POLICY_QUARANTINE);
}

bool spec_is_quarantined(const struct vport_spec *spec)
{
	return spec_quarantine_tag(spec);
}

void remove_tag(struct vport_spec *spec, const char *key)
{
	for (size_t i = 0; i < spec->nr_tags; i++)
		if (strcmp(spec->tags[i].key, key) == 0) {
			free((char *)spec->tags[i].key);
			free((char *)spec->tags[i].value);
			spec->tags[i] = spec->tags[--spec->nr_tags];
			return;
		}
}

int spec_tag_quarantine(struct vport_spec *spec, const char *value)
{
	remove_tag(spec, POLICY_QUARANTINE);
	return value ? spec_add_tag(spec, POLICY_QUARANTINE, value) : 0;
}

int spec_quarantine(struct vport_spec *spec, bool on)
{
	if (!on)
		remove_tag(spec, POLICY_QUARANTINE);
	else if (!spec_is_quarantined(spec))
		return spec_add_tag(spec, POLICY_QUARANTINE, "yes");
	return 0;
}

const char *spec_follower(const struct vport_spec *spec)
{
	return tags_get(spec->tags, spec->nr_tags, FOLLOW_TAG);
}

const char *spec_host_tag(const struct vport_spec *spec)
{
	return tags_get(spec->tags, spec->nr_tags, POLICY_HOST);
}

int spec_tag_host(struct vport_spec *spec, const char *value)
{
	remove_tag(spec, POLICY_HOST);
	return spec_add_tag(spec, POLICY_HOST, value);
}

bool is_printable_text(const char *text, size_t size)
{
	if (!text || strlen(text) >= size)
		return false;
	for (; *text; text++)
		if ((unsigned char)*text < ' ' || *text == 127)
			return false;
	return true;
}
