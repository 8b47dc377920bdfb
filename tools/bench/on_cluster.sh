#!/usr/bin/env bash
# Runs a command of muster on a new cluster on loopback, whose workers have one slot each.
#
#     tools/bench/on_cluster.sh DIR WORKERS MUSTER ARGUMENT...
set -euo pipefail
dir=$1 workers=$2 muster=$3
shift 3
trap '"$muster" cluster down --dir "$dir" >/dev/null' EXIT
up=$("$muster" cluster up --dir "$dir" --coordinators 1 --workers "$workers" --slots 1 --output json)
address=$(sed -n 's/.*"cluster":"\([^"]*\)".*/\1/p' <<<"$up")
"$muster" --cluster "${address:?the cluster has no address}" "$@"
