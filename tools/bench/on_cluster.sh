#!/usr/bin/env bash
# Runs a command of muster on a new cluster on loopback, whose workers have SLOTS slots each, or one.
#
#     [SLOTS=N] [FAULTS=1] [HIDDEN=DIR [SHOWN=DIR]] tools/bench/on_cluster.sh DIR WORKERS MUSTER ARGUMENT...
#
# For the cluster, HIDDEN is empty, as on another machine, except for SHOWN inside it. This needs root.
# With FAULTS, the cluster has three coordinators, and faults.py disturbs it.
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
coordinators=1 client=("$muster")
if [ -n "${FAULTS:-}" ]; then
    coordinators=3 client=("$(dirname "$0")/faults.py" "$dir" "$muster")
fi
trap '"$muster" cluster down --dir "$dir" >/dev/null' EXIT
up=$("${apart[@]}" "$muster" cluster up --dir "$dir" --coordinators "$coordinators" --workers "$workers" --slots "${SLOTS:-1}" --output json)
address=$(sed -n 's/.*"cluster":"\([^"]*\)".*/\1/p' <<<"$up")
"${client[@]}" --cluster "${address:?the cluster has no address}" "$@"
