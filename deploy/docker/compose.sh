#!/bin/sh
# docker-compose on our file, with the daemon and the fabric that were chosen.
#   compose.sh up|down|clean|logs|status|ctl ARGS...|identities|token|OTHER...     (OTHER goes to docker-compose as it is)
# environment: FABRIC=vhost or memif (deploy/docker/FABRIC.yml goes over docker-compose.yml), SECURE=1 (so does secure.yml),
#              WORKER=DIR (worker.yml, for a built project with actions), DOCKER, and all that .env sets
set -eu
cd "$(dirname "$0")/../.."
. deploy/docker/environment.sh

if [ -z "${DOCKER_HOST:-}" ]; then
    DOCKER_HOST=$(sh deploy/docker/daemon.sh host)
    if [ -n "$DOCKER_HOST" ]; then export DOCKER_HOST; else unset DOCKER_HOST; fi
fi
if ! command -v "$DOCKER" >/dev/null; then
    echo "compose: no Docker here; on Debian: sh deploy/install-deps.sh compose" >&2
    exit 1
fi
if ! $DOCKER version >/dev/null 2>&1; then
    echo "compose: no Docker daemon answers; start yours, or one by hand: sudo sh deploy/docker/daemon.sh start" >&2
    exit 1
fi

private=$PWD/.maroon/compose/$COMPOSE_PROJECT_NAME # secure.yml and tests/cluster/lib/stack.py use the same path
certs=$private/certs

if [ -n "${WORKER:-}" ]; then
    [ -f "$WORKER/dist/worker.mjs" ] || { echo "compose: $WORKER has no dist/worker.mjs; run maroonctl app build there" >&2 && exit 2; }
    WORKER=$(realpath "$WORKER")
    WORKER_ENV_FILE=$WORKER/.env
    [ -f "$WORKER_ENV_FILE" ] || WORKER_ENV_FILE=/dev/null
    WORKER_AUTH_FILE=
    [ ! -f "$WORKER/auth/auth.conf" ] || WORKER_AUTH_FILE=/etc/maroon/worker/auth/auth.conf
    export WORKER WORKER_ENV_FILE WORKER_AUTH_FILE
fi

compose() {
    files="-f docker-compose.yml"
    case ${FABRIC:-} in
    memif | vhost) files="$files -f deploy/docker/$FABRIC.yml" ;;
    '' | af_packet) ;;
    *) echo "compose: FABRIC is af_packet, memif or vhost, not $FABRIC" >&2 && exit 2 ;;
    esac
    [ "${SECURE:-}" != 1 ] || files="$files -f deploy/docker/secure.yml"
    [ -z "${WORKER:-}" ] || files="$files -f deploy/docker/worker.yml"
    if $DOCKER compose version >/dev/null 2>&1; then
        $DOCKER compose $files "$@"
    else
        docker-compose $files "$@"
    fi
}

healthy() { # how many containers are, of how many
    $DOCKER ps -a --filter "label=com.docker.compose.project=$COMPOSE_PROJECT_NAME" --format '{{.Status}}' |
        awk '/\(healthy\)/ { n++ } END { print n + 0, NR }'
}

# Generates the identities once, with the image's maroonctl, and copies each to the directory that its containers mount.
# The copies are world-readable because the containers run as other users. On the host, the mode of $private protects them.
identities() {
    mkdir -p "$private"
    chmod 700 "$private"
    if [ ! -d "$certs" ]; then
        rm -rf "$certs.new"
        mkdir -m 700 "$certs.new"
        $DOCKER run --rm --network none --log-driver none "$MAROON_IMAGE" sh -ec '
            maroonctl cert init /tmp/certs --cluster main >/dev/null
            maroonctl cert issue /tmp/certs prometheus --role read >/dev/null
            tar -C /tmp/certs -cf - .' | tar -C "$certs.new" --no-same-owner -xf -
        [ -s "$certs.new/prometheus.pem" ] || { echo "compose: cannot generate identities with $MAROON_IMAGE; run make build-mn" >&2 && exit 1; }
        mv "$certs.new" "$certs"
    fi
    if [ ! -s "$certs/reader.pem" ]; then # also where an earlier release has made the others
        tar -C "$certs" -cf - . | $DOCKER run --rm -i --network none --log-driver none "$MAROON_IMAGE" sh -ec '
            mkdir -m 700 /tmp/certs && tar -C /tmp/certs -xf -
            maroonctl cert issue /tmp/certs reader --role data --host reader,localhost,127.0.0.1 >/dev/null
            tar -C /tmp/certs -cf - reader.pem' | tar -C "$certs" --no-same-owner -xf -
    fi
    [ -s "$private/token" ] || od -An -N24 -tx1 -w24 /dev/urandom | tr -d ' ' >"$private/token"
    for name in node gateway reader prometheus admin; do
        install -d -m 755 "$private/mounts/$name"
        install -m 644 "$certs/$name.pem" "$private/mounts/$name/new"
        mv "$private/mounts/$name/new" "$private/mounts/$name/identity.pem"
    done
    for name in node reader; do
        cmp -s "$private/token" "$private/mounts/$name/token" || install -m 644 "$private/token" "$private/mounts/$name/token"
    done
}

# Writes the worker's secret once, and an outside-file with each service of the project that has actions. Copies the project's auth/.
worker_files() {
    install -d -m 700 "$private"
    install -d -m 755 "$private/mounts/worker"
    [ -s "$private/mounts/worker/secret" ] || od -An -N24 -tx1 -w24 /dev/urandom | tr -d ' ' >"$private/mounts/worker/secret"
    node -p '[...new Set(require(process.argv[1]).actions.map(({ name }) => name.replace(/\.\w+$/, "")))].join(" ")' "$WORKER/gen/manifest.json" |
        xargs printf '[%s]\nurl = http://worker:7000\nheader = Authorization: Bearer ${file:/etc/maroon/worker/secret}\n' \
            >"$private/mounts/worker/outside.conf"
    rm -rf "$private/mounts/worker/auth"
    [ -z "$WORKER_AUTH_FILE" ] || cp -RL "$WORKER/auth" "$private/mounts/worker/auth"
    chmod -R u=rwX,go=rX "$private/mounts/worker"
}

# Runs the image's maroonctl against all nodes, in a temporary container. It uses the admin identity if the nodes are secured.
ctl() {
    set -- "$MAROON_IMAGE" maroonctl --admin "$NODE_0:9100,$NODE_1:9100,$NODE_2:9100" "$@"
    if [ -n "$($DOCKER ps -aq --filter "label=com.docker.compose.project=$COMPOSE_PROJECT_NAME" --filter label=maroon.secure)" ]; then
        set -- -v "$private/mounts/admin:/etc/maroon/identity:ro" -e MAROON_IDENTITY_FILE=/etc/maroon/identity/identity.pem "$@"
    fi
    $DOCKER run --rm --cap-drop ALL --network "${COMPOSE_PROJECT_NAME}_fabric" "$@"
}

case "${1:-}" in
up)
    [ "${SECURE:-}" != 1 ] || identities
    [ -z "${WORKER:-}" ] || { worker_files && compose build worker; }
    failed=
    output=$(compose up -d 2>&1) || failed=1
    printf '%s\n' "$output" | grep -vE '^(Creating|Starting) .*\.\.\.[[:space:]]*$' || true
    if [ -n "$failed" ]; then
        echo "compose: not all containers were started; see make compose-logs, then start the cluster again" >&2
        exit 1
    fi
    for _ in $(seq 120); do
        set -- $(healthy)
        if [ "$1" -gt 0 ] && [ "$1" = "$2" ]; then
            echo "gateways   http://$PUBLISH_ADDRESS:$GATEWAY_0_PORT http://$PUBLISH_ADDRESS:$GATEWAY_1_PORT"
            scheme=http
            [ "${SECURE:-}" != 1 ] || scheme=https
            echo "console    $scheme://$PUBLISH_ADDRESS:$READER_PORT/   sign in with: sh deploy/docker/compose.sh token"
            if [ "${SECURE:-}" = 1 ]; then
                admin=$PUBLISH_ADDRESS:$NODE_0_ADMIN_PORT,$PUBLISH_ADDRESS:$NODE_1_ADMIN_PORT,$PUBLISH_ADDRESS:$NODE_2_ADMIN_PORT
                echo "nodes      sh deploy/docker/compose.sh ctl security"
                echo "maroonctl  export MAROON_IDENTITY_FILE=$certs/admin.pem MAROON_ADMIN=$admin"
            else
                echo "nodes      http://$PUBLISH_ADDRESS:$NODE_0_ADMIN_PORT/v1/status, $NODE_1_ADMIN_PORT, $NODE_2_ADMIN_PORT"
            fi
            echo "prometheus http://$PUBLISH_ADDRESS:$PROMETHEUS_PORT   s3 http://$PUBLISH_ADDRESS:$S3_PORT"
            exit 0
        fi
        sleep 1
    done
    compose ps
    echo "compose: not all containers are healthy after 120 s; make compose-logs" >&2
    exit 1
    ;;
down) compose down --remove-orphans 2>&1 | grep -v '\.\.\.[[:space:]]*$' || true ;;
clean) compose down --remove-orphans --volumes 2>&1 | grep -v '\.\.\.[[:space:]]*$' || true ;;
logs) shift && compose logs --tail "${LINES_EACH:-200}" "$@" ;;
status) ctl status ;;
ctl) shift && ctl "$@" ;;
identities) identities ;;
token) compose exec -T reader sh -c 'cat "$MAROON_ADMIN_TOKEN_FILE"' ;;
cpu) # share of one core that the containers of nodes and gateways take together, health checks and all, over so many seconds
    seconds=${2:-20}
    spent_us() { # of a container, by the pid of its program
        if path=$(sed -n 's/^[0-9]*:[^:]*cpuacct[^:]*://p' "/proc/$1/cgroup") && [ -n "$path" ]; then
            echo $(($(cat "/sys/fs/cgroup/cpuacct$path/cpuacct.usage") / 1000))
        else
            sed -n 's/^usage_usec //p' "/sys/fs/cgroup$(sed -n 's/^0:://p' "/proc/$1/cgroup")/cpu.stat"
        fi
    }
    wakeups() { # of all threads of a process
        cat "/proc/$1"/task/*/status 2>/dev/null | awk '/^voluntary_ctxt_switches/ { sum += $2 } END { printf "%.0f", sum }'
    }
    sum() {
        for service in node-0 node-1 node-2 gateway-0 gateway-1; do
            pid=$($DOCKER inspect --format '{{.State.Pid}}' "$($DOCKER ps -q --filter "label=com.docker.compose.project=$COMPOSE_PROJECT_NAME" \
                --filter "label=com.docker.compose.service=$service")")
            echo "$service $(date +%s%N | cut -c1-16) $(spent_us "$pid") $(wakeups "$pid")"
        done
    }
    before=$(sum)
    sleep "$seconds"
    after=$(sum)
    printf '%s\n%s\n' "$before" "$after" | awk '
        function show(name, cpu, rate) { printf "%-10s %5.1f %% of a core %6.0f wakeups/s\n", name, cpu, rate }
        $1 in spent {
            cpu = ($3 - spent[$1]) / ($2 - at[$1]) * 100
            rate = ($4 - woken[$1]) / ($2 - at[$1]) * 1e6
            total_cpu += cpu; total_rate += rate
            show($1, cpu, rate)
        }
        { at[$1] = $2; spent[$1] = $3; woken[$1] = $4 }
        END { show("together", total_cpu, total_rate) }'
    ;;
'') echo "usage: $0 up|down|clean|logs|status|ctl ARGS...|identities|token|cpu [SECONDS]|OTHER..." >&2; exit 2 ;;
*) compose "$@" ;;
esac
