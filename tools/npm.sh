#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# npm.sh LOCK FOLDER [--dev]: unpacks the packages of a package-lock.json into FOLDER/node_modules,
# once their checksums are verified. --dev takes the development tools instead of the libraries.
# This spares the build Debian's npm, which depends on some 350 packages.
#
# It follows npm's settings `registry`, `cafile` and `https-proxy`. A login comes from ~/.netrc.
set -euo pipefail
lock=$1 folder=$2 option=${3:-}

die() {
    echo "npm.sh: $*" >&2
    exit 1
}

# setting NAME: prints its value from the environment, or else from the first file that has it.
setting() {
    local variable=npm_config_${1//-/_} file value
    value=$(printenv "$variable" || printenv "${variable^^}" || :)
    for file in "${npm_config_userconfig:-${NPM_CONFIG_USERCONFIG:-}}" ~/.npmrc \
        {/usr/local,/usr,}/etc/npmrc; do
        [[ -z $value && -r $file ]] || continue
        value=$(sed -n "s/^ *$1 *= *//p" "$file" | tail -n 1 | tr -d '"\r')
    done
    echo "$value"
}

# Prints the path, version and checksum of each package for this machine.
packages() {
    jq -r --arg option "$option" --arg cpu "$(uname -m | sed 's/x86_64/x64/; s/aarch64/arm64/')" '
        def allows($value): . == null or any(. == $value);
        .packages | del(.[""]) | to_entries[] | .key as $path | .value |
        select((.dev == true) == ($option == "--dev")) |
        select((.os | allows("linux")) and (.cpu | allows($cpu)) and (.libc | allows("glibc"))) |
        "\($path) \(.version) \(.integrity)"' "$lock"
}

# Prints npm's default registry. Without npm, it reads Debian's package, which it does not install.
default_registry() (
    cd "$folder"
    npm config get registry 2>/dev/null && return
    apt-get download -qq npm >/dev/null 2>&1 || return
    trap 'rm npm_*.deb' EXIT
    dpkg-deb --fsys-tarfile npm_*.deb |
        tar -xO --wildcards '*/npm-registry-fetch/lib/default-opts.js' |
        grep -oP "registry: '\K[^']+" | sed -n 1p
)

mkdir -p "$folder"
registry=$(setting registry) cafile=$(setting cafile) proxy=$(setting https-proxy)
[[ $registry ]] || registry=$(default_registry) ||
    die "cannot find the npm registry: run apt-get update, install npm, or set npm_config_registry"
archive=$folder/package.tgz
trap 'rm -f "$archive"' EXIT

packages | while read -r path version integrity; do
    name=${path##*node_modules/}
    curl -fsSL --retry 3 --connect-timeout 30 --netrc-optional \
        ${cafile:+--cacert "$cafile"} ${proxy:+--proxy "$proxy"} \
        -o "$archive" "${registry%/}/$name/-/${name##*/}-$version.tgz" ||
        die "cannot download $name $version. To use a mirror, see docs/how-to/install.md"
    checksum=$(base64 -d <<<"${integrity#sha512-}" | basenc --base16 -w 0)
    sha512sum --check --status <<<"$checksum  $archive" ||
        die "$name $version does not match its checksum in $lock"
    mkdir -p "$folder/$path"
    tar -xzf "$archive" -C "$folder/$path" --strip-components 1 \
        --no-same-owner --no-same-permissions
done
