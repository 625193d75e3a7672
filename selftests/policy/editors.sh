#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The package's completion in bash, zsh and fish on a terminal, and its highlighting in Vim and in
# VS Code's tokenizer.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
for tool in fish npm tmux vim zsh; do command -v $tool >/dev/null || skip_all "needs $tool"; done
cd "$TMP" || exit 1
must "the package is unpacked" dpkg-deb -x "$BUILD"/deb/dfw_*.deb .
SHARE=$TMP/usr/share
PATH=$TMP/usr/sbin:$PATH

cat >site.dfw <<'END'
group web-in { tag tier=allow, fd00::/8 } # drop
sql: allow from 10.0.0.0/8 to web-in service postgres dscp ef comment "a \" # b"
profile p { learn-addresses on }
assert drop to any-vport
END

# ---- Shells --------------------------------------------------------------------------------------

mkdir -p .config/fish .local/share/fish/generated_completions
echo "PS1='> '; . $SHARE/bash-completion/completions/dfwctl" >.bashrc
echo "PS1='> '; fpath+=($SHARE/zsh/vendor-completions); autoload compinit; compinit -u" >.zshrc
echo "function fish_prompt; echo '> '; end; set fish_autosuggestion_enabled 0
    set -p fish_complete_path $SHARE/fish/vendor_completions.d" >.config/fish/config.fish

terminal() { HOME=$TMP tmux -S "$TMP/tmux" "$@"; }
screen_has() { terminal capture-pane -p | grep . | tee /dev/stderr | grep -q -- "$1"; }
opens() {
    terminal new-session -d -x 150 env "$1" && until_true 60 screen_has '^>'
}
# completes TYPED PATTERN: after a tab, the screen has the pattern.
completes() {
    terminal send-keys C-u C-l "dfwctl $1" Tab && until_true 10 screen_has "$2"
}
HOME=$TMP tmux -S "$TMP/tmux" -D </dev/null &
PIDS+=($!)
must "tmux runs" until_true 30 test -S tmux
for shell in bash zsh fish; do
    must "$shell starts" opens $shell
    it "$shell: a command" completes "vp" "dfwctl vport$"
    it "$shell: its second word" completes "-j vport sh" "vport show$"
    it "$shell: an option" completes "vport set x --mac 02:00:00:00:00:01 --prof" " --profile$"
    it "$shell: a value" completes "vport set x --mode m" " --mode monitor$"
    it "$shell: a value after =" completes "uplink add x --hook=n" " --hook=native$"
    it "$shell: a file" completes "policy apply --wait si" " --wait site.dfw$"
    it "$shell: a file after =" completes "--ca-file=si" " --ca-file=site.dfw$"
    [[ $shell == bash ]] || it "$shell: the help beside a command" \
        completes "cluster " "join .*a cluster with"
    terminal kill-session
done

# ---- Editors -------------------------------------------------------------------------------------

# Both print the style at the first occurrence of a text in site.dfw.
vim_style() {
    vim -es -u NONE -i NONE -N -c "set runtimepath+=$SHARE/vim/vimfiles | syntax on" \
        -c "edit site.dfw" -c "call cursor(1, 1) | call search('\\V$1', 'c')" \
        -c "call writefile([synIDattr(synID(line('.'), col('.'), 1), 'name')], 'style')" \
        -c 'quit!' </dev/null && sed 's/^$/none/' style
}
textmate_style() {
    NODE_PATH=node_modules node "$HERE/policy/editors/scope.cjs" "$SHARE/dfw/vscode" site.dfw "$1"
}
is_styled() {
    local style
    style=$("$1" "$2") && [[ $style == "$3" ]] || because "it is $style"
}
must "VS Code's tokenizer is installed" saying npm install --prefix . --ignore-scripts --no-audit \
    vscode-textmate@9.4.1 vscode-oniguruma@2.0.1
while IFS='|' read -r text vim textmate; do
    it "Vim shows \"${text/\#/}\" as $vim" is_styled vim_style "$text" "$vim"
    it "...and VS Code as $textmate" is_styled textmate_style "$text" "$textmate.dfw"
done <<'END'
group|dfwType|storage.type
in {|none|source
allow,|dfwSpecial|variable.other.tag
fd00|dfwNumber|constant.numeric
drop|dfwComment|comment.line.number-sign
sql|dfwFunction|entity.name.function
allow from|dfwStatement|keyword.control
10.0|dfwNumber|constant.numeric
postgres|dfwConstant|support.constant
dscp|dfwType|storage.type
# b|dfwString|string.quoted.double
learn-addresses|dfwIdentifier|support.type.property-name
assert|dfwType|storage.type
-vport|dfwType|storage.type
END
