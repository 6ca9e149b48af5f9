#include "controlplane/arbiter/arbiter_import.h"

#include "maroon/error.h"

int arbiter_import(const struct arbiter_setup *setup) {
    return setup->config->arbiter_import ? MRN_ERR_UNSUPPORTED : 0;
}
