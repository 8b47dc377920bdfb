#!/bin/bash
# Types the commands of docs/security.md, which the test has put into files: those that begin with "# On NAME" on that machine.
set -u
mkdir bin
ln -s "$1" bin/muster
export PATH=$PWD/bin:$PATH HOME=$PWD
. machines.sh ci-1.example ci-2.example ci-3.example
printf 'echo secret > ran\n' > jobs.txt

for block in block-*.sh; do
  machine=$(sed -n '1s/^# On ci-\([123]\)\.example.*/\1/p' "$block")
  if [ -n "$machine" ]; then
    on_machine "$machine" bash "$block"
    continue
  fi
  # A cluster or a worker that was just started may need a moment.
  tries=0
  # The worker has a machine of its own, so it sees no coordinator's process.
  alone=()
  grep -q '^muster worker' "$block" && alone=(unshare -pf --mount-proc)
  until "${alone[@]}" bash -e "$block" > "$block.log" 2>&1; do
    tries=$((tries + 1))
    [ "$tries" -gt 20 ] && { cat "$block" "$block.log" coordinator-*.log; exit 1; }
    sleep 0.5
  done
  cat "$block.log"
done
