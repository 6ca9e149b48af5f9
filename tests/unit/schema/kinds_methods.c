#include "kinds.h"

enum mrn_code things_same(const struct kinds_kinds *request, struct kinds_kinds *response) {
    *response = *request;
    return MRN_CODE_OK;
}

enum mrn_code things_choose(const struct kinds_choice *request, struct kinds_choice *response) {
    *response = *request;
    return MRN_CODE_OK;
}

enum mrn_code things_rest(const struct kinds_nothing *request, struct kinds_nothing *response) {
    *response = *request;
    return MRN_CODE_OK;
}

enum mrn_code things_count(const struct kinds_plain *request, struct kinds_plain *response) {
    *response = *request;
    return MRN_CODE_OK;
}

enum mrn_code things_shorten(const struct kinds_short *request, struct kinds_short *response) {
    *response = *request;
    return MRN_CODE_OK;
}

enum mrn_code things_keep(const struct kinds_blobs *request, struct kinds_blobs *response) {
    *response = *request;
    return MRN_CODE_OK;
}
