#!/usr/bin/env bash
# Runs a command beside new, empty database servers on their usual ports. Their programs must be in PATH.
#
#     tools/bench/with_servers.sh postgres,redis,mysql,mongodb COMMAND...
#
# Suites erase what they find there. So this makes a network of its own, which needs root.
set -euo pipefail
if [ -z "${IN_OWN_NETWORK:-}" ]; then
    IN_OWN_NETWORK=1 exec unshare --net "$0" "$@"
fi
unset IN_OWN_NETWORK
ip link set lo up
dir=$(mktemp -d /tmp/muster-servers.XXXXXX)
pids=()
trap 'kill "${pids[@]}"; wait; rm -r "$dir"' EXIT
# Some servers refuse to run as root. A real other user might not be able to read their programs.
as_nobody=(env -C "$dir" unshare --map-user=nobody)

# start PORT COMMAND...
start() {
    "${as_nobody[@]}" "${@:2}" >>"$dir/log" 2>&1 &
    pids+=($!)
    until (: </dev/tcp/127.0.0.1/"$1") 2>/dev/null; do
        kill -0 $! 2>/dev/null || { cat "$dir/log" >&2; exit 125; }
        sleep 0.05
    done
}

for server in ${1//,/ }; do
    case $server in
    postgres)
        "${as_nobody[@]}" initdb --no-sync -U postgres -A trust -E UTF8 -D postgres >/dev/null
        start 5432 postgres -D postgres -k "$dir" -c fsync=off
        until pg_isready -q -h 127.0.0.1; do sleep 0.05; done
        ;;
    redis) start 6379 redis-server --save '' ;;
    mysql)
        "${as_nobody[@]}" mysqld --no-defaults --initialize-insecure --datadir "$dir/mysql" >>"$dir/log" 2>&1
        start 3306 mysqld --no-defaults --datadir "$dir/mysql" --socket "$dir/mysql.sock" --mysqlx=0
        ;;
    mongodb) start 27017 mongod --dbpath "$dir" --nounixsocket ;;
    *) echo "unknown server: $server" >&2; exit 125 ;;
    esac
done
"${@:2}"
