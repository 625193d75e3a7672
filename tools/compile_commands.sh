#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# compile_commands.sh BUILD: writes BUILD/compile_commands.json, the compilation database that
# clangd and other tools read. The Makefile saves each compiler call in OBJECT.cmd, one argument a
# line, ending in "-c SOURCE -o OBJECT". A source that is compiled in several ways is listed once,
# with the flags of the product if it is part of it.
set -eu
build=$1

# shellcheck disable=SC2016
for folder in obj bpf san selftests; do
    [[ ! -d $build/$folder ]] || find "$build/$folder" -name '*.o.cmd' | sort
done | awk '
    function quoted(text) {
        gsub(/["\\]/, "\\\\&", text)
        return "\"" text "\""
    }
    BEGIN { printf "[" }
    {
        count = 0
        while ((getline line < $0) > 0)
            words[++count] = line
        close($0)
        source = words[count - 2]
        if (source in listed || (getline line < source) < 0)
            next
        close(source)
        listed[source] = 1
        printf "%s\n{\"directory\": %s, \"file\": %s, \"arguments\": [%s", separator,
            quoted(ENVIRON["PWD"]), quoted(source), quoted(words[1])
        for (i = 2; i <= count; i++)
            printf ", %s", quoted(words[i])
        printf "]}"
        separator = ","
    }
    END { print "\n]" }' >"$build/compile_commands.$$"
mv "$build/compile_commands.$$" "$build/compile_commands.json"
