# SPDX-License-Identifier: GPL-2.0
# shellcheck shell=bash
#
# Runs the commands of docs/$PAGE on the hosts of cluster_lib.sh, and records them in $DFW_TYPED as
# support/nspawn/typed.py does. The current directory must be $TMP.

runs() { ctl_on "$@" >out 2>&1 || because "on $*: $(cat out)"; }
# types HEADING [FIRST [LAST]]: the commands below that heading. The daemons run without systemd.
# With TYPED_ON, that host stands for the prompt's. Each command's output replaces $TMP/out.
types() {
    local lines line words host
    mapfile -t lines < <(awk -v heading="$1" '/^#/ { here = index($0, heading) }
        here && /^    [a-z]# / { while (/\\$/ && (getline more) > 0) $0 = $0 "\t" more; print }
        ' "$ROOT/docs/$PAGE" | sed -n "${2:-1},${3:-\$}p")
    ((${#lines[@]})) || because "the guide has no commands below \"$1\"" || return 1
    for line in "${lines[@]}"; do
        host=${TYPED_ON:-${line:4:1}}
        line=${line#*# }
        # A tab separates the lines of a command. The first line identifies it.
        printf '%s\t%s\n' "$PAGE" "${line%%$'\t'*}" >>"${DFW_TYPED:-/dev/null}"
        line=${line//\\$'\t'/}
        read -r -a words <<<"$line"
        case ${words[*]} in
        "systemctl stop dfwsyncd dfwd")
            syncd_end_on "$host" TERM && dfwd_end_on "$host" TERM ;;
        "systemctl start dfwd dfwsyncd") host_rise "$host" ;;
        "dfwctl "*" > "*) runs "$host" "${words[@]:1:${#words[@]}-3}" && cp out "${words[-1]}" ;;
        dfwctl*) runs "$host" "${words[@]:1}" ;;
        dfw-follow*) saying on "$host" "${words[@]}" ;;
        *) saying on "$host" sh -c "$line" ;;
        esac || return 1
    done
}
