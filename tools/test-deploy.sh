#!/usr/bin/env bash
# Tests deploy/ and the deployment guide with real systemd, HAProxy and Prometheus. Needs root on Debian, and installs
# missing tools from Debian and PyPI.
#   tools/test-deploy.sh BINARY [PYTEST OPTIONS]
#   tools/test-deploy.sh BINARY --soak MINUTES
set -euo pipefail
fail() { echo "$0: $1" >&2; exit 2; }
[ -f "${1:-}" ] || fail "the first argument must be the muster binary"
[ "$(id -u)" = 0 ] || fail "the tests boot containers: run this as root"
binary=$(realpath "$1")
shift
cd "$(dirname "$0")/.."

missing=()
for need in haproxy:haproxy prometheus:prometheus systemd-nspawn:systemd-container ip:iproute2; do
    command -v "${need%:*}" >/dev/null || missing+=("${need#*:}")
done
python3 -c 'import ensurepip' 2>/dev/null || missing+=(python3-venv)
if [ ${#missing[@]} -gt 0 ]; then
    apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
fi
venv=$(realpath -m "${CARGO_TARGET_DIR:-target}/test-deploy")
[ -x "$venv/bin/pip" ] || python3 -m venv "$venv"
"$venv/bin/python" -m pip --quiet --disable-pip-version-check install \
    pytest==9.2.0 check-jsonschema==0.40.0 kubernetes-validate==1.37.0 'PyYAML==6.*'

# The containers get a control group below ours, and namespaces that end with the tests.
cgroups=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET) || fail "no cgroup2 file system is mounted"
group=$cgroups$(sed -n 's/^0:://p' /proc/self/cgroup)/test-deploy-$$
mkdir "$group"
trap 'find "$group" -depth -type d -delete' EXIT
(
    echo "$BASHPID" > "$group/cgroup.procs"
    exec unshare --cgroup --mount --net --pid --mount-proc --kill-child \
        "$venv/bin/python" -B -m pytest tools/deploy/tests -p no:cacheprovider -v --exitfirst --tb=short --muster="$binary" "$@"
)
