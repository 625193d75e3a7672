// SPDX-License-Identifier: GPL-2.0
/* The scheduler of the incremental translation from Kubernetes to dfw. A step runs one phase for
 * one name, such as a pod or a namespace, and reruns when an input that it has declared changes. */
#include "follow/kubernetes/steps.h"

void kube_schedule(struct translation *t, enum kube_phase phase, const char *name)
{
	string_set_add(&t->due[phase], name);
}

bool kube_depend(struct translation *t, enum kube_topic topic, const char *name)
{
	string_sets_add(&t->inputs[t->phase][topic], t->step, name);
	return string_sets_add(&t->dependents[t->phase][topic], name, t->step);
}

void kube_invalidate(struct translation *t, enum kube_topic topic, const char *name)
{
	for (enum kube_phase phase = 0; phase < KUBE_PHASES; phase++)
		dict_for_each_key (step, dict_get(&t->dependents[phase][topic], name))
			kube_schedule(t, phase, step);
}

bool kube_has_dependents(const struct translation *t, enum kube_topic topic, const char *name)
{
	for (enum kube_phase phase = 0; phase < KUBE_PHASES; phase++)
		if (dict_has(&t->dependents[phase][topic], name))
			return true;
	return false;
}

/* A step declares its inputs again each time that it runs. */
static void forget_inputs(struct translation *t)
{
	for (enum kube_topic topic = 0; topic < KUBE_TOPICS; topic++) {
		dict_for_each_key (name, dict_get(&t->inputs[t->phase][topic], t->step)) {
			dict_remove_inner(&t->dependents[t->phase][topic], name, t->step);
			if (topic == TOPIC_SEARCH)
				string_set_add(&t->maybe_unused, name);
		}
		dict_remove(&t->inputs[t->phase][topic], t->step);
	}
}

void kube_run_phase(struct translation *t, enum kube_phase phase,
		    void (*run)(struct translation *t, const char *name))
{
	t->phase = phase;
	dict_for_each_key (name, &t->due[phase]) {
		t->step = name;
		forget_inputs(t);
		run(t, name);
		arena_free(&t->scratch);
	}
	dict_clear(&t->due[phase]);
}

void kube_put(struct translation *t, const char *kind, const char *name,
	      const struct follow_object *object)
{
	t->sink(t->sink_data, arena_printf(&t->scratch, "%s %s", kind, name), object);
}

void kube_put_draft(struct translation *t, const char *kind, const char *name)
{
	const struct follow_object *object = &t->draft.object;
	const bool has_texts = object->warnings.nr || object->errors.nr || object->bad_rules.nr;

	if (!object->policy && !object->vports.nr && !object->members.nr && !has_texts)
		object = NULL;
	kube_put(t, kind, name, object);
	dict_clear(&t->draft.groups);
	dict_clear(&t->draft.rules);
	t->draft.object = (struct follow_object){};
}

struct string_list *kube_add_members(struct translation *t, const char *group)
{
	struct followed_addresses_entry *entry = list_push(&t->scratch, &t->draft.object.members);

	entry->key = group;
	return &entry->value;
}
