/* embedded: a file of a folder that embed.py compiles into a program. Constant data; any thread. */
#ifndef MAROON_COMMON_EMBEDDED_H
#define MAROON_COMMON_EMBEDDED_H

#include <stddef.h>

struct embedded_file {
    const char *path; /* relative to the folder; NULL ends the list */
    const char *text; /* followed by a NUL */
    size_t length_bytes;
    const char *digest; /* of the text, in 16 hexadecimal digits */
};

#endif
