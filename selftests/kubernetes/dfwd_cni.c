// SPDX-License-Identifier: GPL-2.0
/* The real dfw-cni in a simulated kernel. The test plays the container runtime and dfw-follow. */
#include <dfw/cni.h>

#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/recorded.h"
#include "selftests/support/kernel_sim/calls.h"

#define CONFIG_FILE "/etc/dfw/cni.json"
#define POD	    "CNI_ARGS=K8S_POD=x;K8S_POD_NAMESPACE=shop;K8S_POD_NAME=web;K8S_POD_UID=u1"
#define RESULT                                                                            \
	"{'interfaces': [{'name': 'br0'}, {'name': 'veth1'}, {'name': 'veth2'}, "         \
	"{'name': 'eth0', 'sandbox': '/n'}, {'name': 'net1', 'sandbox': '/n'}], 'ips': [" \
	"{'interface': 3, 'address': '192.0.2.5/24', 'gateway': '127.0.0.1'}, "           \
	"{'interface': 4, 'address': '127.0.0.6/8', 'gateway': '192.0.2.9'}, "            \
	"{'address': '127.0.0.7/8'}]}"
#define CHAINED "'prevResult': " RESULT

static int follower = -1;

/* Starts the plugin. `members` replace those of its configuration, and `variable` replaces one of
 * its environment. */
static pid_t plugin_start(const char *command, const char *members, const char *variable)
{
	const char *config = TEXT("{'cniVersion': '1.0.0', 'instance': 't', %s}", members);
	char path[PATH_MAX], library[PATH_MAX];
	char *environment[] = {
		TEXT("%s", variable),
		TEXT("CNI_COMMAND=%s", command),
		TEXT("CNI_CONTAINERID=c1"),
		TEXT("CNI_NETNS=/dev/null"),
		TEXT("CNI_IFNAME=eth0"),
		TEXT(POD),
		TEXT("LD_PRELOAD=%s", realpath(host_program("selftests/kernel.so", path), library)),
		TEXT(KERNEL_FOLDER "=%s", host->folder),
		NULL,
	};

	CHECK(writes(CONFIG_FILE, replaced(config, "'", "\"")));
	unlink(PRINTED_FILE);
	return spawn_program(host_program("dfw-cni", path), (char *[]){path, NULL}, environment,
			     CONFIG_FILE, PRINTED_FILE);
}

static bool plugin_ends(pid_t plugin, int status, const char *wanted)
{
	if (await_printed(plugin) != status)
		return or_show(false, wanted);
	return or_show(*wanted ? has_json(printed, wanted) : !*printed, wanted);
}

/* Takes the plugin's next report, and answers it. Returns whether it has the wanted members. */
static bool follower_answers(const char *wanted, const char *answer)
{
	_cleanup_close_ int fd = -1;
	char report[DFW_CNI_BYTES] = "";

	if (poll(&(struct pollfd){follower, POLLIN, 0}, 1, TIMEOUT_MS) == 1)
		fd = accept4(follower, NULL, NULL, SOCK_CLOEXEC);
	if (recv(fd, report, sizeof(report) - 1, 0) > 0 &&
	    send(fd, answer, strlen(answer), MSG_NOSIGNAL) >= 0 && has_json(report, wanted))
		return true;
	printf("# %s\n", report);
	return false;
}

static void follower_listen(void)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};

	snprintf(address.sun_path, sizeof(address.sun_path), DFW_CNI_SOCKET, "t");
	follower = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
	CHECK(directory_make("/run/dfw/t/follow", 0700) == 0 &&
	      bind(follower, (struct sockaddr *)&address, sizeof(address)) == 0 &&
	      listen(follower, 8) == 0);
}

/* Returns the ifindex of the node's end. */
static uint32_t add_pair(const char *of_pod, const char *of_node)
{
	struct device *pod = device_of(kernel_add_device_of(of_pod, "veth", 0));
	struct device *node = device_of(kernel_add_device_of(of_node, "veth", 0));

	pod->peer = node->ifindex;
	node->peer = pod->ifindex;
	return node->ifindex;
}

static void test_without_follower(void)
{
	static const struct {
		const char *command, *members, *variable;
		int code;
	} refusals[] = {
		{"ADD", "'", "A=", 6},
		{"ADD", CHAINED ", 'cniVersion': '0.2.0'", "A=", 1},
		{"PUT", CHAINED, "A=", 4},
		{"ADD", CHAINED, "CNI_CONTAINERID=", 4},
		{"ADD", CHAINED ", 'instance': '../t'", "A=", 7},
		{"ADD", "'name': 'unchained'", "A=", 7},
		{"ADD", CHAINED, "CNI_ARGS=K8S_POD_NAME=web", 7},
		{"ADD", CHAINED, "CNI_IFNAME=net1", 7},
		{"ADD", CHAINED ", 'network': 'a/b'", "CNI_IFNAME=tap1", 7},
		{"ADD", "'prevResult': {'interfaces': [{'name': 'veth2'}]}", "A=", 7},
		{"ADD", "'prevResult': {'interfaces': [{'name': 'veth1', 'sandbox': '/n'}]}",
		 "A=", 7},
		{"STATUS", CHAINED ", 'probe': true", "A=", 50},
	};

	TEST("the node stays ready while dfw-follow is away")
	{
		CHECK(plugin_ends(plugin_start("STATUS", CHAINED, "A="), 0, ""));
	}
	TEST("a wrong call has the error code of the specification")
	{
		for (size_t i = 0; i < ARRAY_SIZE(refusals); i++)
			CHECK(plugin_ends(plugin_start(refusals[i].command, refusals[i].members,
						       refusals[i].variable),
					  1, TEXT("{'code': %d}", refusals[i].code)));
	}
	TEST("without dfw-follow no pod starts, but pods are deleted")
	{
		CHECK(plugin_ends(plugin_start("ADD", CHAINED ", 'wait': 1", "A="), 1,
				  "{'cniVersion': '1.0.0', 'code': 11}"));
		CHECK(strstr(printed, "`dfw-follow kubernetes` does not run"));
		CHECK(plugin_ends(plugin_start("DEL", CHAINED, "A="), 0, ""));
		CHECK(plugin_ends(plugin_start("GC", CHAINED, "A="), 0, ""));
		CHECK(plugin_ends(
			plugin_start("VERSION", CHAINED, "A="), 0,
			"{'supportedVersions': ['0.3.0','0.3.1','0.4.0','1.0.0','1.1.0']}"));
	}
}

static void test_with_follower(uint32_t veth1)
{
	TEST("it reports the pod's NIC until the vport enforces, and then passes the result on")
	{
		const pid_t plugin = plugin_start("ADD", CHAINED ", 'profile': 'small'", "A=");
		const char *nic =
			TEXT("{'container': 'c1', 'interface': 'eth0', 'namespace': 'shop', "
			     "'pod': 'web', 'uid': 'u1', 'network': 'default', 'dev': 'veth1', "
			     "'ifindex': %u, 'mac': '52:54:00:00:00:%02x', 'profile': 'small', "
			     "'ips': ['192.0.2.5', '127.0.0.7'], 'node_ips': ['127.0.0.1', "
			     "'127.0.0.1']}",
			     veth1, if_nametoindex("eth0"));

		CHECK(follower_answers(nic, "{\"error\": \"not yet\"}") &&
		      follower_answers(nic, "[]") && follower_answers(nic, "{}"));
		CHECK(plugin_ends(plugin, 0, RESULT));
	}
	TEST("a NIC of a secondary network has its own device and addresses")
	{
		const pid_t plugin =
			plugin_start("CHECK", CHAINED ", 'network': 'a/b'", "CNI_IFNAME=net1");

		CHECK(follower_answers("{'network': 'a/b', 'dev': 'veth2', "
				       "'ips': ['127.0.0.6', '127.0.0.7'], "
				       "'cidrs': ['127.0.0.6/8', '127.0.0.7/8'], "
				       "'node_ips': ['127.0.0.1', '127.0.0.1']}",
				       "{}"));
		CHECK(plugin_ends(plugin, 0, ""));
	}
	TEST("a probe succeeds while dfw-follow listens")
	{
		CHECK(plugin_ends(plugin_start("STATUS", CHAINED ", 'probe': true", "A="), 0, ""));
	}
}

int main(void)
{
	uint32_t veth1;

	host_begin();
	veth1 = add_pair("eth0", "veth1");
	add_pair("net1", "veth2");
	test_without_follower();
	follower_listen();
	test_with_follower(veth1);
	return check_done();
}
