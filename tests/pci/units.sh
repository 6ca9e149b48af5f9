#!/bin/sh
# In the machine, under systemd. Cards: 4 and 5 are for fabric pci, 6 and 7 for af_xdp.
. /guest.sh
docs=/usr/share/doc/maroon/systemd etc=/etc/systemd/system

failed() {
    systemctl status --no-pager --lines 0 "$1"
    journalctl --no-pager -o cat -u "$1" | tail -n 12 | cut -c 1-300 >"/tmp/$1.log"
    end "$1 does not start"
}

unit_start() {
    systemctl start "$1" || failed "$1"
}

config() { # program, fabric, interface, last number of its address, more lines
    program=$1 unit=$etc/maroon-$1.service.d
    mkdir -p "$unit"
    cat "$docs/$2.conf" >"$unit/fabric.conf"
    printf '%s\n' "fabric = $2" "interface = $3" "address = 10.0.0.$4/24" "hugepages = on" >"/etc/maroon/$program.conf"
    shift 4
    printf '%s\n' "$@" >>"/etc/maroon/$program.conf"
}

serve() { # fabric, interface of the node, of the gateway, the capabilities that the fabric's drop-in gives
    config node "$1" "$2" 11 "nodes = /ip4/10.0.0.11/udp/3000" "durability = disk" \
        "data-dir = /var/lib/maroon"
    config gateway "$1" "$3" 12 "node-urls = /ip4/10.0.0.11/udp/3000"
    systemctl daemon-reload
    systemctl restart maroon-hugepages || failed maroon-hugepages
    systemd-run --quiet --pipe -p User=maroon -p LimitMEMLOCK=infinity -p AmbientCapabilities="$4" \
        maroon-node --preflight --config /etc/maroon/node.conf >/tmp/preflight.log || end "preflight fails"
    say "preflight passes: $(tail -n 1 /tmp/preflight.log)"
    unit_start maroon-node
    unit_start maroon-gateway
    for _ in $(seq 300); do
        curl -sf -o /dev/null 127.0.0.1:5000/readyz && break
        sleep 0.2
    done
    systemctl is-active --quiet maroon-node || failed maroon-node
    systemctl is-active --quiet maroon-gateway || failed maroon-gateway
}

state() { # the drivers of both cards for fabric pci, and the pages that are reserved
    for card in 0000:00:04.0 0000:00:05.0; do
        [ ! -e "/sys/bus/pci/devices/$card/driver" ] || readlink "/sys/bus/pci/devices/$card/driver"
        echo "$card"
    done
    cat /proc/sys/vm/nr_hugepages
}

ip link set lo up
before=$(state)
mkdir -p /etc/maroon /etc/udev/rules.d "$etc/maroon-node.service.d" "$etc/maroon-hugepages.service.d"
printf '[Service]\nExecStart=/usr/sbin/maroon-hugepages reserve --for gateway --config /etc/maroon/gateway.conf\n' \
    >"$etc/maroon-hugepages.service.d/gateway.conf"
printf '[Service]\nWatchdogSec=60s\n' >"$etc/maroon-node.service.d/slow.conf" # as this machine is
echo 'SUBSYSTEM=="vfio", GROUP="maroon", MODE="0660"' >/etc/udev/rules.d/90-maroon.rules
udevadm control --reload
say "booted"
for card in 0000:00:04.0 0000:00:05.0; do unit_start "maroon-nic@$card"; done
maroon-nic list
serve pci 0000:00:05.0 0000:00:04.0 ""
deposit 100
say "pci answers: $(systemctl show -p StatusText maroon-node)"
systemctl stop maroon-gateway maroon-node || end "they do not stop"

for path in /sys/bus/pci/devices/0000:00:0[67].0/virtio*/net/*; do
    ip link set "${path##*/}" up
    eval "port$((count += 1))=${path##*/}"
done
serve af_xdp "${port1?}" "${port2?}" "CAP_NET_RAW CAP_NET_ADMIN CAP_BPF CAP_SYS_ADMIN"
deposit 200
say "af_xdp answers"
systemctl restart maroon-node || failed maroon-node
deposit 300
systemctl stop maroon-gateway maroon-node maroon-hugepages "maroon-nic@0000:00:04.0" || end "they do not stop"
[ "$(state)" != "$before" ] || end "the second card was not bound"
maroon-nic unbind 0000:00:05.0 || end "unbind failed"
[ "$(state)" = "$before" ] || end "not given back: $(state), before: $before"
# shellcheck disable=SC2086 # joins the lines
say "cards and pages are given back:" $before
end passed
