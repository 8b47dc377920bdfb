#!/bin/bash
# Three machines with a coordinator on each.
set -u
muster=$1
. machines.sh coordinator1.example.com coordinator2.example.com coordinator3.example.com

# The command without what a network asks for: it must say which flags that are.
HOME=$here/home-1 "$muster" coordinator --enable-redundancy --node-id "node-1" \
  --peers "coordinator2.example.com:8080,coordinator3.example.com:8080"
[ $? = 2 ] || { echo "it was not refused"; exit 1; }

# The same command; what was missing is in the environment of the machine.
export MUSTER_LISTEN=0.0.0.0:8080 MUSTER_ADVERTISE=coordinator1.example.com:8080 MUSTER_INSECURE=true
on_machine 1 "$muster" coordinator --enable-redundancy --node-id "node-1" \
  --peers "coordinator2.example.com:8080,coordinator3.example.com:8080"
unset MUSTER_LISTEN MUSTER_ADVERTISE MUSTER_INSECURE
on_machine 2 "$muster" coordinator --enable-redundancy --node-id "node-2" \
  --peers "coordinator1.example.com:8080,coordinator3.example.com:8080" \
  --listen 0.0.0.0:8080 --advertise coordinator2.example.com:8080 --insecure
on_machine 3 "$muster" coordinator --enable-redundancy --node-id "node-3" \
  --peers "coordinator1.example.com:8080,coordinator2.example.com:8080" \
  --listen 0.0.0.0:8080 --advertise coordinator3.example.com:8080 --insecure

cluster=coordinator1.example.com:8080,coordinator2.example.com:8080,coordinator3.example.com:8080
export HOME=$here
"$muster" worker --coordinator "$cluster" --name w1 --slots 2 > worker.log 2>&1 &
printf 'true\necho two\nsh -c "exit 0"\n' > jobs.txt
tries=0
until "$muster" nodes --cluster "$cluster" > nodes.txt 2>&1 && grep -q leader nodes.txt; do
  tries=$((tries + 1))
  [ "$tries" -gt 400 ] && { cat nodes.txt coordinator-*.log; exit 1; }
  sleep 0.05
done
"$muster" run --cluster "$cluster" --cmds jobs.txt
code=$?
"$muster" nodes --cluster "$cluster"
[ "$code" = 0 ] || { cat coordinator-*.log worker.log; exit "$code"; }

renumber
"$muster" run --cluster "$cluster" --cmds jobs.txt --run-id renumbered || { cat coordinator-*.log worker.log; exit 1; }
tries=0
until "$muster" monitor --cluster "$cluster" --once > monitor.txt; do
  tries=$((tries + 1))
  [ "$tries" -gt 400 ] && { cat monitor.txt coordinator-*.log; exit 1; }
  sleep 0.05
done

"$muster" monitor \
  --nodes coordinator1.example.com:8080 coordinator2.example.com:8080 coordinator3.example.com:8080
code=$?
[ "$code" = 0 ] || { echo "the monitor ended with $code"; exit 1; }

cat > cluster_config.json << 'END'
{"nodes": [
  {"name": "node-1", "address": "coordinator1.example.com:8080"},
  {"name": "node-2", "address": "coordinator2.example.com:8080"},
  {"name": "node-3", "address": "coordinator3.example.com:8080"}
]}
END
"$muster" recover \
  --config cluster_config.json \
  --daemon > recover.log 2>&1 &
daemon=$! tries=0
until grep -q "verdict" recover.log; do
  tries=$((tries + 1))
  [ "$tries" -gt 400 ] && { cat recover.log; exit 1; }
  sleep 0.05
done
kill -TERM "$daemon"
wait "$daemon"
code=$?
cat recover.log
exit "$code"
