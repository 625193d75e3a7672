# SPDX-License-Identifier: GPL-2.0
# shellcheck shell=bash disable=SC2015
#
# Helpers of the console's tests: the shop, dfw-api on its host a, and a browser there.
# Expressions may use the functions of console_lib.js. DFW_PICTURES=FOLDER keeps pictures.

# shellcheck source=selftests/support/shop_lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/shop_lib.sh"
# shellcheck source=selftests/support/api_lib.sh
. "$HERE/support/api_lib.sh"
need_root
command -v chromium >/dev/null || skip_all "needs chromium"
! lacking=$(shop_lacks) || skip_all "needs $lacking"
[[ -e $BUILD/console/index.html ]] || skip_all "the console is not built"

# shellcheck disable=SC2034
VIEWS=(matrix map flows drops policy vms hosts audit report)

console_up() {
    api_up "${HOST_SPACE[a]}" "${HOST_INSTANCE[a]}" || return 1
    browser_up "${HOST_SPACE[a]}" about:blank && browse load "$HERE/support/console_lib.js" &&
        browse size 1440 800 && browse scheme light && browse open "$API_URL/"
}

# Prints the page's text and errors.
page_text() {
    browse until "document.body.innerText.slice(0, 1500) || 'nothing'" && echo "$SAID"
    browse errors && echo "$SAID"
}
not_on_page() {
    page_text >"$TMP/page"
    picture "failed-$FAILED"
    because "$1: $(cat "$TMP/page")"
}
# holds EXPRESSION: waits until it is true, and leaves its value in SAID
holds() { browse until "${1//$'\n'/ }" && [[ $SAID != "not yet" ]] || not_on_page "not true: $1"; }
# shows TEXT [SELECTOR]
shows() { holds "!!the('${2:-body}', '$1')"; }
click() { browse click "$1" && [[ $SAID == ok ]] || not_on_page "nothing to click: $1"; }
# press TEXT [SELECTOR]: first awaits the view's answers, which may move the element
press() { click "!the('main[aria-busy=true]') && the('${2:-button}', '$1')"; }
# fill NAME TEXT: types into that field, and presses Enter
fill() { click "the('input[name=$1]')" && browse type "$2" && browse key Enter; }
# view ADDRESS: loads the page anew
view() {
    browse open "$API_URL/?$((++LOADS))#$1" && holds "location.search == '?$LOADS' && readyMs"
}
LOADS=0

send_token() { holds "the('.login button:enabled', 'Log in')" && fill token "$1"; }
# log_in NAME OPTIONS: makes a token, and types it into the form
log_in() {
    local token
    token=$(ctl_on a token add "$@") && send_token "$token" && shows "$1" .user
}
# log_in_anew NAME OPTIONS
log_in_anew() { press "Log out" && log_in "$@"; }
# tab_to EXPRESSION: presses Tab until that element has the focus
tab_to() {
    holds "$1" || return 1
    for _ in {1..80}; do
        browse key Tab && holds "document.activeElement == $1 ? 'here' : 'on'" || return 1
        [[ $SAID != '"here"' ]] || return 0
    done
    not_on_page "Tab does not reach $1"
}
# drafts RULE [FILE]: types the rule into the editor, as the first of the first tier
drafts() {
    view "policy?tab=edit${2:+&file=$2}" && holds "intoTier()" && browse type "\\n$1"
}
# answers true|false: gives that answer to the page's questions, and keeps the last in `question`
answers() { holds "!!(window.confirm = text => (window.question = text, $1))"; }
# A hidden page asks nothing by itself, so the next press is based on what it shows now.
freezes() { holds "ready() && !!Object.defineProperty(document, 'hidden', {value: true})"; }
# refused TEXT: the banner of a refusal has this text, and nothing of the command line
refused() {
    shows "$1" .outcome.bad && holds "!/ --[a-z]|dfwctl|\\x60/.test(the('.outcome').textContent)"
}
no_errors() { browse errors && [[ $SAID == '[]' ]] || because "$SAID"; }
# check_accessibility NAME: adds what axe-core finds on this screen to $TMP/violations
check_accessibility() {
    browse run "$AXE" && browse until "startAxe()" && browse until "window.violations" || return 1
    [[ $SAID == '"none"' ]] || echo "$1: $SAID" >>"$TMP/violations"
}
# picture NAME: keeps a screenshot if DFW_PICTURES is set, and checks the screen if AXE is
picture() {
    [[ ${DFW_PICTURES:-}${AXE:-} ]] || return 0
    browse until "!the('.loading') && !document.getAnimations().length" || return 1
    [[ -z ${AXE:-} ]] || check_accessibility "$1" || return 1
    [[ -z ${DFW_PICTURES:-} ]] || browse picture "$DFW_PICTURES/$1.png"
}
