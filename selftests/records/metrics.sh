#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Prometheus reads the firewall's metrics from an unprivileged process.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
need_root
host_up
vm_up 1
EXPORT=$BUILD/dfw-export
AT=127.0.0.1:9479

up() {
    dfwd_start && vport_add 1 &&
        ctl vport add off --mac 02:00:00:00:99:01 --ip 10.77.0.99 >/dev/null && apply_open 80
}
must "a VM behind a policy, and one that is off" up

scrape() { in_host curl -sSf --max-time 20 "http://$AT/metrics" >"$TMP/metrics" 2>"$TMP/curl"; }
# metric LINE: it is served soon, in just these words
metric() {
    until_true 30 served "$*" ||
        because "no $*: $(cat "$TMP/curl"; grep "^${1%%[ \{]*}" "$TMP/metrics" | tr '\n' ';')"
}
served() { scrape && grep -qxF "$1" "$TMP/metrics"; }
begins() {
    background export exec nsenter --net="/run/netns/$HOST" "$EXPORT" -i "$ID" metrics
    READER=$LAST
    until_true 30 scrape || because "$(cat "$TMP/export" "$TMP/curl")"
}
must "metrics are served" begins
# A stopped worker stands for one that a busy machine has not scheduled yet.
frees_port() {
    kill -STOP "$(xargs <"/proc/$READER/task/$READER/children")" && kill "$READER" || return 1
    wait "$READER"
    not tcp_listens "$HOST" "${AT##*:}" && begins
}
must "an exporter that has ended has freed its port" frees_port

# value DIRECTION REASON: as dfwctl reports it
value() {
    ctl -j stats vm1 |
        jq --arg d "$1" --arg r "$2" \
            '.[0][$d] | if $r == "passed" then .passed.packets
                else (.reasons[] | select(.reason == $r) | .packets) end'
}
# ARP and MLD change the counters at any time, so each try reads them from dfwctl anew.
same_counts() {
    local labels='vport="vm1",direction="in"'
    served "dfw_vport_dropped_packets_total{$labels,reason=\"default\"} $(value in default)" &&
        served "dfw_vport_passed_packets_total{$labels} $(value in passed)" ||
        because "$(ctl stats vm1; grep "packets_total{$labels" "$TMP/metrics")"
}
counts() {
    in_wire ping -c 3 -i 0.2 -W 5 "${VM_IP[1]}" >/dev/null || because "no ping" || return 1
    closed "$WIRE" "${VM_IP[1]}" 81
    until_true 30 same_counts &&
        grep -q '^dfw_rule_packets_total{vport="vm1",.*rule="default in".* [1-9][0-9]*$' \
            "$TMP/metrics" &&
        metric "dfw_policy_generation $(generation)"
}
it "the metrics match dfwctl's counters" counts
drifts() {
    metric dfw_policy_drift 0 && ctl rule add edited: allow in service tcp 7 >/dev/null &&
        metric dfw_policy_drift 1 && ctl rule del edited >/dev/null && metric dfw_policy_drift 0
}
it "the edits since the last file are counted" drifts
states() {
    metric 'dfw_vport_attached{vport="vm1"} 1' && metric 'dfw_vport_enforced{vport="vm1"} 1' &&
        metric 'dfw_vport_attached{vport="off"} 0' && metric 'dfw_vport_enforced{vport="off"} 0'
}
it "...and say which vport is active" states
problems() {
    local series='dfw_problems{problem="dfwsyncd-down",severity="error"}'
    metric "$series 0" && mkdir -p "$STATE/cluster" && echo '{}' >"$STATE/cluster/cluster.json" &&
        metric "$series 1" && rm -r "$STATE/cluster" && metric "$series 0"
}
it "...and count the problems, such as a member of a cluster without its dfwsyncd" problems
damaged() {
    local losses='dfw_flow_log_losses_total{reason="damaged"}'
    local problem='dfw_problems{problem="flow-log",severity="warning"}'
    metric "$losses 0" && metric "$problem 0" || return 1
    # A write that is under way could undo the damage. A query waits for it, and defers the next.
    until_true 60 ctl flow history && seq 1000 >"$STATE/flows.db" || return 1
    ctl flow history >/dev/null 2>&1
    metric "$losses 1" && metric "$problem 1" && rm "$STATE/flows.db.damaged" &&
        until_true 60 ctl flow history && metric "$problem 0"
}
it "...and the losses of the flow log" damaged

silent_promtool() {
    scrape && promtool check metrics <"$TMP/metrics" >"$TMP/said" 2>&1 && [[ ! -s $TMP/said ]] ||
        because "$(cat "$TMP/said")"
}
rules() {
    cat >"$TMP/alerts.yml" <<EOR
rule_files: [$ROOT/contrib/monitoring/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'dfw_vport_attached{vport="vm1"}', values: '1+0x20'}
      - {series: 'dfw_vport_enforced{vport="vm1"}', values: '0+0x20'}
      - {series: 'dfw_vport_attached{vport="off"}', values: '0+0x20'}
      - {series: 'dfw_vport_enforced{vport="off"}', values: '0+0x20'}
      - {series: 'dfw_vport_open{vport="vm1"}', values: '0+0x20'}
      - {series: 'dfw_vport_open{vport="vm2",reason="xdp"}', values: '1+0x20'}
      - {series: 'dfw_problems{problem="lag",severity="error"}', values: '1+0x20'}
      - {series: 'dfw_problems{problem="fork",severity="error"}', values: '0+0x20'}
      - {series: 'dfw_flow_log_losses_total{reason="unwritten"}', values: '0+5x20'}
      - {series: 'dfw_flow_log_losses_total{reason="folded"}', values: '0+5x20'}
    alert_rule_test:
      - eval_time: 3m
        alertname: DfwFlowLogLost
        exp_alerts:
          - exp_labels: {severity: warning, reason: unwritten}
            exp_annotations:
              summary: the flow log on  loses flows (unwritten)
              description: Dry runs and suggestions will be incomplete. See \`dfwctl status\` there.
      - eval_time: 3m
        alertname: DfwProblem
        exp_alerts:
          - exp_labels: {severity: critical, problem: lag}
            exp_annotations:
              summary: dfw on  reports lag
              description: Run \`dfwctl doctor\` there. It names the host and the remedy.
      - eval_time: 2m
        alertname: DfwVportOpen
        exp_alerts:
          - exp_labels: {severity: critical, vport: vm2, reason: xdp}
            exp_annotations:
              summary: vport vm2 on  is open
              description: >-
                Frames pass without a verdict (xdp). See \`dfwctl status\`, and OPEN VPORTS in
                dfwctl-vport(8).
      - eval_time: 10m
        alertname: DfwVportBlocked
        exp_alerts:
          - exp_labels: {severity: critical, vport: vm1}
            exp_annotations:
              summary: vport vm1 on  drops everything
              description: >-
                It has no policy, it is still migrating, or dfw cannot filter its device.
                \`dfwctl vport show vm1\` says which.
EOR
    promtool test rules "$TMP/alerts.yml" >"$TMP/said" 2>&1 || because "$(cat "$TMP/said")"
}
first_signs() {
    local drops=dfw_vport_dropped_packets_total
    cat >"$TMP/alerts.yml" <<EOR
rule_files: [$ROOT/contrib/monitoring/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="dfw",instance="never"}', values: '0x30'}
      - {series: 'up{job="hosts",instance="dies"}', values: '1x4 0x25'}
      - {series: 'dfw_daemon_running{job="hosts",instance="dies"}', values: '1x4 stale'}
      - {series: 'dfw_daemon_running{job="hosts",instance="dropped"}', values: '1x4 stale'}
      - {series: 'up{job="hosts",instance="well"}', values: '1x30'}
      - {series: 'dfw_daemon_running{job="hosts",instance="well"}', values: '1x30'}
      - {series: 'up{job="dfw",instance="serviced"}', values: '1x4 0x25'}
      - {series: 'dfw_host_info{job="dfw",instance="serviced",host="s"}', values: '1x4 stale'}
      - {series: 'dfw_host_info{job="hosts",instance="dies",host="d"}', values: '1x4 stale'}
      - {series: 'dfw_host_maintenance{job="hosts",instance="well",host="s"}', values: '_x9 1x21'}
      - {series: 'up{job="printers",instance="other"}', values: '0x30'}
      - {series: '$drops{instance="first",reason="flow-memory"}', values: '_x25 5000x5'}
      - {series: '$drops{instance="again",reason="flow-memory"}', values: '7x25 9x5'}
      - {series: '$drops{instance="old",reason="flow-memory"}', values: '7x30'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="DfwSilent",instance="never"}', value: 1}
          - {labels: '{alertname="DfwSilent",instance="dies"}', value: 1}
          - {labels: '{alertname="DfwSilent",instance="dropped"}', value: 1}
          - {labels: '{alertname="DfwNoSpace",instance="first"}', value: 1}
          - {labels: '{alertname="DfwNoSpace",instance="again"}', value: 1}
EOR
    promtool test rules "$TMP/alerts.yml" >"$TMP/said" 2>&1 || because "$(cat "$TMP/said")"
}
# Every metric that the alerts and the dashboard ask for is one that is served.
known() {
    local name
    while read -r name; do
        grep -q "^# TYPE $name " "$TMP/metrics" || because "there is no metric $name" || return 1
    done < <(grep -oh 'dfw_[a-z_]*' "$ROOT"/contrib/monitoring/* | sort -u)
}
if command -v promtool >/dev/null; then
    it "promtool accepts the metrics" silent_promtool
    it "an open vport and one without a policy are alerts, a VM that is off is not" rules
    it "a silent host and a first burst of drops are alerts" first_signs
else
    skip "promtool accepts the metrics" "needs promtool (package prometheus)"
fi
it "alerts and the dashboard use only metrics that exist" known

# Prometheus must have data for every query of the dashboard and of the alerts.
PROMETHEUS=127.0.0.1:9490
prometheus_up() {
    cat >"$TMP/prometheus.yml" <<EOR
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [$ROOT/contrib/monitoring/alerts.yml]
scrape_configs: [{job_name: dfw, static_configs: [{targets: ['$AT']}]}]
EOR
    background prometheus in_host prometheus --config.file="$TMP/prometheus.yml" \
        --storage.tsdb.path="$TMP/prometheus.d" --web.listen-address="$PROMETHEUS"
    until_true 60 answers 'up{job="dfw"} == 1' || because "$(tail -n 3 "$TMP/prometheus")"
}
# questions: a line each, as Grafana fills them in for all hosts and vports
# shellcheck disable=SC2016
questions() {
    jq -r '.panels[].targets[].expr' "$ROOT/contrib/monitoring/grafana.json" |
        sed 's/\$host\|\$vport/.*/g; s/\$__rate_interval/30s/g'
}
answers() {
    in_host curl -sG --data-urlencode "query=$1" "http://$PROMETHEUS/api/v1/query" >"$TMP/answer" &&
        jq -e '.status == "success" and (.data.result | length > 0)' "$TMP/answer"
}
# Queries about drops have results only while new drops happen.
answers_meanwhile() { closed "$WIRE" "${VM_IP[1]}" 81 && answers "$1"; }
dashboard() {
    local question
    while read -r question; do
        until_true 60 answers_meanwhile "$question" || because "$question: $(cat "$TMP/answer")" ||
            return 1
    done < <(questions)
    in_host curl -s "http://$PROMETHEUS/api/v1/rules" |
        jq -e '[.data.groups[].rules[]] | length > 5 and all(.health == "ok")' >"$TMP/answer" ||
        because "an alert fails: $(cat "$TMP/answer")"
}
if command -v prometheus >/dev/null; then
    must "Prometheus reads them" prometheus_up
    it "its data answers each panel of the dashboard and each alert" dashboard
    kill "$LAST"
else
    skip "Prometheus reads them" "needs prometheus"
fi

# status_of PID NAME
status_of() { sed -n "s/^$2:[[:space:]]*//p" "/proc/$1/status"; }
powerless() {
    local speaker
    speaker=$(pgrep -P "$READER") || because "there is no second process" || return 1
    [[ $(status_of "$speaker" CapPrm) == 0000000000000000 &&
        $(status_of "$speaker" NoNewPrivs) == 1 && $(status_of "$speaker" Uid) != 0* ]] ||
        because "$(cat "/proc/$speaker/status")" || return 1
    [[ $(in_host ss -Hltnp "src $AT") == *"pid=$speaker,"* &&
            $(in_host ss -Hltnp "src $AT") != *"pid=$READER,"* ]] ||
        because "$(in_host ss -Hltnp)"
}
it "the listening process is unprivileged, and has no capability" powerless

# A client that connects and stays silent must not block others.
crowd() {
    background crowd in_host /usr/bin/python3 -c "
import socket, time
held = []
for _ in range(40):
    s = socket.create_connection(('127.0.0.1', 9479)); s.send(b'GET /metrics HTT'); held.append(s)
print('ready', flush=True)
time.sleep(600)"
    until_true 30 grep -q ready "$TMP/crowd" || because "$(cat "$TMP/crowd")" || return 1
    scrape || because "$(cat "$TMP/curl")" || return 1
    kill "$LAST"
}
it "clients that never finish their request do not block others" crowd

harmless() {
    local pid speaker
    speaker=$(pgrep -P "$READER")
    for pid in "$READER" "$speaker"; do kill -STOP "$pid"; done
    in_wire ping -c 2 -i 0.2 -W 5 "${VM_IP[1]}" >/dev/null &&
        ctl vport set off --tag a=b >/dev/null || because "dfwd waits for it" || return 1
    disown "$READER"
    kill -KILL "$READER"
    kill -CONT "$speaker"
    until_true 30 not kill -0 "$speaker" || because "the other process lives on" || return 1
    in_wire ping -c 2 -i 0.2 -W 5 "${VM_IP[1]}" >/dev/null &&
        [[ $(ctl -j status | jq .ready) == true ]] || because "something has changed"
}
it "a stopped or killed exporter changes nothing, and its two processes end together" harmless
quotas() {
    begins && apply <<<'tier shop applied-to vport vm1 { web: allow in service tcp 80; }' &&
        metric 'dfw_quota_used{tier="shop",limit="rules"} 1' &&
        metric 'dfw_quota_share{tier="shop",limit="rules"} 16384'
}
it "a tenant's use and share are exported" quotas
without_dfwd() {
    dfwd_end KILL && metric "dfw_daemon_running 0" &&
        metric 'dfw_vport_enforced{vport="vm1"} 1'
}
it "metrics go on while dfwd is away, and report that" without_dfwd
has_compiler() { nm "$BUILD/$1" | grep ' policy_compile_beside$' >/dev/null; }
without_compiler() { has_compiler dfwd && not has_compiler dfw-export; }
it "dfw-export does not contain the policy's compiler" without_compiler
