#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The steps of .github/workflows/release.yml publish to a local repository, which apt and Helm read.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
if [[ ! -x $BUILD/helm/bin/helm ]]; then
    saying "$ROOT/tools/conda.sh" "$BUILD/helm" kubernetes-helm || skip_all "$FAIL_REASON"
fi
PATH=$BUILD/helm/bin:$PATH
VERSION=$(dpkg-parsechangelog -l "$ROOT/packaging/debian/changelog" -S Version)
export TAG=v$VERSION PUBLISH_TO=$TMP/origin SIGNING_KEY
cd "$TMP" || exit 1

# Other tests use the programs and the packages meanwhile, so make must not build them again.
mkdir build && ln -s "$BUILD"/{console,deb,dfw{d,syncd,ctl,-api,-export,-follow},obj,libdfw.a} build
makes() { saying make -s -C "$ROOT" SECOND_MAKE=1 "B=$TMP/build" -o all -o deb "$@"; }

new_key() {
    local -x GNUPGHOME=$TMP/gnupg
    mkdir -m 0700 "$GNUPGHOME" &&
        saying gpg --batch --passphrase '' --quick-generate-key test ed25519 sign never &&
        SIGNING_KEY=$(gpg --armor --export-secret-keys) && gpg --export >key.gpg
    gpgconf --kill gpg-agent
    [[ -s key.gpg ]]
}
must "a signing key" new_key
must "an empty repository" git init --quiet --bare origin

# refuses TEXT ARGUMENT..
refuses() { not makes -o image -o site "${@:2}" && grep -q "$1" out; }
it "a tag of another version is refused" refuses "this tree is v$VERSION" release TAG=v0.0.1
it "a release without a key is refused" refuses "is not set" release SIGNING_KEY=
it "nothing is published after that" refuses "first" publish

must "make release" makes release
must "make publish" makes publish
it "...also over an earlier release" makes publish
must "the branch gh-pages is there" git clone --quiet --branch gh-pages origin pages

apt_downloads() {
    local apt=(apt-get -o "Dir::Etc=$TMP/apt" -o "Dir::State=$TMP/apt" -o "Dir::Cache=$TMP/apt")
    chmod 0755 "$TMP" && mkdir -p apt/lists/partial &&
        echo "deb [signed-by=$TMP/key.gpg] copy:$TMP/pages/apt stable main" >apt/sources.list &&
        saying "${apt[@]}" update --error-on=any && saying "${apt[@]}" download "dfw=$VERSION"
}
it "apt verifies it with the given key, and downloads a package" apt_downloads
it "Helm's index lists the chart" grep -q "dfw-$VERSION.tgz" pages/charts/index.yaml
it "Helm renders the chart" saying helm template dfw "pages/charts/dfw-$VERSION.tgz" -n dfw-system
it "the image is there" saying tar tzf "pages/charts/dfw-image-$VERSION.tar.gz"
it "the manual is there" test -s pages/how-to/install.html
it "the secret key is not" not grep -rq "PGP PRIVATE KEY" pages
