#include "security/describe.h"

#include <stdio.h>

#include "security/security.h"

const char *security_describe(struct security *security,
                              char ret_text[SECURITY_DESCRIPTION_BYTES]) {
    const char *mode = security_mode_name(security_mode(security));
    struct identity *identity = security_identity(security);
    if (identity)
        snprintf(ret_text, SECURITY_DESCRIPTION_BYTES, "security=%s identity=%s serial=%s", mode,
                 identity_facts(identity)->own.name, identity_facts(identity)->own.serial);
    else
        snprintf(ret_text, SECURITY_DESCRIPTION_BYTES, "security=%s", mode);
    identity_release(identity);
    return ret_text;
}
