# SPDX-License-Identifier: GPL-2.0
#
# Turns the output of `bpftool -j map dump` into lines for people: `flows`, `rules` and `counters`.
# Run jq 1.6 or later with -nr. docs/reference/pinned-maps.md has the commands, and include/dfw/
# describes the structs.

# ---- bpftool's output ----------------------------------------------------------------------------

# The next dump. bpftool reports an error as JSON, in place of the dump or of one element.
def next_dump:
    input
    | [(., .[]) | objects | (., (.value | objects)) | .error | values] as $errors
    | if $errors == [] then . else error("bpftool: " + $errors[0]) end;

# The values of the next dump, with the names of their fields.
def next_values: next_dump[].formatted.value;

# bpftool prints bit fields and raw bytes as strings, such as "0x1ae".
def from_hex:
    reduce (.[2:] | split("")[]) as $digit (0; 16 * . + ("0123456789abcdef" | index($digit)));

# "DFW_FLOW_TCP_SYN_SENT" becomes "tcp-syn-sent".
def enum_name($prefix): ltrimstr($prefix) | ascii_downcase | split("_") | join("-");

# ---- Addresses -----------------------------------------------------------------------------------

def to_hex: (if . < 16 then "" else . / 16 | floor | to_hex end) + "0123456789abcdef"[. % 16:][:1];

# The first longest run of two or more zero groups becomes "::" (RFC 5952 4.2).
def ipv6_text:
    [range(0; 16; 2) as $i | 256 * .[$i] + .[$i + 1] | to_hex]
    | first(
        range(8; 1; -1) as $zeros
        | indices([range($zeros) | "0"])[] as $start
        | (.[:$start] | join(":")) + "::" + (.[$start + $zeros:] | join(":"))
    ) // join(":");

def address_text:
    .bytes
    | if .[:12] == [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 255, 255] then .[12:] | map(tostring) | join(".")
      else ipv6_text
      end;

# ---- Flows ---------------------------------------------------------------------------------------

# In the order of enum dfw_flow_state, which is that of a profile's timeouts.
def flow_states: [
    "dead", "tcp-syn-sent", "tcp-syn-received", "tcp-established", "tcp-fin-wait", "tcp-closing",
    "tcp-time-wait", "tcp-closed", "udp-new", "udp-replied", "udp-stream", "icmp-new",
    "icmp-replied", "sctp-init", "sctp-cookie", "sctp-established", "sctp-shutdown", "sctp-closed",
    "other-new", "other-replied"
];

def protocol_name:
    {"1": "icmp", "6": "tcp", "17": "udp", "33": "dccp", "47": "gre", "50": "esp", "51": "ah",
     "58": "icmp6", "112": "vrrp", "132": "sctp", "136": "udplite"}[tostring] // "unknown";

# A flow's key, with the initiator as the source. ICMP keeps its identifier and type in the ports.
def tuple_text($initiator):
    (if $initiator == "out" then ["local", "remote"] else ["remote", "local"] end) as [$from, $to]
    | [
        "src=\(.[$from] | address_text) dst=\(.[$to] | address_text)",
        if .protocol | IN(1, 58) then "type=\(.remote_port % 256) id=\(.local_port)"
        elif .local_port == 0 and .remote_port == 0 then empty
        else "sport=\(.[$from + "_port"]) dport=\(.[$to + "_port"])"
        end,
        (.vlan | select(. != 0) | "vlan=\(.)")
    ]
    | join(" ");

# The flows of the next dump. A flag above the VLAN id marks an entry that is no flow of its own.
def next_flows:
    next_dump[].formatted
    | select(.value.state != "DFW_FLOW_DEAD" and .key.vlan < 16384)
    | {key, flow: .value};

# Input: `rules`, then a vport's `config` and `flows`.
# $clock: the text of /proc/timer_list, which tells CLOCK_MONOTONIC. An expired flow matches no
# packet, but stays in its table while dfwd is down.
def flow_lines($clock):
    (($clock | capture("now at (?<ns>[0-9]+)").ns | tonumber)
        // error("the clock is not the text of /proc/timer_list")) as $now_ns
    | INDEX(next_values; .id) as $rules
    | next_values.profile.timeouts_ns as $timeouts_ns
    | [next_flows] | sort_by(.key)[]
    | . as {$key, $flow}
    | ($flow.state | enum_name("DFW_FLOW_")) as $state
    | ($flow.initiator | enum_name("DFW_")) as $initiator
    | ($flow.last_seen_ns + $timeouts_ns[flow_states | index([$state])] - $now_ns) as $left_ns
    | select($left_ns > 0)
    | [
        ($key.protocol | protocol_name, .), ($left_ns / 1e9 | floor), $state, $initiator,
        ($key | tuple_text($initiator)),
        "packets=\($flow.legs[0].packets | from_hex)/\($flow.legs[1].packets | from_hex)",
        "bytes=\($flow.legs[0].bytes)/\($flow.legs[1].bytes)",
        "rule=\($rules[$flow.rule | tostring].name // $flow.rule)"
    ]
    | map(tostring) | join(" ");

# ---- Rules and counters --------------------------------------------------------------------------

def direction_name: ["in", "out"][.];

def sum(number): reduce (.[] | number) as $number (0; . + $number);

# A key or value of a map of maps, which has no BTF. dfw's platforms are little-endian.
def raw_number: reduce (reverse[] | from_hex) as $byte (0; 256 * . + $byte);

# Input: `rule_infos`, then a vport's `config`. Names the maps that `rules` needs, for bpftool.
# Vports share their rule sets, so these have an id, but no pin.
def rule_map_lines:
    INDEX(next_dump[]; .key | raw_number) as $rulesets
    | next_values
    # The lowest flag is DFW_VPORT_READY.
    | if .flags % 2 == 0 then error("the vport has no policy yet") else . end
    | "pinned rules",
        "pinned vports/\(.name)/\("config", "hits", "rule_totals")",
        "id \($rulesets[.ruleset[] | tostring].value | raw_number)";

# Input: the maps of `rule_maps`.
def rule_lines:
    INDEX(next_values; .id) as $texts
    | next_values as $config
    | [next_values] as $hits
    | INDEX(next_dump[].formatted; [.key.direction, .key.rule]) as $earlier_hits
    | (0, 1) as $direction
    | next_dump[].formatted as {key: $slot, value: $rule}
    | [
        $hits[range($config.hits_base[$direction] + $slot; $hits | length; $config.hits_count)],
        $earlier_hits[[$direction, $rule.id] | tostring].value
    ]
    | "\($direction | direction_name) packets=\(sum(.packets)) bytes=\(sum(.bytes)) "
        + "flows=\(sum(.flows)) \($rule.name): \($texts[$rule.id | tostring].text)";

# Input: a vport's `counters`, which has a value for each direction and CPU.
def counter_lines:
    next_dump[].formatted
    | (.key | direction_name) as $direction
    | [.values[].value | del(.reserved) | to_entries[] | select(.value.packets > 0)]
    | group_by(.key)[]
    | "\($direction) \(.[0].key | rtrimstr("_") | enum_name("")) "
        + "packets=\(sum(.value.packets)) bytes=\(sum(.value.bytes))";

# ---- The filters ---------------------------------------------------------------------------------

# bpftool would die of SIGPIPE if jq ended before the last newline.
def drain: inputs | empty;

def flows($clock): flow_lines($clock), drain;
def rule_maps: rule_map_lines, drain;
def rules: rule_lines, drain;
def counters: counter_lines, drain;
