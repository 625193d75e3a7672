// SPDX-License-Identifier: GPL-2.0
/*
 * dfw-export: reports the firewall's activity to other systems.
 *
 * Theory of operation
 *
 * dfwd has no access to the network, and must never wait for a collector. So each export is a
 * service of its own, which runs one exporter of the table below. Whether it is slow or dead
 * changes no verdict.
 *
 * An exporter is two processes. The worker has the network and no privileges: it formats metrics,
 * flow records or log lines, and talks to the other system. The monitor has privileges and no
 * network: it reads the firewall's state for the worker, and answers only the requests in the
 * exporter's table (ask.h). A compromised worker can therefore read the firewall, but not change
 * it. If the worker ends, so does the monitor, and systemd starts both again.
 *
 * Metrics are pulled: the worker listens, and asks the monitor when it is scraped. Flow records and
 * log lines are pushed: the monitor subscribes to dfwd's events (events.h), and the worker sends
 * them on. Collectors acknowledge nothing, so the worker counts and logs the records that it knows
 * to be lost (delivery.h).
 */
#include <getopt.h>
#include <signal.h>
#include <sys/wait.h>

#include "common/base/clock.h"
#include "export/events.h"
#include "export/exporter.h"
#include "common/base/log.h"
#include "common/system/notify.h"
#include "common/system/privsep.h"
#include "libdfw/pins/view.h"

static const struct exporter *const exporters[] = {
	&exporter_metrics, &exporter_ipfix, &exporter_syslog, &exporter_journal, &exporter_proxmox,
};

static void print_export_usage(void)
{
	puts("usage: dfw-export [-i INSTANCE] EXPORTER [ADDRESS]\n\n"
	     "Reports the activity of this host's firewall to other systems.\n"
	     "Changes nothing and delays no packet. Runs in the foreground.\n");
	for (size_t i = 0; i < ARRAY_SIZE(exporters); i++) {
		printf("  %-20s  %s", exporters[i]->name, exporters[i]->help);
		if (exporters[i]->address)
			printf(" (default: %s)", exporters[i]->address);
		putchar('\n');
	}
	puts("\n"
	     "  -i, --instance NAME   which firewall, if there are several (default: default)\n"
	     "  -V, --version\n"
	     "  -h, --help");
}

static int parse_options(int argc, char **argv, const char **instance)
{
	static const struct option options[] = {
		{"instance", required_argument, NULL, 'i'},
		{"version", no_argument, NULL, 'V'},
		{"help", no_argument, NULL, 'h'},
		{},
	};
	int option;

	while ((option = getopt_long(argc, argv, "i:Vh", options, NULL)) >= 0) {
		switch (option) {
		case 'i':
			*instance = optarg;
			break;
		case 'V':
			puts("dfw-export " DFW_VERSION);
			exit(EXIT_SUCCESS);
		case 'h':
			print_export_usage();
			exit(EXIT_SUCCESS);
		default:
			fputs("see dfw-export --help\n", stderr);
			return -EINVAL;
		}
	}
	return instance_name_check(*instance);
}

static const struct exporter *find_exporter(const char *name)
{
	for (size_t i = 0; i < ARRAY_SIZE(exporters); i++)
		if (name && strcmp(exporters[i]->name, name) == 0)
			return exporters[i];
	if (name)
		fail(-EINVAL,
		     "%s: there is no such exporter; dfw-export --help lists the exporters", name);
	else
		fail(-EINVAL, "no exporter is given; dfw-export --help lists the exporters");
	return NULL;
}

static pid_t worker;

/* The worker holds the port, which must be free for a successor once the monitor has ended. */
static void end_worker(void)
{
	if (kill(worker, SIGKILL) == 0)
		waitpid(worker, NULL, 0);
}

static void on_termination(int signal_number)
{
	end_worker();
	signal(signal_number, SIG_DFL);
	raise(signal_number);
}

/* If `address` is NULL or "", uses the exporter's default. */
static int export(const struct exporter *exporter, const char *instance, const char *address)
{
	int fd, monitor, r;

	if (!address || !address[0])
		address = exporter->address;
	if (!address)
		return fail(-EINVAL, "%s: the address is missing", exporter->name);
	fd = exporter->open ? exporter->open(address) : -1;
	if (exporter->open && fd < 0)
		return fd;
	r = privsep_fork("dfwexport", &worker, &monitor);
	if (r < 0)
		return r;
	if (worker == 0)
		return exporter->speak(address, fd, monitor);
	cleanup_close(&fd);
	signal(SIGTERM, on_termination);
	signal(SIGINT, on_termination);
	notify("READY=1");
	if (exporter == &exporter_metrics)
		notify_alive_while_busy();
	else
		export_events_resume(instance, exporter->name, address);
	r = export_ask_serve(monitor, instance, exporter->requests, export_events_are_cut_off);
	end_worker();
	if (r < 0)
		return fail_errno(r, "%s", exporter->name);
	return fail(-EPIPE, "%s: the process that serves the network has ended", exporter->name);
}

int main(int argc, char **argv)
{
	const char *instance = DFW_DEFAULT_INSTANCE;
	const struct exporter *exporter;

	log_init("dfw-export");
	clock_init();
	log_limit();
	if (parse_options(argc, argv, &instance) < 0)
		return EXIT_USAGE;
	exporter = find_exporter(argv[optind]);
	if (!exporter)
		return EXIT_USAGE;
	if (argc - optind > 2) {
		fail(-EINVAL, "%s: unexpected argument; see dfw-export --help", argv[optind + 2]);
		return EXIT_USAGE;
	}
	if (export(exporter, instance, argv[optind + 1]) < 0)
		return EXIT_FAILURE;
	return EXIT_SUCCESS;
}
