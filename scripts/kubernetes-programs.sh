#!/bin/bash
# Builds consul-kubernetes, and links it into build/kubernetes with kube-apiserver, etcd and kubectl. The tests of
# docs/guides/kubernetes.md and test/interop/kubernetes look there. A program that is not on PATH is installed from conda-forge
# with micromamba into the user's cache.
set -euo pipefail
cd "$(dirname "$0")/.."
cache=${XDG_CACHE_HOME:-$HOME/.cache}/consul-interop/kubernetes
PATH=$PATH:$cache/bin
mkdir -p build/kubernetes
for program in kube-apiserver etcd kubectl; do
	if ! command -v $program >/dev/null; then
		command -v micromamba >/dev/null || { echo "$program is missing: put it on PATH, or install micromamba" >&2 && exit 1; }
		micromamba create -q -y -p "$cache" -c conda-forge kubernetes-server=1.34 kubernetes-client=1.34 etcd >&2
	fi
	path=$(realpath "$(command -v $program)")
	ln -sf "$path" build/kubernetes/$program
done
make --no-print-directory kubernetes
ln -sf ../consul-kubernetes build/kubernetes/
