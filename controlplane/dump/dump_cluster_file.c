#include "controlplane/dump/dump_cluster_file.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "controlplane/arbiter/arbiter_values.h"
#include "controlplane/arbiter/json_file.h"
#include "controlplane/dump/dump_object.h"
#include "maroon/error.h"

#define FORMAT "maroon cluster 1"
#define FILE_MAX_BYTES 4096

static char *encode(const struct config *config, const struct control_identity *identity) {
    char key[2 * sizeof identity->digest_key + 1], origin[65], genesis[65];
    (void)sodium_bin2hex(key, sizeof key, identity->digest_key.bytes, sizeof identity->digest_key);
    dump_name_text(&identity->origin_hash, origin);
    dump_name_text(&identity->genesis_hash, genesis);
    json_t *root =
        json_pack("{s:s, s:s, s:o, s:o, s:o, s:s, s:s, s:s}", "format", FORMAT, "cluster",
                  config->cluster, "clusterId", arbiter_json_number(identity->cluster_id),
                  "configurationId", arbiter_json_number(identity->configuration_id), "restoredSeq",
                  arbiter_json_number(identity->restored_seq), "digestKey", key, "origin", origin,
                  "genesisHash", genesis);
    int failed = root == NULL;
#define CONTROL_LIMIT(field, name, key) \
    failed |= json_object_set_new(root, name, arbiter_json_number(config->field));
#include "controlplane/control_limits.def"
#undef CONTROL_LIMIT
    char *text = failed ? NULL : json_dumps(root, JSON_INDENT(1));
    json_decref(root);
    return text;
}

void dump_cluster_file_save(const struct config *config, const struct control_identity *identity) {
    char *text = encode(config, identity);
    if (text)
        (void)json_file_write(config->data_dir, DUMP_CLUSTER_FILE, text);
    free(text);
}

static bool decode_bytes(const char *hex, uint8_t *ret_bytes, size_t length_bytes) {
    return strlen(hex) == 2 * length_bytes &&
           !sodium_hex2bin(ret_bytes, length_bytes, hex, 2 * length_bytes, NULL, NULL, NULL);
}

static bool decode(json_t *root, struct dump_cluster_file *file) {
    const char *format, *cluster, *key, *origin, *genesis = NULL;
    if (json_unpack(root, "{s:s, s:s, s:s, s:s, s?s}", "format", &format, "cluster", &cluster,
                    "digestKey", &key, "origin", &origin, "genesisHash", &genesis) ||
        strcmp(format, FORMAT) != 0 || strlen(cluster) >= sizeof file->cluster)
        return false;
    snprintf(file->cluster, sizeof file->cluster, "%s", cluster);
    file->genesis_hash = (struct wire_hash){{0}};
    int failed = (genesis && !dump_name_of_text(genesis, &file->genesis_hash)) ||
                 arbiter_json_u64(root, "clusterId", UINT64_MAX, &file->cluster_id) ||
                 arbiter_json_u64(root, "configurationId", UINT64_MAX, &file->configuration_id) ||
                 arbiter_json_u64(root, "restoredSeq", UINT64_MAX, &file->restored_seq);
#define CONTROL_LIMIT(field, name, key) \
    failed |= arbiter_json_u64(root, name, UINT64_MAX, &file->limits.field);
#include "controlplane/control_limits.def"
#undef CONTROL_LIMIT
    return !failed && decode_bytes(key, file->digest_key.bytes, sizeof file->digest_key) &&
           decode_bytes(origin, file->origin_hash.bytes, sizeof file->origin_hash);
}

int dump_cluster_file_load(const char *data_dir, struct dump_cluster_file *ret_file) {
    char *text;
    const int error = json_file_read(data_dir, DUMP_CLUSTER_FILE, FILE_MAX_BYTES, &text);
    if (error)
        return error;
    json_t *root = json_loads(text, JSON_REJECT_DUPLICATES, NULL);
    const bool is_valid = decode(root, ret_file);
    json_decref(root);
    free(text);
    return is_valid ? 0 : MRN_ERR_CORRUPT;
}
