#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# repo.sh DIRECTORY PACKAGE...: builds a signed apt repository, with the suite "stable" and the
# component "main". It replaces an earlier repository in DIRECTORY, but only after signing succeeds.
#
# REPO_KEY names the signing key in the caller's GnuPG keyring. Without it, a key is generated in
# DIRECTORY-key, outside the published tree, and reused by later runs.
set -euo pipefail

die() {
    echo "repo.sh: $*" >&2
    exit 1
}

(($# >= 2)) || die "usage: repo.sh DIRECTORY PACKAGE..."
repo=$(realpath -m "$1")
shift
[[ ! -e $repo || -f $repo/dfw.gpg ]] || die "$repo exists and is not a dfw repository"

umask 022
work=$(mktemp -d "$repo.XXXXXX")
clean_up() {
    rm -rf "$work"
    [[ ${GNUPGHOME:-} != "$repo-key" ]] || gpgconf --kill gpg-agent
}
trap clean_up EXIT

key=${REPO_KEY:-}
if [[ -z $key ]]; then
    key="dfw package signing key"
    export GNUPGHOME=$repo-key
    install -d -m 0700 "$GNUPGHOME"
    if ! gpg --list-secret-keys "$key" >/dev/null 2>&1; then
        gpg --batch --quiet --passphrase '' --quick-generate-key "$key" ed25519 sign never
        echo "Generated a signing key in $GNUPGHOME. Back it up: updates need the same key."
    fi
fi

install -D -m 0644 -t "$work/pool/main" "$@"
cd "$work"
architectures=$(for package in pool/main/*; do dpkg-deb -f "$package" Architecture; done |
    sort -u | sed '/^all$/d' | xargs)
for architecture in $architectures; do
    index=dists/stable/main/binary-$architecture/Packages
    mkdir -p "${index%/*}"
    apt-ftparchive --arch "$architecture" packages pool >"$index"
    gzip -9nk "$index"
done
fields=(Origin=dfw Label=dfw Suite=stable Codename=stable Components=main
    "Architectures=$architectures")
apt-ftparchive "${fields[@]/#/-oAPT::FTPArchive::Release::}" release dists/stable >Release
mv Release dists/stable/
gpg --quiet --local-user "$key" --digest-algo SHA512 --output dists/stable/InRelease \
    --clearsign dists/stable/Release
gpg --export --export-options export-minimal "$key" >dfw.gpg

chmod 0755 "$work"
rm -rf "$repo"
mv "$work" "$repo"
echo "The apt repository is in $repo. docs/how-to/install.md explains how to use it."
