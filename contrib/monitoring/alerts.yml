# SPDX-License-Identifier: GPL-2.0
# Alerts on the metrics of dfw-export(8), for rule_files: of prometheus.yml.
groups:
  - name: dfw
    rules:
      # A target is dfw's if its job says so, or if it has served dfw's metrics. The last part finds
      # one that service discovery has dropped. A host in maintenance may be silent.
      - alert: DfwSilent
        expr: >-
          (up{job=~".*dfw.*"} == 0
          or (up == 0 and on (job, instance) last_over_time(dfw_daemon_running[7d]))
          or on (job, instance)
          (last_over_time(dfw_daemon_running[1h]) unless dfw_daemon_running
          unless on (job, instance) up))
          unless on (job, instance)
          (last_over_time(dfw_host_info[90d]) and on (host) dfw_host_maintenance)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: dfw on {{ $labels.instance }} does not answer
          description: >-
            The host or its exporter is down, so no other alert of it can fire. See
            `systemctl status dfw-export@metrics` there.
      - alert: DfwdDown
        expr: >-
          dfw_daemon_running == 0
          unless on (job, instance) (dfw_host_info and on (host) dfw_host_maintenance)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: dfwd does not run on {{ $labels.instance }}
          description: >-
            The kernel goes on enforcing the last policy. VMs that start get no vport. See
            `journalctl -u dfwd`.
      - alert: DfwProblem
        expr: >-
          dfw_problems{severity="error", problem!="vport-open"} > 0
          unless (dfw_problems{problem=~"dfw(sync)?d-(down|silent)"} and on (job, instance)
          (dfw_host_info and on (host) dfw_host_maintenance))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: dfw on {{ $labels.instance }} reports {{ $labels.problem }}
          description: Run `dfwctl doctor` there. It names the host and the remedy.
      - alert: DfwWarning
        expr: dfw_problems{severity="warning", problem!~"unguarded|maintenance|scanner"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: dfw on {{ $labels.instance }} reports {{ $labels.problem }}
          description: Run `dfwctl doctor` there. It names the host and the remedy.
      - alert: DfwScanner
        expr: dfw_problems{problem="scanner"} > 0
        labels: {severity: critical}
        annotations:
          summary: A VM on {{ $labels.instance }} scans other VMs
          description: Run `dfwctl status`, which names it, and then `dfwctl flow spread`.
      - alert: DfwVportOpen
        expr: dfw_vport_open == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: vport {{ $labels.vport }} on {{ $labels.instance }} is open
          description: >-
            Frames pass without a verdict ({{ $labels.reason }}). See `dfwctl status`, and OPEN
            VPORTS in dfwctl-vport(8).
      - alert: DfwDeviceUnguarded
        expr: dfw_unguarded_devices > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: guests on {{ $labels.instance }} have no firewall
          description: >-
            `dfwctl status` names their devices. Add vports, or trust the devices with
            `dfwctl bridge guard`.
      - alert: DfwVportBlocked
        expr: dfw_vport_attached == 1 and dfw_vport_enforced == 0 unless dfw_vport_monitoring == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: vport {{ $labels.vport }} on {{ $labels.instance }} drops everything
          description: >-
            It has no policy, it is still migrating, or dfw cannot filter its device.
            `dfwctl vport show {{ $labels.vport }}` says which.
      - alert: DfwVportFull
        expr: dfw_vport_flows > 0.9 * dfw_vport_flows_limit
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            the flows of vport {{ $labels.vport }} on {{ $labels.instance }} reach their limit
          description: >-
            At the limit new flows drop. Look for a scan by
            `dfwctl flow list --vport {{ $labels.vport }}`, or raise max-flows in its profile.
      - alert: DfwSpoofing
        expr: >-
          sum by (instance, vport) (rate(dfw_vport_dropped_packets_total{direction="out",
          reason=~"source-mac|source-address|arp-spoof|nd-spoof|dhcp-server|router-advertisement"}
          [5m])) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            the VM of vport {{ $labels.vport }} on {{ $labels.instance }} uses addresses that are
            not its own
          description: >-
            `dfwctl drops --vport {{ $labels.vport }} -v` shows the packets, and gives advice.
      # A reason's series appears with its first drops, which increase() does not see.
      - alert: DfwNoSpace
        expr: >-
          sum by (instance, reason) (
          dfw_vport_dropped_packets_total{reason=~"flow-memory|flow-busy|internal"}
          unless last_over_time(
          dfw_vport_dropped_packets_total{reason=~"flow-memory|flow-busy|internal"}[1d] offset 10m)
          or increase(
          dfw_vport_dropped_packets_total{reason=~"flow-memory|flow-busy|internal"}[10m])
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: >-
            packets drop on {{ $labels.instance }} for lack of memory or time
            ({{ $labels.reason }})
          description: No rule caused these drops. `dfwctl drops -v` gives advice.
      - alert: DfwEventsLost
        expr: increase(dfw_events_lost_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: events were lost on {{ $labels.instance }}
          description: >-
            Too many events occurred at once. Exported flows and logged drops are not complete.
      - alert: DfwFlowLogLost
        expr: increase(dfw_flow_log_losses_total{reason=~"unwritten|full|damaged"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: the flow log on {{ $labels.instance }} loses flows ({{ $labels.reason }})
          description: Dry runs and suggestions will be incomplete. See `dfwctl status` there.
