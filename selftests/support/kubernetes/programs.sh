#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Prints the folder with the programs of Kubernetes, etcd and Helm, which the first call fetches
# from conda-forge into build/machines. Exit status 77 and a reason if they cannot be had.
VERSION=1.34
CACHE=$(realpath -m "${DFW_BUILD:-$(dirname "$0")/../../../build}/machines")
PREFIX=$CACHE/kubernetes-$VERSION

mkdir -p "$CACHE" && exec 9<"$CACHE" && flock 9 || exit 2
if [[ ! -x $PREFIX/bin/kubelet || ! -x $PREFIX/bin/helm ]]; then
    said=$("$(dirname "$0")/../../../tools/conda.sh" "$PREFIX" etcd kubernetes-helm \
        kubernetes-{server,client,node}=$VERSION 2>&1) ||
        { echo "cannot fetch Kubernetes from conda-forge: ${said//$'\n'/ }" && exit 77; }
fi
echo "$PREFIX/bin"
