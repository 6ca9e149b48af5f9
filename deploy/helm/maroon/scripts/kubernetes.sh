# shellcheck shell=bash
# The chart puts this file in front of each script.
set -euo pipefail
shopt -s inherit_errexit
trap 'exit 143' TERM

# kubernetes METHOD PATH: prints the API server's response, or nothing if the object does not exist.
kubernetes() {
    local account=/var/run/secrets/kubernetes.io/serviceaccount host=$KUBERNETES_SERVICE_HOST response status
    [[ $host != *:* ]] || host=[$host]
    response=$(curl --silent --show-error --max-time 30 --noproxy '*' --cacert $account/ca.crt --request "$1" --write-out '\n%{http_code}' \
        --header @- "https://$host:$KUBERNETES_SERVICE_PORT$2" <<<"Authorization: Bearer $(<$account/token)")
    status=${response##*$'\n'}
    case $status in
    2??) echo "${response%$'\n'*}" ;;
    404) ;;
    *)
        echo "$1 $2 failed with status $status: ${response%$'\n'*}" >&2
        return 1
        ;;
    esac
}
