// SPDX-License-Identifier: GPL-2.0
/* Network devices as rtnetlink reports them. This file replaces libmnl's sockets, see
 * <kernel.h>. */
#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <netinet/ether.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <libmnl/libmnl.h>
#include <bpf/libbpf.h>
#include <linux/if_ether.h>
#include <linux/if_link.h>
#include <linux/neighbour.h>
#include <linux/net_namespace.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <linux/pkt_cls.h>
#include <linux/pkt_sched.h>
#include <linux/rtnetlink.h>
#include <linux/sockios.h>

#include "selftests/support/kernel_sim/calls.h"
#include "selftests/support/kernel_sim/kernel.h"

#define MESSAGE_BYTES 1024

/* A pair of sockets. The kernel writes its answers to one end. A socket that watches devices has a
 * name in the kernel's folder instead, so that every process can notify it. */
struct mnl_socket {
	int fd;
	int kernel;
	char path[96];
};

struct device *device_of(uint32_t ifindex)
{
	for (size_t i = 0; i < MAX_DEVICES; i++)
		if (ifindex && world->devices[i].ifindex == ifindex)
			return &world->devices[i];
	return NULL;
}

unsigned int if_nametoindex(const char *name)
{
	if (!world)
		return NEXT(if_nametoindex)(name);
	for (size_t i = 0; i < MAX_DEVICES; i++)
		if (world->devices[i].ifindex && strcmp(world->devices[i].name, name) == 0)
			return world->devices[i].ifindex;
	errno = ENODEV;
	return 0;
}

char *if_indextoname(unsigned int ifindex, char name[IF_NAMESIZE])
{
	const struct device *device = world ? device_of(ifindex) : NULL;

	if (!world)
		return NEXT(if_indextoname)(ifindex, name);
	errno = ENXIO;
	return device ? strcpy(name, device->name) : NULL;
}

/* ---- Messages -------------------------------------------------------------------------------- */

static struct nlmsghdr *put_link(char *buffer, const struct device *device, uint16_t type)
{
	const struct rtnl_link_stats64 stats = {.rx_packets = device->received};
	const struct device *master = device->bridge ? device_of(device->bridge) : NULL;
	struct nlmsghdr *message = mnl_nlmsg_put_header(buffer);
	struct ifinfomsg *info = mnl_nlmsg_put_extra_header(message, sizeof(*info));
	struct nlattr *kind;

	message->nlmsg_type = type;
	info->ifi_index = (int)device->ifindex;
	info->ifi_type = device->ifindex == 1 ? ARPHRD_LOOPBACK : ARPHRD_ETHER;
	info->ifi_flags = device->down ? IFF_UP : IFF_UP | IFF_RUNNING;
	mnl_attr_put_strz(message, IFLA_IFNAME, device->name);
	mnl_attr_put(message, IFLA_ADDRESS, sizeof(device->mac), device->mac);
	mnl_attr_put_u32(message, IFLA_GROUP, device->group);
	mnl_attr_put(message, IFLA_STATS64, sizeof(stats), &stats);
	if (device->ifindex == 1)
		return message;
	if (device->bridge)
		mnl_attr_put_u32(message, IFLA_MASTER, device->bridge);
	if (device->pid)
		mnl_attr_put_u32(message, IFLA_LINK_NETNSID, device->pid);
	if (device->peer)
		mnl_attr_put_u32(message, IFLA_LINK, device->peer);
	if (device->xdp) {
		struct nlattr *xdp = mnl_attr_nest_start(message, IFLA_XDP);

		mnl_attr_put_u8(message, IFLA_XDP_ATTACHED,
				device->generic ? XDP_ATTACHED_SKB : XDP_ATTACHED_DRV);
		mnl_attr_put_u32(message, IFLA_XDP_PROG_ID, device->xdp);
		mnl_attr_nest_end(message, xdp);
	}
	kind = mnl_attr_nest_start(message, IFLA_LINKINFO);
	mnl_attr_put_strz(message, IFLA_INFO_KIND, device->kind);
	if (master &&
	    (strcmp(master->kind, "openvswitch") == 0 || strcmp(master->kind, "vrf") == 0))
		mnl_attr_put_strz(message, IFLA_INFO_SLAVE_KIND, master->kind);
	else if (device->bridge)
		mnl_attr_put_strz(message, IFLA_INFO_SLAVE_KIND, "bridge");
	mnl_attr_nest_end(message, kind);
	return message;
}

static void answer(const struct mnl_socket *mnl, struct nlmsghdr *message, uint32_t seq)
{
	message->nlmsg_seq = seq;
	NEXT(send)(mnl->kernel, message, message->nlmsg_len, 0);
}

static void answer_links(const struct mnl_socket *mnl, const struct nlmsghdr *request)
{
	char buffer[MESSAGE_BYTES];

	for (size_t i = 0; i < MAX_DEVICES; i++)
		if (world->devices[i].ifindex) {
			struct nlmsghdr *one = put_link(buffer, &world->devices[i], RTM_NEWLINK);

			one->nlmsg_flags = NLM_F_MULTI;
			answer(mnl, one, request->nlmsg_seq);
		}
}

static struct nlmsghdr *put_address(char *buffer, const struct device *device, const char *text)
{
	struct nlmsghdr *message = mnl_nlmsg_put_header(buffer);
	struct ifaddrmsg *info = mnl_nlmsg_put_extra_header(message, sizeof(*info));
	const bool v6 = strchr(text, ':');
	uint8_t bytes[16] = {};

	message->nlmsg_type = RTM_NEWADDR;
	message->nlmsg_flags = NLM_F_MULTI;
	info->ifa_family = v6 ? AF_INET6 : AF_INET;
	info->ifa_index = device->ifindex;
	info->ifa_scope = strncmp(text, "fe80:", 5) == 0 ? RT_SCOPE_LINK : RT_SCOPE_UNIVERSE;
	inet_pton(info->ifa_family, text, bytes);
	mnl_attr_put(message, v6 ? IFA_ADDRESS : IFA_LOCAL, v6 ? 16 : 4, bytes);
	return message;
}

static void answer_addresses(const struct mnl_socket *mnl, const struct nlmsghdr *request)
{
	char buffer[MESSAGE_BYTES];

	for (const struct device *one = world->devices; one < world->devices + MAX_DEVICES; one++)
		for (size_t i = 0; i < DEVICE_ADDRESSES; i++)
			if (one->ifindex && one->addresses[i][0])
				answer(mnl, put_address(buffer, one, one->addresses[i]),
				       request->nlmsg_seq);
}

/* A test may list neighbours in the file `neighbours` of the kernel's folder. Each line has an IP
 * address and a MAC. */
static void answer_neighbours(const struct mnl_socket *mnl, const struct nlmsghdr *request)
{
	const uint8_t family = ((const struct ndmsg *)mnl_nlmsg_get_payload(request))->ndm_family;
	char path[PATH_MAX], buffer[MESSAGE_BYTES], address[INET6_ADDRSTRLEN], mac[18];
	FILE *file;

	snprintf(path, sizeof(path), "%s/neighbours", getenv(KERNEL_FOLDER));
	file = fopen(path, "re");
	if (!file)
		return;
	while (fscanf(file, "%45s %17s", address, mac) == 2) {
		struct nlmsghdr *message = mnl_nlmsg_put_header(buffer);
		struct ndmsg *entry = mnl_nlmsg_put_extra_header(message, sizeof(*entry));
		uint8_t bytes[16];

		if (inet_pton(family, address, bytes) != 1)
			continue;
		message->nlmsg_type = RTM_NEWNEIGH;
		message->nlmsg_flags = NLM_F_MULTI;
		entry->ndm_family = family;
		entry->ndm_state = NUD_REACHABLE;
		mnl_attr_put(message, NDA_DST, family == AF_INET ? 4 : 16, bytes);
		mnl_attr_put(message, NDA_LLADDR, ETH_ALEN, ether_aton(mac));
		answer(mnl, message, request->nlmsg_seq);
	}
	fclose(file);
}

static struct nlmsghdr *put_tc_filter(char *buffer, const struct filter *filter)
{
	struct nlmsghdr *message = mnl_nlmsg_put_header(buffer);
	struct tcmsg *tc = mnl_nlmsg_put_extra_header(message, sizeof(*tc));
	struct nlattr *options;

	message->nlmsg_type = RTM_NEWTFILTER;
	message->nlmsg_flags = NLM_F_MULTI;
	tc->tcm_handle = filter->handle;
	tc->tcm_info = TC_H_MAKE(filter->priority << 16, htons(ETH_P_ALL));
	mnl_attr_put_strz(message, TCA_KIND, "bpf");
	options = mnl_attr_nest_start(message, TCA_OPTIONS);
	mnl_attr_put_u32(message, TCA_BPF_ID, filter->program);
	mnl_attr_put_u32(message, TCA_BPF_FLAGS, TCA_BPF_FLAG_ACT_DIRECT);
	mnl_attr_nest_end(message, options);
	return message;
}

static int answer_qdisc(const struct mnl_socket *mnl, const struct nlmsghdr *request)
{
	const struct tcmsg *asked = mnl_nlmsg_get_payload(request);
	const struct device *device = device_of((uint32_t)asked->tcm_ifindex);
	char buffer[MESSAGE_BYTES];
	struct nlmsghdr *message = mnl_nlmsg_put_header(buffer);

	if (!device || !device->clsact)
		return device ? -ENOENT : -ENODEV;
	message->nlmsg_type = RTM_NEWQDISC;
	mnl_nlmsg_put_extra_header(message, sizeof(*asked));
	mnl_attr_put_strz(message, TCA_KIND, "clsact");
	answer(mnl, message, request->nlmsg_seq);
	return 0;
}

static void answer_filters(const struct mnl_socket *mnl, const struct nlmsghdr *request)
{
	const struct tcmsg *asked = mnl_nlmsg_get_payload(request);
	const uint32_t point = asked->tcm_parent == TC_H_MAKE(TC_H_CLSACT, TC_H_MIN_INGRESS)
				       ? BPF_TC_INGRESS
				       : BPF_TC_EGRESS;
	char buffer[MESSAGE_BYTES];

	for (size_t i = 0; i < MAX_ATTACHED; i++)
		if (world->filters[i].ifindex == (uint32_t)asked->tcm_ifindex &&
		    world->filters[i].point == point)
			answer(mnl, put_tc_filter(buffer, &world->filters[i]), request->nlmsg_seq);
}

static int answer_link(const struct mnl_socket *mnl, const struct nlmsghdr *request)
{
	const struct ifinfomsg *info = mnl_nlmsg_get_payload(request);
	const struct nlattr *name = mnl_nlmsg_get_payload_offset(request, sizeof(*info));
	const struct device *device =
		device_of(info->ifi_index ? (uint32_t)info->ifi_index
					  : if_nametoindex(mnl_attr_get_str(name)));
	char buffer[MESSAGE_BYTES];

	if (!device)
		return -ENODEV;
	answer(mnl, put_link(buffer, device, RTM_NEWLINK), request->nlmsg_seq);
	return 0;
}

/* dfwd changes only a device's group. The kernel would also notify the watchers, but that would
 * block here once dfwd's own socket is full. */
static int set_link(const struct nlmsghdr *request)
{
	const struct ifinfomsg *info = mnl_nlmsg_get_payload(request);
	const struct nlattr *group = mnl_nlmsg_get_payload_offset(request, sizeof(*info));
	struct device *device = device_of((uint32_t)info->ifi_index);

	count_call();
	if (!device)
		return -ENODEV;
	device->group = mnl_attr_get_u32(group);
	return 0;
}

static void answer_namespace_id(const struct mnl_socket *mnl, const struct nlmsghdr *request)
{
	const struct nlattr *pid = mnl_nlmsg_get_payload_offset(request, sizeof(struct rtgenmsg));
	char buffer[MESSAGE_BYTES];
	struct nlmsghdr *message = mnl_nlmsg_put_header(buffer);

	message->nlmsg_type = RTM_NEWNSID;
	mnl_nlmsg_put_extra_header(message, sizeof(struct rtgenmsg));
	mnl_attr_put_u32(message, NETNSA_NSID, mnl_attr_get_u32(pid));
	answer(mnl, message, request->nlmsg_seq);
}

/* Only the family bridge has a table. The request itself stands for a table, rule or counter. */
static int answer_nftables(const struct mnl_socket *mnl, const struct nlmsghdr *request)
{
	const struct nfgenmsg *message = mnl_nlmsg_get_payload(request);
	bool exists = message->nfgen_family == NFPROTO_BRIDGE && kernel_has_table();
	char buffer[MESSAGE_BYTES];

	/* These rules and counters count as present, or dfwd would run nft for them each second. */
	if (message->nfgen_family != NFPROTO_BRIDGE)
		exists = NFNL_MSG_TYPE(request->nlmsg_type) == NFT_MSG_GETRULE ||
			 NFNL_MSG_TYPE(request->nlmsg_type) == NFT_MSG_GETOBJ;
	if (!exists)
		return -ENOENT;
	answer(mnl, memcpy(buffer, request, request->nlmsg_len), request->nlmsg_seq);
	return 0;
}

/* The only transaction on the table of the family bridge deletes it. Its copies have no effect. */
static int run_nftables_batch(const struct nlmsghdr *begin)
{
	const struct nlmsghdr *message = mnl_nlmsg_get_payload_tail(begin);
	const struct nfgenmsg *first = mnl_nlmsg_get_payload(message);

	if (strstr(mnl_attr_get_str(mnl_nlmsg_get_payload_offset(message, sizeof(*first))),
		   "/held"))
		return world->no_owned_tables ? -EOPNOTSUPP : 0;
	if (first->nfgen_family != NFPROTO_BRIDGE)
		return -ENOENT;
	kernel_delete_table();
	return 0;
}

static void put_tuple(struct nlmsghdr *message, uint16_t type, uint8_t protocol,
		      struct dnat_end from, struct dnat_end to)
{
	struct nlattr *tuple = mnl_attr_nest_start(message, type);
	struct nlattr *part = mnl_attr_nest_start(message, CTA_TUPLE_IP);

	mnl_attr_put(message, CTA_IP_V4_SRC, 4, from.address);
	mnl_attr_put(message, CTA_IP_V4_DST, 4, to.address);
	mnl_attr_nest_end(message, part);
	part = mnl_attr_nest_start(message, CTA_TUPLE_PROTO);
	mnl_attr_put_u8(message, CTA_PROTO_NUM, protocol);
	mnl_attr_put_u16(message, CTA_PROTO_SRC_PORT, htons(from.port));
	mnl_attr_put_u16(message, CTA_PROTO_DST_PORT, htons(to.port));
	mnl_attr_nest_end(message, part);
	mnl_attr_nest_end(message, tuple);
}

static void answer_conntrack(const struct mnl_socket *mnl, const struct nlmsghdr *request)
{
	for (uint32_t i = 0; i < world->nr_dnat; i++) {
		const struct dnat_entry *entry = &world->dnat[i];
		char buffer[MESSAGE_BYTES] = {};
		struct nlmsghdr *message = mnl_nlmsg_put_header(buffer);

		message->nlmsg_type = NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_NEW;
		mnl_nlmsg_put_extra_header(message, sizeof(struct nfgenmsg));
		put_tuple(message, CTA_TUPLE_ORIG, entry->protocol, entry->client, entry->service);
		put_tuple(message, CTA_TUPLE_REPLY, entry->protocol, entry->endpoint,
			  entry->client);
		answer(mnl, message, request->nlmsg_seq);
	}
}

/* Ends an answer. A dump of VLANs consists of this end alone. */
static void answer_end(const struct mnl_socket *mnl, const struct nlmsghdr *request, int error)
{
	char buffer[MESSAGE_BYTES] = {};
	struct nlmsghdr *end = mnl_nlmsg_put_header(buffer);
	const bool dump = (request->nlmsg_flags & NLM_F_DUMP) == NLM_F_DUMP;
	struct nlmsgerr *result =
		mnl_nlmsg_put_extra_header(end, dump ? sizeof(int) : sizeof(*result));

	end->nlmsg_type = dump ? NLMSG_DONE : NLMSG_ERROR;
	result->error = error;
	answer(mnl, end, request->nlmsg_seq);
}

/* ---- libmnl ---------------------------------------------------------------------------------- */

struct mnl_socket *mnl_socket_open2(int bus, int flags)
{
	struct mnl_socket *new = calloc(1, sizeof(*new));
	int pair[2];

	if (!world)
		return NEXT(mnl_socket_open2)(bus, flags);
	(void)bus;
	if (!new || socketpair(AF_UNIX, SOCK_DGRAM | flags, 0, pair) < 0) {
		free(new);
		return NULL;
	}
	new->fd = pair[0];
	new->kernel = pair[1];
	return new;
}

int mnl_socket_bind(struct mnl_socket *mnl, unsigned int groups, pid_t pid)
{
	static unsigned int last;
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	int open_to_all;

	if (!world)
		return NEXT(mnl_socket_bind)(mnl, groups, pid);
	(void)pid;
	if (!groups)
		return 0;
	snprintf(mnl->path, sizeof(mnl->path), "%s/watch-%d-%u", getenv(KERNEL_FOLDER), getpid(),
		 ++last);
	strcpy(address.sun_path, mnl->path);
	NEXT(unlink)(mnl->path); /* left by a dead process with our pid */
	/* A socket of a pair hears only its peer, so replace it. */
	open_to_all = NEXT(socket)(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (open_to_all < 0 || dup3(open_to_all, mnl->fd, O_CLOEXEC) < 0)
		return -1;
	close(open_to_all);
	return NEXT(bind)(mnl->fd, (struct sockaddr *)&address, sizeof(address));
}

int mnl_socket_close(struct mnl_socket *mnl)
{
	if (!world)
		return NEXT(mnl_socket_close)(mnl);
	if (mnl->path[0])
		NEXT(unlink)(mnl->path);
	close(mnl->kernel);
	close(mnl->fd);
	free(mnl);
	return 0;
}

int mnl_socket_get_fd(const struct mnl_socket *mnl)
{
	if (!world)
		return NEXT(mnl_socket_get_fd)(mnl);
	return mnl->fd;
}

unsigned int mnl_socket_get_portid(const struct mnl_socket *mnl)
{
	if (!world)
		return NEXT(mnl_socket_get_portid)(mnl);
	(void)mnl;
	return 0;
}

int mnl_socket_setsockopt(const struct mnl_socket *mnl, int type, void *value, socklen_t bytes)
{
	if (!world)
		return NEXT(mnl_socket_setsockopt)(mnl, type, value, bytes);
	(void)mnl;
	(void)type;
	(void)value;
	(void)bytes;
	return 0;
}

ssize_t mnl_socket_sendto(const struct mnl_socket *mnl, const void *request, size_t bytes)
{
	const struct nlmsghdr *header = request;
	int error = 0;

	if (!world)
		return NEXT(mnl_socket_sendto)(mnl, request, bytes);
	if (header->nlmsg_type == RTM_GETLINK &&
	    ((const struct ifinfomsg *)mnl_nlmsg_get_payload(header))->ifi_family == AF_UNSPEC) {
		if ((header->nlmsg_flags & NLM_F_DUMP) == NLM_F_DUMP)
			answer_links(mnl, header);
		else
			error = answer_link(mnl, header);
	} else if (header->nlmsg_type == RTM_SETLINK) {
		error = set_link(header);
	} else if (header->nlmsg_type == RTM_GETADDR) {
		answer_addresses(mnl, header);
	} else if (header->nlmsg_type == RTM_GETNEIGH) {
		answer_neighbours(mnl, header);
	} else if (header->nlmsg_type == (NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_GET)) {
		answer_conntrack(mnl, header);
	} else if (header->nlmsg_type == RTM_GETNSID) {
		answer_namespace_id(mnl, header);
	} else if (header->nlmsg_type == RTM_GETTFILTER) {
		answer_filters(mnl, header);
	} else if (header->nlmsg_type == RTM_GETQDISC && header->nlmsg_flags & NLM_F_ECHO) {
		error = answer_qdisc(mnl, header);
	} else if (header->nlmsg_type == (NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_GETTABLE) ||
		   header->nlmsg_type == (NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_GETOBJ) ||
		   header->nlmsg_type == (NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_GETRULE)) {
		error = answer_nftables(mnl, header);
	} else if (header->nlmsg_type == NFNL_MSG_BATCH_BEGIN) {
		error = run_nftables_batch(header);
	} else if ((header->nlmsg_flags & NLM_F_DUMP) != NLM_F_DUMP) {
		error = -ENOENT;
	}
	answer_end(mnl, header, error);
	return (ssize_t)bytes;
}

/* The file that says that a watcher's socket has overflowed. */
static const char *overflow_mark(const struct sockaddr_un *watcher, char path[PATH_MAX])
{
	snprintf(path, PATH_MAX, "%s.lost", watcher->sun_path);
	return path;
}

static bool has_overflowed(int fd)
{
	struct sockaddr_un address = {};
	char path[PATH_MAX];

	getsockname(fd, (struct sockaddr *)&address, &(socklen_t){sizeof(address)});
	return strstr(address.sun_path, "/watch-") && unlink(overflow_mark(&address, path)) == 0;
}

ssize_t recv(int fd, void *buffer, size_t bytes, int flags)
{
	const ssize_t got = NEXT(recv)(fd, buffer, bytes, flags);

	if (world && got < 0 && errno == EAGAIN)
		errno = has_overflowed(fd) ? ENOBUFS : EAGAIN;
	return got;
}

ssize_t mnl_socket_recvfrom(const struct mnl_socket *mnl, void *buffer, size_t bytes)
{
	if (!world)
		return NEXT(mnl_socket_recvfrom)(mnl, buffer, bytes);
	return recv(mnl->fd, buffer, bytes, 0);
}

/* ---- Other ways to the host's own network ---------------------------------------------------- */

/* Refuses netlink and packet sockets. filters.c replaces the functions of libbpf that need them. */
int socket(int domain, int type, int protocol)
{
	if (!world || (domain != AF_NETLINK && domain != AF_PACKET))
		return NEXT(socket)(domain, type, protocol);
	errno = EAFNOSUPPORT;
	return -1;
}

/* No device reports its driver or strips VLAN tags. */
int ioctl(int fd, unsigned long request, ...)
{
	va_list list;
	void *argument;

	va_start(list, request);
	argument = va_arg(list, void *);
	va_end(list);
	if (!world || request != SIOCETHTOOL)
		return NEXT(ioctl)(fd, request, argument);
	errno = EOPNOTSUPP;
	return -1;
}

/* epoll cannot watch the file behind a ring. So dfwd reads its events at its next tick, and
 * dfwsyncd reads its changes only in a move, unless its environment has POLLS_CHANGES=1. */
int epoll_ctl(int epoll, int op, int fd, struct epoll_event *event)
{
	static PER_PROCESS int always_readable = -1;
	const bool by_libbpf = event && event->data.fd != fd;
	const char *polls = getenv(POLLS_CHANGES);
	struct stat stat;

	if (!world || fstat(fd, &stat) < 0 || !S_ISREG(stat.st_mode))
		return NEXT(epoll_ctl)(epoll, op, fd, event);
	if (by_libbpf || !polls || strcmp(polls, "1") != 0)
		return 0;
	if (always_readable < 0)
		always_readable = eventfd(1, EFD_CLOEXEC);
	return NEXT(epoll_ctl)(epoll, op, always_readable, event);
}

/* ---- For tests ------------------------------------------------------------------------------- */

static bool send_overflows(int fd, const struct sockaddr_un *watcher,
			   const struct nlmsghdr *message)
{
	return NEXT(sendto)(fd, message, message->nlmsg_len, MSG_DONTWAIT,
			    (const struct sockaddr *)watcher, sizeof(*watcher)) < 0 &&
	       errno == EAGAIN;
}

/* Like the real kernel, this does not wait for a watcher that has stalled. */
static void kernel_announce(const struct nlmsghdr *message)
{
	int fd = NEXT(socket)(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	const char *folder = getenv(KERNEL_FOLDER);
	DIR *dir = opendir(folder);
	struct dirent *entry;

	while (dir && (entry = readdir(dir))) {
		struct sockaddr_un address = {.sun_family = AF_UNIX};
		char path[PATH_MAX];

		if (strncmp(entry->d_name, "watch-", 6) != 0)
			continue;
		snprintf(address.sun_path, sizeof(address.sun_path), "%s/%.40s", folder,
			 entry->d_name);
		if (!send_overflows(fd, &address, message))
			continue;
		close(open(overflow_mark(&address, path), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
		/* The watcher may have emptied its socket before the mark was there. */
		send_overflows(fd, &address, message);
	}
	if (dir)
		closedir(dir);
	close(fd);
}

static void tell_watchers(const struct device *device, uint16_t type)
{
	char buffer[MESSAGE_BYTES];

	kernel_announce(put_link(buffer, device, type));
}

struct device *kernel_device(const char *name)
{
	return device_of(if_nametoindex(name));
}

void kernel_announce_device(const struct device *device)
{
	tell_watchers(device, RTM_NEWLINK);
}

uint32_t kernel_add_device_of(const char *name, const char *kind, uint32_t bridge)
{
	struct device *device = world->devices;

	while (device->ifindex)
		device++;
	*device = (struct device){.mac = {0x52, 0x54, 0, 0, 0, (uint8_t)(world->last_ifindex + 1)},
				  .bridge = bridge};
	snprintf(device->name, sizeof(device->name), "%s", name);
	snprintf(device->kind, sizeof(device->kind), "%s", kind);
	device->ifindex = ++world->last_ifindex;
	tell_watchers(device, RTM_NEWLINK);
	return device->ifindex;
}

uint32_t kernel_add_device(const char *name)
{
	return kernel_add_device_of(name, "tun", if_nametoindex("br0"));
}

uint32_t kernel_add_tap(const char *name, uint32_t bridge, const uint8_t guest[6])
{
	struct device *device = device_of(kernel_add_device_of(name, "tun", bridge));

	if (!device)
		abort();
	memcpy(device->mac, guest, sizeof(device->mac));
	device->mac[0] = 0xfe;
	tell_watchers(device, RTM_NEWLINK);
	return device->ifindex;
}

uint32_t kernel_add_veth(const char *name, uint32_t bridge, uint32_t pid)
{
	struct device *device = device_of(kernel_add_device_of(name, "veth", bridge));

	device->pid = pid;
	tell_watchers(device, RTM_NEWLINK);
	return device->ifindex;
}

void kernel_remove_device(uint32_t ifindex)
{
	struct device *device = device_of(ifindex), gone;

	kernel_lock();
	links_end(ifindex, 0);
	filters_end(ifindex);
	gone = *device;
	device->ifindex = 0;
	kernel_unlock();
	tell_watchers(&gone, RTM_DELLINK);
}
