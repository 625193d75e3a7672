#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# release.sh gather BUILD VERSION
#     Makes a web site in BUILD/release: the manual, the signed apt repository in apt/, and the
#     Helm repository with the image in charts/. TAG must be "v" and the version. SIGNING_KEY is
#     an armoured secret key of GnuPG.
# release.sh publish BUILD VERSION
#     Commits that site to the branch gh-pages of the git repository PUBLISH_TO. Its password, if it
#     needs one, is PUBLISH_TOKEN. Earlier releases stay in the branch's history.
set -euo pipefail

die() {
    echo "release.sh: $*" >&2
    exit 1
}

(($# == 3)) || die "usage: release.sh gather|publish BUILD VERSION"
TREE=$(cd "$(dirname "$0")/.." && pwd)
BUILD=$(realpath "$2")
VERSION=$3
WORK=$(mktemp -d)
export GNUPGHOME=$WORK/gnupg
trap '[[ ! -d $GNUPGHOME ]] || gpgconf --kill gpg-agent; rm -rf "$WORK"' EXIT

gather() {
    local site=$WORK/site key
    [[ ${TAG:-} == "v$VERSION" ]] || die "TAG is \"${TAG:-}\", but this tree is v$VERSION"
    [[ ${SIGNING_KEY:-} ]] || die "SIGNING_KEY is not set"
    command -v helm >/dev/null || die "helm is not installed"
    mkdir -m 0700 "$GNUPGHOME"
    gpg --batch --quiet --import <<<"$SIGNING_KEY"
    key=$(gpg --list-secret-keys --with-colons | awk -F : '$1 == "sec" { print $5 }')
    [[ $key =~ ^[0-9A-F]+$ ]] || die "SIGNING_KEY must have exactly one secret key"

    cp -r "$BUILD/site" "$site"
    touch "$site/.nojekyll"
    REPO_KEY=$key "$TREE/tools/repo.sh" "$site/apt" "$BUILD"/deb/*.deb >/dev/null
    helm package --destination "$site/charts" "$TREE/contrib/kubernetes/chart" >/dev/null
    helm repo index "$site/charts"
    gzip -n <"$BUILD/dfw-image.tar" >"$site/charts/dfw-image-$VERSION.tar.gz"
    rm -rf "$BUILD/release"
    mv "$site" "$BUILD/release"
    echo "Release $VERSION is in $BUILD/release."
}

publish() {
    local branch
    [[ ${PUBLISH_TO:-} ]] || die "PUBLISH_TO is not set"
    [[ -f $BUILD/release/charts/dfw-$VERSION.tgz ]] || die "run \`make release\` first"
    export GIT_DIR=$WORK/git GIT_WORK_TREE=$BUILD/release
    git init --quiet --initial-branch gh-pages
    git config user.name "dfw release"
    git config user.email "release@dfw.invalid"
    # The token stays out of all command lines.
    # shellcheck disable=SC2016
    [[ -z ${PUBLISH_TOKEN:-} ]] || git config credential.helper \
        '!echo username=x-access-token && echo "password=$PUBLISH_TOKEN" && :'
    branch=$(git ls-remote "$PUBLISH_TO" refs/heads/gh-pages)
    if [[ $branch ]]; then
        git fetch --quiet --depth 1 "$PUBLISH_TO" gh-pages
        git update-ref HEAD FETCH_HEAD
    fi
    git add --all --force
    git commit --quiet --allow-empty --message "Publish $VERSION"
    git push --quiet "$PUBLISH_TO" gh-pages
    echo "Release $VERSION is published."
}

case $1 in
gather) gather ;;
publish) publish ;;
*) die "$1: gather or publish" ;;
esac
