# shellcheck shell=bash
# Writes the label LABEL of the Kubernetes node HOST to a configuration file, as the key `zone`.
# The downward API does not expose a node's labels.
label=$(kubernetes GET "/api/v1/nodes/$HOST" | jq -r --arg name "${LABEL?}" '.metadata.labels[$name] // ""')
[ -n "$label" ] || echo "host $HOST has no label $LABEL, so this pod has no zone" >&2

# A zone has at most 31 lowercase letters, digits and hyphens. A checksum keeps shortened names distinct.
zone=${label,,}
zone=${zone//[^a-z0-9]/-}
[ ${#zone} -le 31 ] || zone=${zone:0:22}-$(sha256sum <<<"$label" | cut -c 1-8)
echo "${zone:+zone = $zone}" | tee /run/maroon/zone.conf
