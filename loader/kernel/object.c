// SPDX-License-Identifier: GPL-2.0
/* Loads the BPF object, and creates, reuses and pins its maps.
 *
 * A build is one version of the BPF object. The pins outlive dfwd, so after an upgrade they may be
 * those of another build. */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/statfs.h>
#include <unistd.h>

#include <linux/magic.h>
#include <bpf/bpf.h>
#include <bpf/btf.h>
#include <bpf/libbpf.h>

#include <dfw/bypass.h>
#include <dfw/ruleset.h>
#include <dfw/tail_calls.h>

#include "bpf/dfw_tc.skel.h"
#include "common/base/file.h"
#include "common/base/log.h"
#include "loader/kernel/maps.h"
#include "loader/kernel/namespace.h"
#include "loader/kernel/object.h"
#include "loader/kernel/pins_lock.h"
#include "common/base/hash.h"
#include "loader/kernel/preemption.h"
#include "common/base/util.h"
#include "libdfw/pins/layout.h"
#include "libdfw/pins/view_pins.h"

/* Whether the map is pinned and outlives dfwd. Other maps are created anew with each load of the
 * programs. */
static bool is_instance_map(const struct bpf_map *map)
{
	return !bpf_map__is_internal(map) && strcmp(bpf_map__name(map), DFW_TAIL_CALL_MAP) != 0;
}

/* ---- Where pins are -------------------------------------------------------------------------- */

int object_check_bpffs(void)
{
	struct statfs stat;

	if (statfs(DFW_BPFFS, &stat) < 0 || stat.f_type != BPF_FS_MAGIC)
		return fail(-ENODEV, "%s is not a mounted bpffs: `mount -t bpf bpf %s` mounts it",
			    DFW_BPFFS, DFW_BPFFS);
	return 0;
}

/* Returns the path to which pins are renamed for deletion. INSTANCE and INSTANCE%previous share
 * it. */
static const char *gone_path(const char *instance, char *path)
{
	snprintf(path, PATH_MAX, "%s/%.*s%%gone", DFW_PIN_ROOT, (int)strcspn(instance, "%"),
		 instance);
	return path;
}

int object_unpin_rest(const char *instance)
{
	char path[PATH_MAX];
	int r = directory_remove(gone_path(instance, path));

	if (r < 0)
		return fail_errno(r, "cannot remove the pins under %s", path);
	return 0;
}

int object_unpin(const char *instance)
{
	char path[PATH_MAX], gone[PATH_MAX];
	int r = object_unpin_rest(instance);

	if (r < 0)
		return r;
	if (rename(pin_path(instance, NULL, path), gone_path(instance, gone)) < 0 &&
	    errno != ENOENT)
		return fail_errno(-errno, "cannot remove the pins under %s", path);
	r = object_unpin_rest(instance);
	rmdir(DFW_PIN_ROOT); /* fails while another instance exists */
	return r;
}

/* ---- Reopening pinned maps ------------------------------------------------------------------- */

static int refuse_pin(const char *pin, const char *why, const char *instance)
{
	return fail(-ESTALE,
		    "%s: %s; enforcement continues as it is. To start over, run `dfwctl -i %s "
		    "shutdown --detach` with the version that made it, or `dfwd -i %s --detach`",
		    pin, why, instance, instance);
}

static int read_layout(const char *instance, struct dfw_layout *layout)
{
	char path[PATH_MAX];
	_cleanup_close_ int fd = map_open(pin_path(instance, "layout", path), sizeof(*layout));
	int r = fd < 0 ? fd : map_get(fd, ONLY_KEY, layout);

	if (fd == -ENOENT)
		return refuse_pin(path, "is missing, so the build that made these pins is unknown",
				  instance);
	if (fd == -ESTALE)
		return refuse_pin(path, "has a layout that this build does not know", instance);
	if (r < 0)
		return fail_errno(r, "%s", path);
	return 0;
}

/* How many maps this build pins for the whole instance. */
static uint32_t count_maps(const struct object *object)
{
	const struct bpf_map *map;
	uint32_t nr = 0;

	bpf_object__for_each_map(map, object->skeleton->obj) nr += is_instance_map(map);
	return nr;
}

static bool has_our_shape(const struct bpf_map *map, const struct bpf_map_info *info)
{
	return info->type == bpf_map__type(map) && info->key_size == bpf_map__key_size(map) &&
	       info->value_size == bpf_map__value_size(map) &&
	       info->max_entries == bpf_map__max_entries(map) &&
	       info->map_flags == bpf_map__map_flags(map);
}

/* Whether our programs can use the instance's pinned maps. Missing maps are ignored. */
static bool instance_maps_fit(const struct object *object)
{
	const struct bpf_map *map;
	struct bpf_map_info info;
	char path[PATH_MAX];

	bpf_object__for_each_map(map, object->skeleton->obj)
	{
		_cleanup_close_ int fd = -1;

		if (!is_instance_map(map))
			continue;
		fd = pin_open(pin_path(object->instance, bpf_map__name(map), path));
		if (fd >= 0 && map_info(fd, &info) == 0 && !has_our_shape(map, &info))
			return false;
	}
	return true;
}

static int refuse_layout(const char *instance, const struct dfw_layout *layout)
{
	const bool is_too_old = layout->flows < DFW_FLOWS_SINCE;
	char path[PATH_MAX], why[192];

	snprintf(why, sizeof(why),
		 "is of layout version %u (dfwd %.44s), which this one, of version %u, "
		 "cannot read%s",
		 layout->version, layout->build, layout_version, is_too_old ? ": reboot" : "");
	return refuse_pin(pin_path(instance, "layout", path), why, instance);
}

int object_check_pins(const char *instance)
{
	struct dfw_layout layout;
	char path[PATH_MAX];
	int r;

	if (access(pin_path(instance, NULL, path), F_OK) < 0)
		return 0;
	r = read_layout(instance, &layout);
	if (r == 0 && layout.flows != DFW_FLOWS_SINCE)
		return refuse_layout(instance, &layout);
	return r;
}

/* Decides whether to reuse the pinned maps, or to create new ones beside another build's. */
static int choose_maps(struct object *object, bool (*fits)(const struct object *object))
{
	struct dfw_layout layout;
	int r = read_layout(object->instance, &layout);

	if (r < 0)
		return r;
	if (layout.version == layout_version && layout.maps == count_maps(object) &&
	    instance_maps_fit(object) && fits(object))
		return 0;
	if (layout.flows != DFW_FLOWS_SINCE)
		return refuse_layout(object->instance, &layout);
	log_notice("the pins are of layout version %u (dfwd %.44s), ours is %u: vports and flows "
		   "are taken over into new maps; the previous ones decide until that is done",
		   layout.version, layout.build, layout_version);
	object->reopened = false;
	object->unfinished = true;
	object->joins = true;
	object->previous_lock = object->lock;
	object->lock = -1;
	return pins_lock_unfinished(object->instance, &object->lock);
}

/* Makes libbpf use the pinned map. choose_maps() has checked that it is compatible. */
static int reuse_map(struct bpf_map *map, const char *instance)
{
	char path[PATH_MAX];
	_cleanup_close_ int fd = pin_open(pin_path(instance, bpf_map__name(map), path));
	int r = fd < 0 ? fd : bpf_map__reuse_fd(map, fd);

	if (fd == -ENOENT)
		return refuse_pin(
			path, "is missing: another build made these pins, or somebody removed it",
			instance);
	if (r < 0)
		return fail_errno(r, "%s", path);
	return 0;
}

static int reuse_maps(struct object *object)
{
	struct bpf_map *map;

	bpf_object__for_each_map(map, object->skeleton->obj)
	{
		int r = is_instance_map(map) ? reuse_map(map, object->instance) : 0;

		if (r < 0)
			return r;
	}
	return 0;
}

/* Opens the active programs, and ours if an earlier start has loaded them. */
static int open_pinned_programs(struct object *object)
{
	char pins[PATH_MAX], path[PATH_MAX];
	struct bpf_program *program;

	pin_path(object->instance, NULL, pins);
	if (programs_open(pins, NULL, &object->previous, path) < 0)
		return refuse_pin(path, "is missing", object->instance);
	if (programs_open(pins, object->build, &object->programs, path) < 0)
		return 0;
	bpf_object__for_each_program(program, object->skeleton->obj)
	{
		bpf_program__set_autoload(program, program == object->skeleton->progs.dfw_unmark);
	}
	return 0;
}

static int sign_layout(const struct object *object)
{
	const struct dfw_layout layout = {.version = layout_version,
					  .maps = count_maps(object),
					  .build = DFW_VERSION,
					  .flows = DFW_FLOWS_SINCE,
					  .netns = object->netns};

	return map_put(object->layout, ONLY_KEY, &layout);
}

/* ---- The first start ------------------------------------------------------------------------- */

static int pin_all(struct object *object)
{
	struct bpf_map *map;
	char path[PATH_MAX];
	int r;

	bpf_object__for_each_map(map, object->skeleton->obj)
	{
		if (!is_instance_map(map))
			continue;
		pins_unfinished_path(object->instance, bpf_map__name(map), path);
		r = bpf_obj_pin(bpf_map__fd(map), path);
		if (r < 0)
			return fail_errno(r, "%s", path);
	}
	return programs_pin(pins_unfinished_path(object->instance, NULL, path), &object->programs);
}

static int pin_first(struct object *object, int (*finish_previous)(const struct object *object))
{
	static const char *const folders[] = {"programs", "vports", "uplinks", NULL};
	char unfinished[PATH_MAX], path[PATH_MAX];
	int r = map_put(object->secrets, ONLY_KEY, &object->secret_words);

	if (r == 0)
		r = sign_layout(object);
	if (r < 0)
		return fail_errno(r, "cannot write the first values of the maps");
	object_activate(object, (struct dfw_revision){.revision = 1});
	for (size_t i = 0; i < ARRAY_SIZE(folders) && r == 0; i++)
		r = directory_make(pins_unfinished_path(object->instance, folders[i], path), 0700);
	if (r < 0)
		return fail_errno(r, "%s", path);
	r = pin_all(object);
	if (r == 0 && object->joins)
		r = finish_previous(object);
	if (r == 0 && object->joins)
		r = pins_set_aside(object->instance);
	if (r < 0)
		return r;
	pins_unfinished_path(object->instance, NULL, unfinished);
	if (rename(unfinished, pin_path(object->instance, NULL, path)) < 0)
		return fail_errno(-errno, "cannot rename %s to %s", unfinished, path);
	object->unfinished = false;
	return 0;
}

/* ---- Loading --------------------------------------------------------------------------------- */

/* Collects libbpf's warnings during the load, with the verifier's log. Its later warnings are about
 * errors that we expect. */
static thread_local FILE *load_log;

int log_from_library(const char *prefix, const char *format, va_list arguments)
{
	char *text;
	int length = vasprintf(&text, format, arguments);

	if (length < 0)
		return length;
	if (length && text[length - 1] == '\n')
		length--;
	log_debug("%s%.*s", prefix, length, text);
	free(text);
	return length;
}

static int print_libbpf(enum libbpf_print_level level, const char *format, va_list arguments)
{
	if (load_log && level == LIBBPF_WARN)
		return vfprintf(load_log, format, arguments);
	return log_from_library("", format, arguments);
}

/* Saves the definition of an inner map, because libbpf discards these templates when it loads the
 * object. */
static int read_shape(struct outer_map *outer, const struct bpf_map *map)
{
	struct bpf_map *inner = map ? bpf_map__inner_map((struct bpf_map *)map) : NULL;

	if (!inner)
		return fail_errno(-EINVAL, "the BPF object has a map of maps without a template");
	outer->inner = (struct map_shape){
		.type = bpf_map__type(inner),
		.key_bytes = bpf_map__key_size(inner),
		.value_bytes = bpf_map__value_size(inner),
		.entries = bpf_map__max_entries(inner),
		.flags = bpf_map__map_flags(inner),
		/* Linux 6.1 refuses an inner map that lacks the BTF of its template. */
		.btf_key = bpf_map__btf_key_type_id(inner),
		.btf_value = bpf_map__btf_value_type_id(inner),
	};
	return 0;
}

/* Defines the maps for rule texts and hit totals. Only user space uses them, so the BPF object has
 * their types but no definitions. */
static int shape_own_maps(struct object *object)
{
	const struct btf *btf = bpf_object__btf(object->skeleton->obj);
	int key = btf__find_by_name_kind(btf, "dfw_rule_total_key", BTF_KIND_STRUCT);
	int text = btf__find_by_name_kind(btf, "dfw_rule_text", BTF_KIND_STRUCT);

	if (key < 0 || text < 0)
		return fail(-ENOENT, "the BPF object lacks the types of rule_totals and rules");
	object->rule_texts = object->row_chunks.inner;
	object->rule_texts.value_bytes = sizeof(struct dfw_rule_text);
	object->rule_texts.btf_value = (uint32_t)text;
	object->rule_totals = object->hits.inner;
	object->rule_totals.type = BPF_MAP_TYPE_HASH;
	/* Preallocated. Otherwise the kernel would keep spare elements for each possible CPU. */
	object->rule_totals.flags = 0;
	object->rule_totals.key_bytes = sizeof(struct dfw_rule_total_key);
	object->rule_totals.btf_key = (uint32_t)key;
	return 0;
}

uint32_t hits_parts(void)
{
	const int cpus = libbpf_num_possible_cpus();

	if (cpus > 0 && cpus < DFW_HITS_PARTS)
		return (uint32_t)cpus;
	return DFW_HITS_PARTS;
}

int object_read_shapes(struct object *object, const struct bpf_object *opened)
{
	int r = 0;

#define READ_SHAPE(name) \
	if (r == 0)      \
		r = read_shape(&object->name, bpf_object__find_map_by_name(opened, #name));
	OBJECT_OUTER_MAPS(READ_SHAPE)
#undef READ_SHAPE
	return r;
}

void object_find_maps(struct object *object, const struct bpf_object *loaded)
{
	object->btf = bpf_object__btf_fd(loaded);
#define FIND_MAP(name) object->name = bpf_object__find_map_fd_by_name(loaded, #name);
	OBJECT_MAPS(FIND_MAP)
#undef FIND_MAP
#define FIND_OUTER_MAP(name) object->name.fd = bpf_object__find_map_fd_by_name(loaded, #name);
	OBJECT_OUTER_MAPS(FIND_OUTER_MAP)
#undef FIND_OUTER_MAP
}

static int keep_programs(struct object *object)
{
	char pins[PATH_MAX];

	if (object->programs.in >= 0)
		return 0;
	if (object->reopened)
		pin_path(object->instance, NULL, pins);
	else
		pins_unfinished_path(object->instance, NULL, pins);
	return programs_keep(object->skeleton->obj, pins, object->build, &object->programs);
}

static int make_grace_maps(struct object *object)
{
	LIBBPF_OPTS(bpf_map_create_opts, options);

	object->grace_inner = bpf_map_create(BPF_MAP_TYPE_ARRAY, "grace_inner", 4, 4, 1, NULL);
	if (object->grace_inner < 0)
		return object->grace_inner;
	options.inner_map_fd = (uint32_t)object->grace_inner;
	object->grace = bpf_map_create(BPF_MAP_TYPE_ARRAY_OF_MAPS, "grace", 4, 4, 1, &options);
	if (object->grace < 0)
		return object->grace;
	return 0;
}

static int load_object(struct object *object)
{
	size_t bytes;
	int r;

	/* Lets tests check the state after the kernel has refused the datapath. */
	if (getenv("DFW_TEST_REFUSED"))
		bpf_program__set_autoload(object->skeleton->progs.dfw_refused, true);
	load_log = open_memstream(&object->load_log, &bytes);
	r = dfw_tc__load(object->skeleton);
	if (load_log)
		fclose(load_log);
	load_log = NULL;
	if (r < 0)
		return fail_errno(r, object->reopened
					     ? "cannot load the programs on the pinned maps; "
					       "enforcement continues with the previous ones"
					     : "cannot load the programs");
	free(TAKE_PTR(object->load_log));
	object_find_maps(object, object->skeleton->obj);
	object->unmark = bpf_program__fd(object->skeleton->progs.dfw_unmark);
	r = keep_programs(object);
	if (r < 0)
		return r;
	object->current = map_mmap(object->active, sizeof(*object->current));
	if (!object->current)
		return fail_errno(-errno, "cannot mmap the active revision");
	r = make_grace_maps(object);
	if (r < 0)
		return fail_errno(r, "cannot make a map");
	return 0;
}

void object_keep_secret(const struct object *object, __u64 words[DFW_HASH_WORDS])
{
	for (size_t i = 0; i < DFW_HASH_WORDS; i++)
		words[i] = object->secret_words.flows[i];
}

/* Reads the instance's secrets from its pins, or generates them. Some become program constants. */
static int find_secrets(struct object *object)
{
	struct dfw_secrets *secrets = &object->secret_words;
	_cleanup_close_ int fd = -1;
	char path[PATH_MAX];
	int r = 0;

	if (object->reopened || object->joins)
		fd = map_open(pin_path(object->instance, "secrets", path), sizeof(*secrets));
	if (object->reopened || fd >= 0)
		r = fd < 0 ? fd : map_get(fd, ONLY_KEY, secrets);
	else if (getrandom(secrets, sizeof(*secrets), 0) != sizeof(*secrets))
		return fail_errno(-errno, "no random numbers");
	object_keep_secret(object, object->skeleton->rodata->flow_hash_secret);
	if (r < 0)
		return fail_errno(r, "%s", path);
	return 0;
}

void object_hear_libbpf(void)
{
	libbpf_set_print(print_libbpf);
	libbpf_set_strict_mode(LIBBPF_STRICT_ALL);
}

/* Whether kernel lockdown forbids BPF programs to read kernel memory. Lockdown can be turned on at
 * any time, and then affects only the programs that are loaded afterwards. */
static bool kernel_hides_memory(void)
{
	return libbpf_probe_bpf_helper(BPF_PROG_TYPE_SCHED_CLS, BPF_FUNC_probe_read_kernel, NULL) <=
	       0;
}

/* Can programs read an skb directly, which lockdown does not forbid? True since Linux 6.2. */
static bool kernel_shows_skb(void)
{
	struct btf *btf = btf__load_vmlinux_btf();
	bool found = btf && btf__find_by_name_kind(btf, "bpf_cast_to_kern_ctx", BTF_KIND_FUNC) > 0;

	btf__free(btf);
	return found;
}

static int open_skeleton(struct object *object)
{
	size_t bytes;
	const void *elf = dfw_tc__elf_bytes(&bytes);

	snprintf(object->build, sizeof(object->build), "%016llx",
		 (unsigned long long)hash_bytes(0, elf, bytes));
	object->skeleton = dfw_tc__open();
	if (!object->skeleton)
		return fail_errno(-errno, "cannot open the BPF object");
	object->skeleton->rodata->kernel_is_hidden = kernel_hides_memory();
	object->offload_unchecked =
		object->skeleton->rodata->kernel_is_hidden && !kernel_shows_skb();
	if (object->offload_unchecked)
		log_warning("this kernel hides offload metadata, so dfw checks them only in part: "
			    "see security.md, and use Linux 6.2 or later, or lockdown=integrity");
	object->skeleton->rodata->preemption = preemption_of_kernel();
	if (libbpf_num_possible_cpus() == (int)hits_parts())
		object->skeleton->rodata->shared_parts = 0;
	programs_choose(object->skeleton->obj, object_preemption(object));
	return 0;
}

int object_open(struct object *object, const char *instance, enum pins_access access_mode,
		bool (*maps_fit)(const struct object *object),
		int (*finish_previous)(const struct object *object))
{
	char path[PATH_MAX];
	int r;

	*object = (struct object){.instance = instance,
				  .lock = -1,
				  .previous_lock = -1,
				  .programs = NO_PROGRAMS,
				  .previous = NO_PROGRAMS,
				  .grace = -1,
				  .grace_inner = -1};
	if (access_mode == PINS_LOCK) {
		r = pins_lock_or_make(instance, &object->lock);
		if (r < 0)
			return r;
	}
	object->reopened = access(pin_path(instance, NULL, path), F_OK) == 0;
	object->unfinished = !object->reopened;

	r = namespace_cookie(&object->netns);
	if (r == 0 && object->reopened)
		r = namespace_check(instance);
	if (r == 0)
		r = open_skeleton(object);
	if (r == 0)
		r = object_read_shapes(object, object->skeleton->obj);
	if (r == 0)
		r = shape_own_maps(object);
	if (r == 0 && object->reopened)
		r = choose_maps(object, maps_fit);
	if (r == 0 && object->reopened)
		r = reuse_maps(object);
	if (r == 0)
		r = find_secrets(object);
	if (r == 0 && object->reopened)
		r = open_pinned_programs(object);
	if (r == 0)
		r = load_object(object);
	if (r == 0 && !object->reopened)
		r = pin_first(object, finish_previous);
	return r;
}

void object_close(struct object *object)
{
	char path[PATH_MAX];

	if (object->unfinished)
		directory_remove(pins_unfinished_path(object->instance, NULL, path));
	cleanup_close(&object->lock);
	cleanup_close(&object->previous_lock);
	programs_close(&object->programs);
	programs_close(&object->previous);
	cleanup_close(&object->grace);
	cleanup_close(&object->grace_inner);
	if (object->current)
		munmap(TAKE_PTR(object->current), sizeof(*object->current));
	dfw_tc__destroy(TAKE_PTR(object->skeleton));
	free(TAKE_PTR(object->load_log));
}

static int remove_other_builds(const struct object *object, const char *pins)
{
	char path[PATH_MAX];
	int r;

	while ((r = programs_other_build(pins, object->build, path)) > 0) {
		r = object_grace_period(object);
		if (r == 0)
			r = directory_remove(path);
		if (r < 0)
			break;
	}
	if (r < 0)
		return fail_errno(r, "cannot remove %s", path);
	return 0;
}

int object_pin_programs(struct object *object)
{
	char pins[PATH_MAX];
	int r = programs_pin(pin_path(object->instance, NULL, pins), &object->programs);

	if (r < 0)
		return r;
	r = sign_layout(object);
	if (r < 0)
		return fail_errno(r, "cannot sign the layout");
	return remove_other_builds(object, pins);
}

enum dfw_preemption object_preemption(const struct object *object)
{
	return object->skeleton->rodata->preemption;
}

uint32_t object_shared_parts(const struct object *object)
{
	return object->skeleton->rodata->shared_parts;
}

int object_restore_pins(const struct object *object)
{
	const struct bpf_map *map;
	char path[PATH_MAX];
	int nr = programs_restore_pins(pin_path(object->instance, NULL, path), object->build,
				       &object->programs);

	bpf_object__for_each_map(map, object->skeleton->obj)
	{
		if (is_instance_map(map))
			nr += pin_restore(bpf_map__fd(map),
					  pin_path(object->instance, bpf_map__name(map), path));
	}
	if (access(pin_path(object->instance, "vports", path), F_OK) < 0) {
		if (directory_make(path, 0700) == 0)
			nr++;
	}
	return nr;
}

int object_share_maps(const struct object *object, struct bpf_object *opened,
		      bool (*shared)(const char *name))
{
	struct bpf_map *map;
	int r = 0;

	bpf_object__for_each_map(map, opened)
	{
		const char *name = bpf_map__name(map);

		if (r == 0 && !bpf_map__is_internal(map) && (!shared || shared(name)))
			r = bpf_map__reuse_fd(
				map, bpf_object__find_map_fd_by_name(object->skeleton->obj, name));
	}
	return r;
}

int object_open_twin(const struct object *object, struct bpf_object **twin)
{
	LIBBPF_OPTS(bpf_object_open_opts, options, .object_name = "dfw_tc");
	struct bpf_map *constants;
	struct dfw_tc__rodata *copy;
	const void *elf, *values;
	size_t bytes;

	elf = dfw_tc__elf_bytes(&bytes);
	*twin = bpf_object__open_mem(elf, bytes, &options);
	if (!*twin)
		return -errno;
	constants = bpf_object__find_map_by_name(*twin, ".rodata");
	values = bpf_map__initial_value(object->skeleton->maps.rodata, &bytes);
	if (!constants || !values || bpf_map__set_initial_value(constants, values, bytes) < 0)
		return -ENOENT;
	copy = (void *)bpf_map__initial_value(constants, &bytes);
	copy->kernel_is_hidden = kernel_hides_memory();
	return 0;
}

/* ---- In use ---------------------------------------------------------------------------------- */

/* Packets must see the revision change atomically. So write through the mmap, since an update by
 * bpf(2) need not be a single store. */
void object_activate(const struct object *object, struct dfw_revision revision)
{
	__u64 word;

	memcpy(&word, &revision, sizeof(word));
	__atomic_store_n(object->current, word, __ATOMIC_RELEASE);
}

int object_make_map(const struct object *object, const struct map_shape *shape, const char *name,
		    uint32_t entries)
{
	LIBBPF_OPTS(bpf_map_create_opts, options, .map_flags = shape->flags,
		    .btf_fd = (uint32_t)object->btf, .btf_key_type_id = shape->btf_key,
		    .btf_value_type_id = shape->btf_value);
	char short_name[BPF_OBJ_NAME_LEN];

	snprintf(short_name, sizeof(short_name), "%s", name);
	return bpf_map_create((enum bpf_map_type)shape->type, short_name, shape->key_bytes,
			      shape->value_bytes, entries ? entries : shape->entries, &options);
}

bool map_has_shape(int map, const struct map_shape *shape)
{
	struct bpf_map_info info;

	return map_info(map, &info) == 0 && info.type == shape->type &&
	       info.key_size == shape->key_bytes && info.value_size == shape->value_bytes &&
	       info.map_flags == shape->flags;
}

void object_stop_bypass(const struct object *object)
{
	struct dfw_bypass lease;

	if (!object || !object->current || map_get(object->bypass_lease, ONLY_KEY, &lease) < 0 ||
	    !lease.until_ns)
		return;
	lease.until_ns = 0;
	if (map_put(object->bypass_lease, ONLY_KEY, &lease) < 0)
		log_warning("cannot stop the bypass; it ends by itself within a second");
}

/* An update of a map of maps from user space waits for an RCU grace period by design. membarrier(2)
 * does too, but not with nohz_full CPUs, which are common on hosts of VMs. */
int object_grace_period(const struct object *object)
{
	return map_put(object->grace, ONLY_KEY, &object->grace_inner);
}

int object_packets_end(const struct object *object)
{
	if (cpus_visit() == 0)
		return 0;
	return object_grace_period(object);
}

static int run_sweep(const struct object *object, const struct dfw_sweep_request *request)
{
	uint32_t result;
	int r = program_run(object->programs.sweep, request, sizeof(*request), &result);

	if (r != 0)
		return r;
	return (int)result;
}

int object_sweep(const struct object *object, uint32_t slot, enum dfw_sweep_op op)
{
	const struct dfw_sweep_request request = {.slot = slot, .op = op};

	return run_sweep(object, &request);
}

int object_change_flow(const struct object *object, uint32_t slot, enum dfw_sweep_op op,
		       const struct dfw_flow_key *key)
{
	const struct dfw_sweep_request request = {.slot = slot, .op = op, .key = *key};

	return run_sweep(object, &request);
}

int object_adopt(const struct object *object, uint32_t slot, uint32_t seconds)
{
	struct dfw_sweep_request request = {.slot = slot, .op = DFW_SWEEP_ADOPT};

	request.seconds = seconds;
	return run_sweep(object, &request);
}

int object_reclass(const struct object *object, const struct dfw_reclass_request *request)
{
	uint32_t changed;
	int r = program_run(object->programs.reclass, request, sizeof(*request), &changed);

	if (r == 0 && changed != request->nr)
		return -ENOENT;
	return r;
}
