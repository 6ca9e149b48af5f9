# shellcheck shell=bash disable=SC2046,SC2086 # lists of members are split into words
# Makes nodes 0 to REPLICAS - 1 the cluster's voters, in two steps. Either can be repeated.
#   resize    before Helm changes the StatefulSet: removes the other members, and adds the missing ones as non-voters
#   promote   afterwards: promotes the new nodes when they have caught up
api=/api/v1/namespaces/$NAMESPACE
wait_s=86400 # the Job's deadline applies first

# Prints the membership as JSON if a leader responds and has no change in progress.
settled_membership() {
    maroonctl member list --json | jq -e 'select(.leader == .self and .generation == .committedGeneration and (.joint | not))'
}

# A removed node refuses to start on its old data. Its pod still exists if an earlier upgrade was interrupted.
discard_data() {
    local pod=$STATEFUL_SET-$1 uid current ready
    local claim=$api/persistentvolumeclaims/data-$pod
    uid=$(kubernetes GET "$claim" | jq -r .metadata.uid)
    [ -n "$uid" ] || return 0
    ready=$(kubernetes GET "$api/pods/$pod" | jq -r '.status.conditions[]? | select(.type == "Ready") | .status')
    if [ "$ready" = True ]; then
        echo "node $1 is not listed as a member, but pod $pod is ready, so its claim is kept; check \`maroonctl member list\`" >&2
        exit 1
    fi
    echo "deleting claim data-$pod, because node $1 is not a member"
    kubernetes DELETE "$claim" >/dev/null
    kubernetes DELETE "$api/pods/$pod" >/dev/null
    while true; do
        current=$(kubernetes GET "$claim" | jq -r .metadata.uid)
        [ "$current" = "$uid" ] || break
        sleep 1
    done
}

resize() {
    local membership surplus missing index
    until membership=$(settled_membership); do
        # An upgrade may be what repairs the cluster, so it must not depend on one.
        if [ "$pods" = "$REPLICAS" ]; then
            echo "the membership is unavailable, but the number of nodes does not change"
            return
        fi
        echo "waiting for a leader with no change in progress"
        sleep 2
    done
    surplus=$(jq -r "[.members[].index] - [range($REPLICAS)] | join(\" \")" <<<"$membership")
    missing=$(jq -r "[range($REPLICAS)] - [.members[].index] | join(\" \")" <<<"$membership")
    [ -z "$surplus" ] || maroonctl member remove $surplus $FORCE --wait-s $wait_s
    for index in $missing; do
        discard_data "$index"
    done
    [ -z "$missing" ] || maroonctl member add $missing --wait-s $wait_s
}

promote() {
    maroonctl member promote $(seq 0 $((REPLICAS - 1))) $FORCE --wait-s $wait_s
}

pods=$(kubernetes GET "/apis/apps/v1/namespaces/$NAMESPACE/statefulsets/$STATEFUL_SET" | jq -r .spec.replicas)
if [ -z "$pods" ]; then
    echo "StatefulSet $STATEFUL_SET does not exist yet"
    exit 0
fi
MAROON_ADMIN=$(seq -s , -f "$STATEFUL_SET-%g.$STATEFUL_SET:9100" 0 $((pods > 0 ? pods - 1 : 0)))
export MAROON_ADMIN
"$1"
