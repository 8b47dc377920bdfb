# For scripts in mount, network and process namespaces of their own: `. machines.sh NAME NAME NAME` makes a bridge with three
# machines of these names on it. Everything ends with the script, because it is the first process of its namespace.
here=$PWD

for i in 1 2 3; do
  echo "10.77.0.$i ${!i}" >> hosts
  mkdir -p "home-$i"
  mkfifo "go-$i"
done
mount --bind hosts /etc/hosts
ip link set lo up
ip link add br0 type bridge
ip addr add 10.77.0.254/24 dev br0
ip link set br0 up

# What a machine executes once it has its network.
on_machine() {
  local i=$1
  shift
  HOME=$here/home-$i unshare -n bash -c 'read -r _ < "$1"; shift; exec "$@"' machine "go-$i" "$@" > "coordinator-$i.log" 2>&1 &
  local pid=$! tries=0
  while [ "$(readlink "/proc/$pid/ns/net")" = "$(readlink /proc/$$/ns/net)" ]; do
    tries=$((tries + 1))
    [ "$tries" -gt 2000 ] && { echo "machine $i has no namespace"; exit 1; }
    sleep 0.005
  done
  ip link add "veth$i" type veth peer name eth0 netns "$pid"
  ip link set "veth$i" master br0 up
  nsenter -t "$pid" -n ip link set lo up
  nsenter -t "$pid" -n ip addr add "10.77.0.$i/24" dev eth0
  nsenter -t "$pid" -n ip link set eth0 up
  echo go > "go-$i"
  machine_pids[i]=$pid
}

# Moves all machines to another network while their programs run. Their names stay.
renumber() {
  local moved
  moved=$(sed 's/^10\.77\.0\./10.77.1./' hosts)
  # The mount follows this file, so it must not be replaced.
  echo "$moved" > hosts
  ip addr add 10.77.1.254/24 dev br0
  for i in 1 2 3; do
    nsenter -t "${machine_pids[i]}" -n sh -c "ip addr flush dev eth0; ip addr add 10.77.1.$i/24 dev eth0"
  done
}
