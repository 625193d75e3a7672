// SPDX-License-Identifier: GPL-2.0
/* dfw-cni: a chained CNI plugin. It reports a pod's veth to dfw-follow, and waits until the pod's
 * vport enforces the policy. DEL does nothing, since a vport must last as long as its device. */
#include <fcntl.h>
#include <limits.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <sys/un.h>

#include <dfw/cni.h>

#include "common/base/addr.h"
#include "libdfw/model/valid_names.h"
#include "common/base/clock.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/system/cni_result.h"
#include "common/system/netlink.h"

#define WAIT_S		 30
#define LONGEST_PAUSE_MS 500
#define VERSIONS	 "0.3.0", "0.3.1", "0.4.0", "1.0.0", "1.1.0"

/* The error codes of the CNI specification. */
enum {
	CNI_WRONG_VERSION = 1,
	CNI_WRONG_VARIABLE = 4,
	CNI_NO_JSON = 6,
	CNI_WRONG_CONFIGURATION = 7,
	CNI_TRY_LATER = 11,
	CNI_NOT_AVAILABLE = 50,
};

struct veth_end {
	char name[IF_NAMESIZE];
	int ifindex;
	int peer; /* the peer's ifindex; 0 if the device is neither a veth nor netkit */
	uint8_t mac[6];
	int error;
};

static const char *cni_variable(const char *name)
{
	return string_or(getenv(name), "");
}

/* Returns the value of a key in CNI_ARGS. NULL: it is missing. */
static json_t *cni_argument(const char *key)
{
	_cleanup_free_ char *copy = strdup(cni_variable("CNI_ARGS"));
	char *rest = copy, *pair;

	while ((pair = strsep(&rest, ";")))
		if (streq(strsep(&pair, "="), key) && pair)
			return json_string(pair);
	return NULL;
}

static int take_veth_end(const struct nlmsghdr *message, void *data)
{
	const struct ifinfomsg *header = mnl_nlmsg_get_payload(message);
	const struct attributes all = netlink_attributes(message, sizeof(*header));
	struct veth_end *end = data;
	const char *kind = netlink_text(netlink_nest(all, IFLA_LINKINFO), IFLA_INFO_KIND);
	const void *mac = netlink_value(all, IFLA_ADDRESS, sizeof(end->mac));

	end->ifindex = header->ifi_index;
	snprintf(end->name, sizeof(end->name), "%s", netlink_text(all, IFLA_IFNAME));
	if (mac && (streq(kind, "veth") || streq(kind, "netkit"))) {
		end->peer = (int)netlink_number(all, IFLA_LINK);
		memcpy(end->mac, mac, sizeof(end->mac));
	}
	return MNL_CB_OK;
}

static int read_veth_end(int ifindex, struct veth_end *end)
{
	return netlink_ask(NETLINK_ROUTE,
			   NETLINK_REQUEST(RTM_GETLINK, struct ifinfomsg, .ifi_index = ifindex),
			   take_veth_end, end);
}

/* Reads the pod's end of the veth. Runs in a separate thread, so that the main thread never leaves
 * the host's network namespace. */
static void *read_pod_end(void *data)
{
	_cleanup_close_ int space = open(cni_variable("CNI_NETNS"), O_RDONLY | O_CLOEXEC);
	struct veth_end *end = data;
	unsigned int ifindex;

	if (space < 0 || setns(space, CLONE_NEWNET) < 0 ||
	    !(ifindex = if_nametoindex(cni_variable("CNI_IFNAME"))))
		end->error = -errno;
	else
		end->error = read_veth_end((int)ifindex, end);
	return NULL;
}

/* Finds the host's end of the pod's veth by the peer's ifindex. The previous CNI result alone is
 * not enough, since it also lists bridges and the devices of the bandwidth plugin. */
static int find_veth(const json_t *result, struct veth_end *pod, struct veth_end *host)
{
	const json_t *interface;
	pthread_t thread;
	size_t i;
	int r = -pthread_create(&thread, NULL, read_pod_end, pod);

	if (r < 0 || (r = -pthread_join(thread, NULL)) < 0 || (r = pod->error) < 0)
		return fail_errno(r, "cannot find %s in %s", cni_variable("CNI_IFNAME"),
				  cni_variable("CNI_NETNS"));
	if (pod->peer && read_veth_end(pod->peer, host) == 0 && host->peer == pod->ifindex)
		json_array_foreach (json_object_get(result, "interfaces"), i, interface)
			if (!*json_text_or(interface, "sandbox", "") &&
			    strcmp(json_text_or(interface, "name", ""), host->name) == 0)
				return 0;
	return fail(-EINVAL, "%s is no veth to this node: chain dfw-cni behind `bridge` or `ptp`",
		    pod->name);
}

static int describe_nic(const json_t *config, json_t **nic)
{
	const json_t *result = json_object_get(config, "prevResult");
	const char *interface = cni_variable("CNI_IFNAME"), *network = json_text(config, "network");
	struct veth_end pod = {}, host = {};
	char mac[MAC_TEXT_LEN];
	int r;

	if (!result)
		return fail(-EINVAL, "there is no prevResult: chain dfw-cni behind another plugin");
	/* A secondary network must be named in the CNI configuration. The pod's annotations are not
	 * trusted, since its owner can change them. */
	if (!network && strcmp(interface, "eth0") != 0)
		return fail(-EINVAL,
			    "%s is in a secondary network: give dfw-cni \"network\": "
			    "\"NAMESPACE/NAME\"",
			    interface);
	r = find_veth(result, &pod, &host);
	if (r < 0)
		return r;
	*nic = json_pack("{s:s, s:s, s:o, s:o, s:o*, s:s, s:s, s:i, s:s, s:[], s:[], s:[], s:s*}",
			 "container", cni_variable("CNI_CONTAINERID"), "interface", interface,
			 "namespace", cni_argument("K8S_POD_NAMESPACE"), "pod",
			 cni_argument("K8S_POD_NAME"), "uid", cni_argument("K8S_POD_UID"),
			 "network", string_or(network, DFW_CNI_POD_NETWORK), "dev", host.name,
			 "ifindex", host.ifindex, "mac", mac_format(pod.mac, mac), "ips", "cidrs",
			 "node_ips", "profile", json_text(config, "profile"));
	if (!*nic)
		return fail(-EINVAL, "CNI_ARGS lacks K8S_POD_NAMESPACE or K8S_POD_NAME");
	return cni_result_addresses(*nic, result);
}

/* Sends a request to dfw-follow. If `text` is NULL, only tests the connection. */
static int ask_follower(const char *instance, const char *text, int wait_ms)
{
	_cleanup_close_ int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	_cleanup_json_ json_t *answer = NULL;
	char packet[DFW_CNI_BYTES];
	ssize_t bytes;

	failure_forget();
	snprintf(address.sun_path, sizeof(address.sun_path), DFW_CNI_SOCKET, instance);
	if (fd < 0 || connect(fd, (struct sockaddr *)&address, sizeof(address)) < 0 ||
	    (text && send(fd, text, strlen(text), MSG_NOSIGNAL) < 0))
		return fail_errno(-errno, "`dfw-follow kubernetes` does not run: %s",
				  address.sun_path);
	if (!text)
		return 0;
	poll(&(struct pollfd){fd, POLLIN, 0}, 1, wait_ms);
	bytes = recv(fd, packet, sizeof(packet), 0);
	if (bytes > 0)
		answer = json_loadb(packet, (size_t)bytes, 0, NULL);
	if (!json_is_object(answer) || json_object_size(answer))
		return fail(-EAGAIN, "%s",
			    json_text_or(answer, "error", "dfw-follow does not answer"));
	return 0;
}

static int await_vport(const char *instance, const json_t *nic, json_int_t wait_s)
{
	const int64_t end_ms = monotonic_ms() + 1000 * sooner_of(wait_s, 3600);
	_cleanup_free_ char *text = json_dumps(nic, JSON_COMPACT);
	int r = -ENOMEM;

	for (int64_t pause_ms = 5; text; pause_ms = sooner_of(2 * pause_ms, LONGEST_PAUSE_MS)) {
		const int64_t left_ms = end_ms - monotonic_ms();

		r = ask_follower(instance, text, (int)MAX(left_ms, 1000));
		if (r == 0 || left_ms < pause_ms)
			break;
		poll(NULL, 0, (int)pause_ms);
	}
	return r;
}

/* Validates the command and its inputs. Returns 0, or a CNI error code after fail(). */
static int check_cni_call(const char *command, const json_t *config)
{
	static const char *const versions[] = {VERSIONS};
	static const char *const variables[] = {"CNI_CONTAINERID", "CNI_NETNS", "CNI_IFNAME"};
	const char *version = json_text_or(config, "cniVersion", "");
	bool known = false;

	if (!json_is_object(config)) {
		fail(-EINVAL, "the configuration is no JSON object");
		return CNI_NO_JSON;
	}
	for (size_t i = 0; i < ARRAY_SIZE(versions); i++)
		known |= strcmp(versions[i], version) == 0;
	if (!known) {
		fail(-EINVAL, "cniVersion \"%s\" is unknown: give one from %s to %s", version,
		     versions[0], versions[ARRAY_SIZE(versions) - 1]);
		return CNI_WRONG_VERSION;
	}
	if (strcmp(command, "STATUS") == 0)
		return 0;
	if (strcmp(command, "ADD") != 0 && strcmp(command, "CHECK") != 0) {
		fail(-EINVAL, "CNI_COMMAND \"%s\" is unknown", command);
		return CNI_WRONG_VARIABLE;
	}
	for (size_t i = 0; i < ARRAY_SIZE(variables); i++)
		if (!*cni_variable(variables[i])) {
			fail(-EINVAL, "%s is missing", variables[i]);
			return CNI_WRONG_VARIABLE;
		}
	return 0;
}

/* `helm uninstall` leaves this mark, since CNI configurations may still name the plugin. */
static bool is_switched_off(void)
{
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s.off", program_invocation_name);
	return *path == '/' && access(path, F_OK) == 0;
}

/* Does ADD, CHECK or STATUS. Returns 0, or a CNI error code and the result of fail() in `r`. */
static int call_follower(const char *command, const json_t *config, int *r)
{
	const char *instance = json_text_or(config, "instance", "default");
	const json_int_t wait_s = json_number(config, "wait");
	_cleanup_json_ json_t *nic = NULL;

	*r = instance_name_check(instance);
	if (*r < 0)
		return CNI_WRONG_CONFIGURATION;
	if (streq(command, "STATUS")) {
		/* A failure would make the node NotReady, and so take its running pods out of their
		 * Services at each restart of the follower. ADD waits for the follower instead. */
		if (!json_is_true(json_object_get(config, "probe")))
			return 0;
		*r = ask_follower(instance, NULL, 0);
		return *r < 0 ? CNI_NOT_AVAILABLE : 0;
	}
	*r = describe_nic(config, &nic);
	if (*r < 0)
		return CNI_WRONG_CONFIGURATION;
	*r = await_vport(instance, nic, wait_s > 0 ? wait_s : WAIT_S);
	if (*r < 0)
		return CNI_TRY_LATER;
	return 0;
}

static json_t *error_result(const json_t *config, int code, int cause)
{
	json_t *message = json_string(failure_text(cause));

	if (!message)
		message = json_string("failed");
	return json_pack("{s:s, s:i, s:o}", "cniVersion",
			 json_text_or(config, "cniVersion", "1.0.0"), "code", code, "msg", message);
}

/* Returns 0 or a CNI error code. `output` gets the result or the error, if there is one. */
static int run_cni_command(const char *command, const json_t *config, json_t **output)
{
	int code, r = -EINVAL;

	if (strcmp(command, "VERSION") == 0)
		*output = json_pack("{s:s, s:[s, s, s, s, s]}", "cniVersion",
				    json_text_or(config, "cniVersion", "1.1.0"),
				    "supportedVersions", VERSIONS);
	if (*output || strcmp(command, "DEL") == 0 || strcmp(command, "GC") == 0)
		return 0;
	code = check_cni_call(command, config);
	if (!code && !is_switched_off())
		code = call_follower(command, config, &r);
	if (code)
		*output = error_result(config, code, r);
	else if (strcmp(command, "ADD") == 0)
		*output = json_incref(json_object_get(config, "prevResult"));
	return code;
}

int main(int argc, char **argv)
{
	const char *command = getenv("CNI_COMMAND");
	_cleanup_json_ json_t *config = NULL, *output = NULL;
	int code;

	if (!command) {
		puts("dfw-cni " DFW_VERSION
		     ": a container runtime starts this plugin; see dfw-cni(8)");
		if (argc == 2 && (streq(argv[1], "--help") || streq(argv[1], "--version")))
			return EXIT_SUCCESS;
		return EXIT_USAGE;
	}
	log_set_level(LOG_CRIT);
	config = json_loadf(stdin, 0, NULL);
	code = run_cni_command(command, config, &output);
	if (output && (json_dumpf(output, stdout, JSON_COMPACT) < 0 || fflush(stdout) != 0))
		return EXIT_FAILURE;
	if (code)
		return EXIT_FAILURE;
	return EXIT_SUCCESS;
}
