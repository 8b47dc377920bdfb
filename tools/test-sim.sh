#!/usr/bin/env bash
# Checks that the simulator catches the planted bugs, and then runs it. MUSTER_CI_SEEDS selects the seeds.
set -euo pipefail
cd "$(dirname "$0")/.."

sim() { cargo run --locked -p muster-sim --profile sim --features planted -- "$@" --jobs "$(nproc)"; }
sim planted --seeds-max 5000 --skip-rare
sim run --seeds "${MUSTER_CI_SEEDS:-0..5000}"
