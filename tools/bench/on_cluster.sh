#!/usr/bin/env bash
# Runs a command of muster on a new cluster on loopback, whose workers have SLOTS slots each, or one.
#
#     [SLOTS=N] [HIDDEN=DIR [SHOWN=DIR]] tools/bench/on_cluster.sh DIR WORKERS MUSTER ARGUMENT...
#
# For the cluster, HIDDEN is empty, as on another machine, except for SHOWN inside it. This needs root.
set -euo pipefail
dir=$1 workers=$2 muster=$3
shift 3

hide() {
    local empty=$dir.empty
    mkdir -p "$empty"
    mount -t tmpfs none "$empty"
    if [ -n "${SHOWN:-}" ]; then
        mount --bind --mkdir "$SHOWN" "$empty${SHOWN#"$HIDDEN"}"
    fi
    mount --rbind "$empty" "$HIDDEN"
}

apart=()
if [ -n "${HIDDEN:-}" ]; then
    apart=(env -C / dir="$dir" unshare --mount bash -ec "$(declare -f hide); hide; exec \"\$@\"" -)
fi
trap '"$muster" cluster down --dir "$dir" >/dev/null' EXIT
up=$("${apart[@]}" "$muster" cluster up --dir "$dir" --coordinators 1 --workers "$workers" --slots "${SLOTS:-1}" --output json)
address=$(sed -n 's/.*"cluster":"\([^"]*\)".*/\1/p' <<<"$up")
"$muster" --cluster "${address:?the cluster has no address}" "$@"
