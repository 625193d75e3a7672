// SPDX-License-Identifier: GPL-2.0
/*
 * Services that every policy knows by name. Ports and protocols are those of IANA's "Service Name
 * and Transport Protocol Port Number Registry"; where software uses others by default, or the
 * registry has another name for the port, the software's documentation decides, and the entry says
 * whose port it is. A definition of the policy hides the built-in one of that name.
 */
#include <netinet/in.h>
#include <stddef.h>

#include <dfw/ruleset.h>

#include "policy/language/services.h"
#include "common/base/util.h"
#include "common/base/word_list.h"
#include "policy/language/words.h"

const struct built_in_service built_in_services[] = {
	/* ICMP and basic network services */
	{"icmp-echo", "icmp echo"},
	{"icmp6-echo", "icmp6 echo"},
	{"ping", "icmp echo, icmp6 echo"},
	{"traceroute", "udp 33434-33534"},
	{"dhcp", "udp 67, 68"},
	{"dhcp6", "udp 546, 547"},
	{"dns", "tcp 53, udp 53"},
	{"dns-over-tls", "tcp 853"},
	{"dns-over-quic", "udp 853"},
	{"mdns", "udp 5353"},
	{"llmnr", "tcp 5355, udp 5355"},
	{"ntp", "udp 123"},
	{"ntske", "tcp 4460"},
	{"ptp", "udp 319, 320"},
	{"tftp", "udp 69 helper tftp"},
	{"pxe", "udp 4011"},
	{"wins", "tcp 1512, udp 1512"},

	/* Remote access */
	{"ssh", "tcp 22"},
	{"mosh", "udp 60000-61000"},
	{"telnet", "tcp 23"},
	{"telnets", "tcp 992"},
	{"rdp", "tcp 3389, udp 3389"},
	{"vnc", "tcp 5900-5999"},
	{"spice", "tcp 5900-5999"},
	{"x11", "tcp 6000-6063"},
	{"xdmcp", "udp 177"},
	{"teamviewer", "tcp 5938, udp 5938"},
	{"anydesk", "tcp 7070"},
	{"winrm", "tcp 5985"},
	{"winrms", "tcp 5986"},
	{"rexec", "tcp 512"},
	{"rlogin", "tcp 513"},
	{"rsh", "tcp 514"},

	/* The web */
	{"http", "tcp 80"},
	{"https", "tcp 443"},
	{"http3", "udp 443"},
	{"http-alt", "tcp 8080"},
	{"https-alt", "tcp 8443"},
	{"squid", "tcp 3128"},
	{"socks", "tcp 1080"},
	{"memcached", "tcp 11211, udp 11211"},
	{"varnish", "tcp 6081"},
	{"fastcgi", "tcp 9000"},
	{"ajp", "tcp 8009"},
	{"stun", "tcp 3478, udp 3478"},
	{"stuns", "tcp 5349, udp 5349"},
	{"turn", "tcp 3478, udp 3478"},

	/* Mail and news */
	{"smtp", "tcp 25"},
	{"smtps", "tcp 465"},
	{"submission", "tcp 587"},
	{"submissions", "tcp 465"},
	{"pop3", "tcp 110"},
	{"pop3s", "tcp 995"},
	{"imap", "tcp 143"},
	{"imaps", "tcp 993"},
	{"lmtp", "tcp 24"},
	{"managesieve", "tcp 4190"},
	{"nntp", "tcp 119"},
	{"nntps", "tcp 563"},
	{"rspamd", "tcp 11332-11334"},
	{"clamav", "tcp 3310"},

	/* Files */
	{"ftp", "tcp 21 helper ftp"},
	{"ftps", "tcp 990"},
	{"sftp", "tcp 22"},
	{"nfs", "tcp 2049, udp 2049"},
	{"nfs3", "tcp 111, 2049, 20048, 32768-60999; udp 111, 2049, 20048, 32768-60999"},
	{"rpcbind", "tcp 111, udp 111"},
	{"mountd", "tcp 20048, udp 20048"},
	{"smb", "tcp 445"},
	{"netbios", "udp 137, 138; tcp 139"},
	{"samba", "udp 137, 138; tcp 139, 445"},
	{"afp", "tcp 548"},
	{"rsync", "tcp 873"},
	{"git", "tcp 9418"},
	{"svn", "tcp 3690"},
	{"iscsi", "tcp 3260"},
	{"isns", "tcp 3205, udp 3205"},
	{"nbd", "tcp 10809"},
	{"nvme-tcp", "tcp 4420, 8009"},
	{"glusterfs", "tcp 24007, 24008, 49152-60999"},
	{"ceph-mon", "tcp 3300, 6789"},
	{"ceph-osd", "tcp 6800-7568"},
	{"ceph", "tcp 3300, 6789, 6800-7568"},
	{"drbd", "tcp 7788-7799"},
	{"minio", "tcp 9000, 9001"},
	{"bittorrent", "tcp 6881-6889, udp 6881-6889"},
	{"syncthing", "tcp 22000; udp 21027, 22000"},
	{"hdfs", "tcp 8020, 9866"},

	/* Databases, queues and caches */
	{"postgresql", "tcp 5432"},
	{"postgres", "tcp 5432"},
	{"pgbouncer", "tcp 6432"},
	{"mysql", "tcp 3306"},
	{"mysqlx", "tcp 33060"},
	{"mariadb", "tcp 3306"},
	{"galera", "tcp 4567, 4568, 4444; udp 4567"},
	{"mssql", "tcp 1433"},
	{"mssql-browser", "udp 1434"},
	{"oracle", "tcp 1521"},
	{"db2", "tcp 50000"},
	{"firebird", "tcp 3050"},
	{"mongodb", "tcp 27017"},
	{"cassandra", "tcp 9042"},
	{"cassandra-cluster", "tcp 7000, 7001"},
	{"couchdb", "tcp 5984"},
	{"couchbase", "tcp 8091-8096, 11210"},
	{"redis", "tcp 6379"},
	{"redis-sentinel", "tcp 26379"},
	{"redis-cluster", "tcp 6379, 16379"},
	{"valkey", "tcp 6379"},
	{"elasticsearch", "tcp 9200"},
	{"elasticsearch-cluster", "tcp 9300"},
	{"opensearch", "tcp 9200"},
	{"solr", "tcp 8983"},
	{"clickhouse", "tcp 8123, 9000"},
	{"influxdb", "tcp 8086"},
	{"neo4j", "tcp 7474, 7687"},
	{"amqp", "tcp 5672"},
	{"amqps", "tcp 5671"},
	{"rabbitmq-management", "tcp 15672"},
	{"kafka", "tcp 9092"},
	{"zookeeper", "tcp 2181"},
	{"nats", "tcp 4222"},
	{"mqtt", "tcp 1883"},
	{"mqtts", "tcp 8883"},
	{"coap", "udp 5683"},
	{"coaps", "udp 5684"},
	{"stomp", "tcp 61613"},
	{"epmd", "tcp 4369"},
	{"gearman", "tcp 4730"},
	{"beanstalkd", "tcp 11300"},

	/* Directories and authentication */
	{"ldap", "tcp 389"},
	{"ldaps", "tcp 636"},
	{"cldap", "udp 389"},
	{"global-catalog", "tcp 3268, 3269"},
	{"kerberos", "tcp 88, udp 88"},
	{"kpasswd", "tcp 464, udp 464"},
	{"kadmin", "tcp 749"},
	{"radius", "udp 1812, 1813"},
	{"radsec", "tcp 2083"},
	{"radius-coa", "udp 3799"},
	{"tacacs", "tcp 49"},
	{"diameter", "tcp 3868, sctp 3868"},
	{"msrpc", "tcp 135"},
	{"msrpc-dynamic", "tcp 49152-65535"},
	{"ident", "tcp 113"},
	{"whois", "tcp 43"},

	/* Monitoring and logs */
	{"snmp", "udp 161, 162"},
	{"snmp-trap", "udp 162"},
	{"syslog", "udp 514"},
	{"syslog-tcp", "tcp 514, 601"},
	{"syslog-tls", "tcp 6514"},
	{"journald-remote", "tcp 19532"},
	{"prometheus", "tcp 9090"},
	{"alertmanager", "tcp 9093"},
	{"node-exporter", "tcp 9100"},
	{"pushgateway", "tcp 9091"},
	{"grafana", "tcp 3000"},
	{"loki", "tcp 3100"},
	{"otlp", "tcp 4317, 4318"},
	{"jaeger", "tcp 14250, 14268, 16686"},
	{"zabbix-agent", "tcp 10050"},
	{"zabbix-server", "tcp 10051"},
	{"nrpe", "tcp 5666"},
	{"nsca", "tcp 5667"},
	{"icinga2", "tcp 5665"},
	{"checkmk-agent", "tcp 6556"},
	{"munin", "tcp 4949"},
	{"collectd", "udp 25826"},
	{"statsd", "udp 8125"},
	{"graphite", "tcp 2003, 2004"},
	{"gelf", "tcp 12201, udp 12201"},
	{"fluentd", "tcp 24224, udp 24224"},
	{"logstash-beats", "tcp 5044"},
	{"netflow", "udp 2055"},
	{"sflow", "udp 6343"},
	{"ipfix", "tcp 4739, udp 4739, sctp 4739"},
	{"kibana", "tcp 5601"},
	{"cockpit", "tcp 9090"},

	/* Tunnels and routing */
	{"wireguard", "udp 51820"},
	{"openvpn", "tcp 1194, udp 1194"},
	{"ipsec", "udp 500, 4500; protocol esp; protocol ah"},
	{"ike", "udp 500, 4500"},
	{"l2tp", "udp 1701"},
	{"pptp", "tcp 1723; protocol gre"},
	{"vxlan", "udp 4789"},
	{"geneve", "udp 6081"},
	{"gtp", "udp 2123, 2152"},
	{"tailscale", "udp 41641"},
	{"zerotier", "udp 9993"},
	{"tor", "tcp 9001, 9030"},
	{"bgp", "tcp 179"},
	{"bfd", "udp 3784, 3785, 4784"},
	{"ospf", "protocol ospf"},
	{"rip", "udp 520"},
	{"ripng", "udp 521"},
	{"ldp", "tcp 646, udp 646"},
	{"vrrp", "protocol vrrp"},
	{"lisp", "udp 4341, 4342"},
	{"rtr", "tcp 323"},

	/* Clusters, containers and machines */
	{"kubernetes-api", "tcp 6443"},
	{"kubelet", "tcp 10250"},
	{"kubernetes-nodeports", "tcp 30000-32767, udp 30000-32767"},
	{"etcd", "tcp 2379"},
	{"etcd-peer", "tcp 2380"},
	{"docker", "tcp 2375"},
	{"docker-tls", "tcp 2376"},
	{"docker-swarm", "tcp 2377, 7946; udp 7946, 4789"},
	{"docker-registry", "tcp 5000"},
	{"consul", "tcp 8300-8302, 8500-8503, 8600; udp 8301, 8302, 8600"},
	{"nomad", "tcp 4646-4648, udp 4648"},
	{"vault", "tcp 8200, 8201"},
	{"corosync", "udp 5404-5412"},
	{"pacemaker-remote", "tcp 3121"},
	{"pcsd", "tcp 2224"},
	{"proxmox", "tcp 8006"},
	{"proxmox-backup", "tcp 8007"},
	{"libvirt", "tcp 16509"},
	{"libvirt-tls", "tcp 16514"},
	{"qemu-migration", "tcp 49152-49215"},
	{"incus", "tcp 8443"},
	{"dfw-sync", "tcp 7472, 7473"},
	{"ipmi", "udp 623"},
	{"saltstack", "tcp 4505, 4506"},
	{"puppet", "tcp 8140"},
	{"jenkins", "tcp 8080, 50000"},
	{"bacula", "tcp 9101-9103"},
	{"amanda", "tcp 10080, udp 10080"},
	{"apt-cacher-ng", "tcp 3142"},
	{"nut", "tcp 3493"},
	{"distcc", "tcp 3632"},

	/* Voice, chat, printing, games */
	{"sip", "tcp 5060 helper sip, udp 5060 helper sip"},
	{"sips", "tcp 5061"},
	{"mgcp", "udp 2427, 2727"},
	{"h323", "tcp 1720"},
	{"iax", "udp 4569"},
	{"rtsp", "tcp 554, udp 554"},
	{"rtmp", "tcp 1935"},
	{"xmpp-client", "tcp 5222"},
	{"xmpp-server", "tcp 5269"},
	{"irc", "tcp 6667"},
	{"ircs", "tcp 6697"},
	{"matrix", "tcp 8448"},
	{"mumble", "tcp 64738, udp 64738"},
	{"teamspeak", "udp 9987; tcp 10011, 30033"},
	{"ipp", "tcp 631"},
	{"lpd", "tcp 515"},
	{"jetdirect", "tcp 9100"},
	{"upnp", "udp 1900"},
	{"minecraft", "tcp 25565"},
	{"steam", "tcp 27015-27030, udp 27015-27030"},
	{"modbus", "tcp 502"},
	{"bacnet", "udp 47808"},
	{"opcua", "tcp 4840"},
	{"ethernet-ip", "tcp 44818, udp 2222"},
	{"s7", "tcp 102"},
	{NULL, NULL},
};

const struct dynamic_service dynamic_services[] = {
	{"FTP", "ftp", {21}, .protocol = IPPROTO_TCP},	 /* RFC 959 3.2 */
	{"TFTP", "tftp", {69}, .protocol = IPPROTO_UDP}, /* RFC 1350 4 */
	{"SIP", "sip", {5060}, .protocol = IPPROTO_UDP}, /* RFC 3264 5.1 */
	/* Microsoft KB 179442 and KB 832017 */
	{"Windows RPC", "msrpc-dynamic", {135}, IPPROTO_TCP, 49152, 65535, .clustered = false},
	/* Microsoft, "SQL Server Browser service": named instances */
	{"SQL Server", "tcp 49152-65535", {1434}, IPPROTO_TCP, 49152, 65535, .clustered = false},
	/* Ceph, "Network Configuration Reference": ms_bind_port_min and ms_bind_port_max */
	{"Ceph", "ceph-osd", {3300, 6789, 6800}, IPPROTO_TCP, 6800, 7568, .clustered = true},
	/* GlusterFS, extras/firewalld/glusterfs.xml */
	{"GlusterFS", "tcp 49152-60999", {24007}, IPPROTO_TCP, 49152, 60999, .clustered = false},
	/* rpc.mountd(8), rpc.statd(8): an ephemeral port, of Linux or of RFC 6335 6 */
	{"NFSv3 and ONC RPC",
	 "tcp 32768-65535",
	 {111},
	 IPPROTO_TCP,
	 32768,
	 65535,
	 .clustered = false},
	{"NFSv3 and ONC RPC",
	 "udp 32768-65535",
	 {111},
	 IPPROTO_UDP,
	 32768,
	 65535,
	 .clustered = false},
	/* RFC 7530 10.2; Linux's callback_tcpport is ephemeral unless it is set */
	{"NFSv4.0 callbacks",
	 "tcp 32768-65535",
	 {2049},
	 IPPROTO_TCP,
	 32768,
	 65535,
	 .calls_back = true},
	/* Erlang, kernel(7): an ephemeral port, unless inet_dist_listen_min is set */
	{"Erlang", "tcp 32768-65535", {4369}, IPPROTO_TCP, 32768, 65535, .clustered = false},
	/* libvirt, qemu.conf: migration_port_min and migration_port_max */
	{"libvirt",
	 "qemu-migration",
	 {16509, 16514},
	 IPPROTO_TCP,
	 49152,
	 49215,
	 .clustered = false},
	{"Mosh", "mosh", {22}, IPPROTO_UDP, 60000, 61000, .clustered = false}, /* mosh(1) */
	{},
};

const struct two_way_service two_way_services[] = {
	/* sm-notify(8) tells the clients of a reboot, and lockd grants a lock that was awaited. */
	{"NFSv3's locks", "tcp", 2049, 2049, .beside = 111,
	 .needs = {{"rpcbind", "udp", 111},
		   {"tcp 32768-65535", "tcp", 32768},
		   {"udp 32768-65535", "udp", 32768}}},
	{"NFSv3's locks", "udp", 2049, 2049, .beside = 111,
	 .needs = {{"rpcbind", "udp", 111},
		   {"tcp 32768-65535", "tcp", 32768},
		   {"udp 32768-65535", "udp", 32768}}},
	/* RabbitMQ, "Networking": a node asks epmd for its peer's port. */
	{"RabbitMQ", "tcp", 25672, 25672,
	 .needs = {{"epmd", "tcp", 4369}, {"tcp 25672", "tcp", 25672}}},
	{"BGP", "tcp", 179, .high = 179},
	{"LDP", "tcp", 646, .high = 646},
	{"etcd", "tcp", 2380, .high = 2380},
	{"ZooKeeper", "tcp", 2888, 2888,
	 .needs = {{"tcp 2888", "tcp", 2888}, {"tcp 3888", "tcp", 3888}}},
	{"Galera", "tcp", 4567, .high = 4567},
	{"DRBD", "tcp", 7788, .high = 7799},
	{"Docker Swarm", "tcp", 7946, .high = 7946},
	{"Elasticsearch", "tcp", 9300, .high = 9300},
	{"Redis Cluster", "tcp", 16379, .high = 16379},
	{"IKE", "udp", 500, .high = 500},
	{"IKE", "udp", 4500, .high = 4500},
	{"BFD", "udp", 3784, .high = 3785},
	{"BFD", "udp", 4784, .high = 4784},
	{"VXLAN", "udp", 4789, .high = 4789},
	{"Corosync", "udp", 5404, .high = 5412},
	{"Geneve", "udp", 6081, .high = 6081},
	{"WireGuard", "udp", 51820, .high = 51820},
	{"ESP", .protocol = "esp"},
	{"GRE", .protocol = "gre"},
	{"IP in IP", .protocol = "ipip"},
	{"VRRP", .protocol = "vrrp"},
	{},
};

const char *service_of_chief_port(const char *protocol, uint16_t port)
{
	static const struct {
		const char *service, *protocol;
		uint16_t port;
	} chief_ports[] = {
		{"ceph-mon", "tcp", 3300},     {"consul", "tcp", 8300},
		{"corosync", "udp", 5405},     {"couchbase", "tcp", 11210},
		{"docker-swarm", "tcp", 2377}, {"drbd", "tcp", 7788},
		{"drbd", "tcp", 7789},	       {"galera", "tcp", 4567},
		{"glusterfs", "tcp", 24007},   {"hdfs", "tcp", 8020},
		{"ike", "udp", 500},	       {"ike", "udp", 4500},
		{"nomad", "tcp", 4647},	       {"nvme-tcp", "tcp", 4420},
		{"radius", "udp", 1812},       {"redis-cluster", "tcp", 16379},
		{"saltstack", "tcp", 4505},    {"vault", "tcp", 8201},
	};

	for (size_t i = 0; i < ARRAY_SIZE(chief_ports); i++)
		if (chief_ports[i].port == port && streq(chief_ports[i].protocol, protocol))
			return chief_ports[i].service;
	return NULL;
}

bool service_is_one_way(uint16_t port)
{
	/* snmp-trap, syslog, netflow, bfd, ipfix, vxlan, corosync, geneve, sflow, statsd, gelf and
	 * collectd */
	static const uint16_t ports[] = {162,  514,  2055, 3784, 4784,	4739, 4789,
					 5405, 6081, 6343, 8125, 12201, 25826};

	for (size_t i = 0; i < ARRAY_SIZE(ports); i++)
		if (ports[i] == port)
			return true;
	return false;
}

bool service_is_ambiguous(const char *name)
{
	/* Kafka uses 9091 and 9093, too. The last four have a TCP port in the ephemeral range. */
	return word_listed("fastcgi docker-registry anydesk pushgateway alertmanager db2 mysqlx "
			   "ethernet-ip mumble",
			   name);
}

bool service_is_built_in(const char *name)
{
	for (size_t i = 0; built_in_services[i].name; i++)
		if (streq(built_in_services[i].name, name))
			return true;
	return false;
}

bool service_is_two_way(const char *protocol, uint16_t port)
{
	for (const struct two_way_service *service = two_way_services; service->title; service++)
		if (two_way_service_has(service, protocol, port))
			return true;
	return false;
}

bool two_way_service_has(const struct two_way_service *service, const char *protocol, uint16_t port)
{
	if (!streq(service->protocol, protocol))
		return false;
	return !service->low || (service->low <= port && port <= service->high);
}
