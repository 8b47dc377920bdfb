#!/usr/bin/env bash
# Times a backup, its verification and its restore, with all tasks in memory: tools/bench-backup.sh MUSTER [TASKS]
set -euo pipefail
muster=$(realpath "$1")
tasks=${2:-1000000}
dir=$(mktemp -d)
cd "$dir"
trap 'jobs -pr | xargs -r kill -9; wait 2>/dev/null; rm -rf "$dir"' EXIT

# Waits for a command to succeed, while the newest background process lives.
await() { until "$@"; do kill -0 $! || { cat ./*.log; exit 1; }; sleep 0.05; done; }
start() {
    "$muster" coordinator --node-id n --listen 127.0.0.1:0 --data-dir "$1" >"$1.log" &
    await grep -qs 'this node leads' "$1.log"
    cluster=$(sed -n 's/.* listens on \([^ ]*\) .*/\1/p' "$1.log")
}
has_all_tasks() { [[ $("$muster" runs --cluster "$cluster" --output json) =~ \"selected\":$tasks[,}] ]]; }

start old
seq -f 'echo tests/test_orders.py::test_total_%.0f' "$tasks" >jobs.txt
"$muster" run --cluster "$cluster" --cmds jobs.txt >run.log 2>&1 &
await has_all_tasks

TIMEFORMAT='=== create, with verification: %1R s'; time "$muster" backup create store --cluster "$cluster"
TIMEFORMAT='=== verify: %1R s'; time "$muster" backup verify store >/dev/null
TIMEFORMAT='=== restore: %1R s'; time "$muster" backup restore store --data-dir new --node-id n --advertise 127.0.0.1:1 >/dev/null
TIMEFORMAT='=== start: %1R s'; time start new
has_all_tasks
"$muster" backup list store
