// SPDX-License-Identifier: GPL-2.0
/* The C functions with which a hypervisor drives the live migration of a vport. */
#include <dfw/api.h>
#include <dfw/maps.h>
#include <dfw/migrate.h>

#include "libdfw/model/errors.h"
#include "libdfw/control/request.h"
#include "libdfw/migrate.h"
#include "common/base/json.h"

/* The longest wait for one answer, so that a hanging dfwsyncd is noticed. */
#define WAIT_SLICE_MS 10000
#define RULES_POLL_MS 200

/* Sends a request to dfwsyncd, and takes its reply into *move. Errors: see <dfw/migrate.h>. */
static int request_move(const struct acting_user *user, const char *instance, const char *command,
			json_t *arguments, struct dfw_move *move)
{
	_cleanup_json_ json_t *reply = NULL;
	int r = daemon_request_as(user, string_or(instance, DFW_DEFAULT_INSTANCE), DFWSYNCD,
				  command, arguments, &reply);
	const json_t *result = json_object_get(reply, "result");
	const bool wrong = json_number(reply, "status") == DFW_WRONG_INPUT;

	if (r < 0) {
		snprintf(move->error, sizeof(move->error), "no answer from dfwsyncd: %s",
			 strerror(-r));
		return r;
	}
	if (json_number(reply, "status") != DFW_DONE) {
		snprintf(move->error, sizeof(move->error), "%s",
			 json_text_or(reply, "error",
				      wrong ? "wrong input" : "dfwsyncd gave no reason"));
		if (wrong)
			return -EINVAL;
		if (reply_code(reply) == ERROR_POLICY_LAGS)
			return -ESTALE;
		return -EIO;
	}
	snprintf(move->role, sizeof(move->role), "%s", json_text_or(result, "role", ""));
	snprintf(move->phase, sizeof(move->phase), "%s", json_text_or(result, "phase", ""));
	snprintf(move->peer, sizeof(move->peer), "%s", json_text_or(result, "peer", ""));
	move->safe = json_is_true(json_object_get(result, "safe"));
	move->flows = (uint64_t)json_number(result, "flows");
	move->behind = (uint64_t)json_number(result, "behind");
	move->behind_ms = json_number(result, "behind_ms");
	move->took_us += json_number(result, "took_us");
	return 0;
}

/* Returns the result of a request to dfwsyncd, or NULL. */
static json_t *request_result(const char *instance, const char *command, json_t *arguments)
{
	_cleanup_json_ json_t *reply = NULL;

	daemon_request(string_or(instance, DFW_DEFAULT_INSTANCE), DFWSYNCD, command, arguments,
		       &reply);
	return json_incref(json_object_get(reply, "result"));
}

/* Returns a host's answer to the operation follower-rules, or NULL. */
static json_t *guest_rules_on(const char *instance, const char *host, const char *vport)
{
	_cleanup_json_ json_t *outcomes = NULL;

	if (host)
		outcomes =
			request_result(instance, "ask",
				       json_pack("{s:s, s:s, s:{s:s}}", "command", "follower-rules",
						 "host", host, "arguments", "vport", vport));
	return json_incref(json_object_get(json_array_get(outcomes, 0), "answer"));
}

/* Whether the destination lacks the rules that a follower has made for the VM. If a host does not
 * answer, the migration itself reports that. */
static bool destination_lags(const char *instance, const char *vport, const char *to)
{
	_cleanup_json_ json_t *status =
		request_result(instance, "migrate-status", json_pack("{s:s}", "vport", vport));
	_cleanup_json_ json_t *elsewhere =
		request_result(instance, "locate", json_pack("{s:s}", "vport", vport));
	const char *owner = json_text(elsewhere, "host") ?: json_text(status, "host");
	_cleanup_json_ json_t *source = guest_rules_on(instance, owner, vport), *destination = NULL;

	if (json_is_true(json_object_get(source, "followed")))
		destination = guest_rules_on(instance, to, vport);
	/* A VM must be able to leave a host whose own part lags. */
	if (json_is_true(json_object_get(destination, "current")) &&
	    !json_is_true(json_object_get(source, "current")))
		return false;
	return destination && !streq(json_text(source, "hash"), json_text(destination, "hash"));
}

int migrate_prepare_as(const struct acting_user *user, const char *instance, const char *vport,
		       const char *to, unsigned int flags, unsigned int wait_ms,
		       struct dfw_move *move)
{
	struct dfw_move unwanted;
	int r;

	if (!move)
		move = &unwanted;
	*move = (struct dfw_move){};
	/* The destination's follower knows best whether it lags, and may not ask other hosts. */
	while (!calls_as_follower && destination_lags(instance, vport, to)) {
		if (wait_ms <= RULES_POLL_MS) {
			snprintf(move->error, sizeof(move->error),
				 "vport %s is not ready to migrate: host %s lacks the platform's "
				 "rules for it; see `dfwctl status`",
				 vport, to);
			return -ESTALE;
		}
		sleep_ms(RULES_POLL_MS);
		wait_ms -= RULES_POLL_MS;
	}
	r = request_move(user, instance, "migrate-begin",
			 json_pack("{s:s, s:s, s:b, s:i}", "vport", vport, "to", to, "strict",
				   (flags & DFW_MOVE_STRICT) != 0, "wait_ms",
				   (int)MIN(wait_ms, WAIT_SLICE_MS)),
			 move);
	while (r == 0 && !move->safe && move->took_us / 1000 < wait_ms) {
		unsigned int left = wait_ms - (unsigned int)(move->took_us / 1000);

		r = request_move(user, instance, "migrate-wait",
				 json_pack("{s:s, s:i}", "vport", vport, "wait_ms",
					   (int)MIN(left, WAIT_SLICE_MS)),
				 move);
	}
	if (r < 0 || !wait_ms || move->safe)
		return r;
	if (move->behind)
		snprintf(move->error, sizeof(move->error),
			 "%llu changes of flows are still to be copied, the oldest %lld ms old",
			 (unsigned long long)move->behind, (long long)move->behind_ms);
	else
		snprintf(move->error, sizeof(move->error),
			 "the destination is not ready, and may have an older policy: see `dfwctl "
			 "cluster status`");
	return -EAGAIN;
}

int dfw_move_prepare(const char *instance, const char *vport, const char *to, unsigned int flags,
		     unsigned int wait_ms, struct dfw_move *move)
{
	return migrate_prepare_as(NULL, instance, vport, to, flags, wait_ms, move);
}

/* Sends a request whose only argument is the vport. `move` may be NULL. */
static int simple(const char *instance, const char *command, const char *vport,
		  struct dfw_move *move)
{
	struct dfw_move unwanted;

	if (!move)
		move = &unwanted;
	*move = (struct dfw_move){};
	return request_move(NULL, instance, command, json_pack("{s:s}", "vport", vport), move);
}

int dfw_move_start(const char *instance, const char *vport, struct dfw_move *move)
{
	return simple(instance, "migrate-start", vport, move);
}

int dfw_move_activate(const char *instance, const char *vport, struct dfw_move *move)
{
	return simple(instance, "migrate-activate", vport, move);
}

int dfw_move_rollback(const char *instance, const char *vport, struct dfw_move *move)
{
	return simple(instance, "migrate-rollback", vport, move);
}

int dfw_move_status(const char *instance, const char *vport, struct dfw_move *move)
{
	return simple(instance, "migrate-status", vport, move);
}
