/* The fields of the `started` log line that name a process's security mode and identity. Threads: any. */
#ifndef MAROON_SECURITY_DESCRIBE_H
#define MAROON_SECURITY_DESCRIBE_H

#define SECURITY_DESCRIPTION_BYTES 192

struct security;

/* "security=off" for NULL, or "security=required identity=NAME serial=HEX". Returns `ret_text`. */
const char *security_describe(struct security *security, char ret_text[SECURITY_DESCRIPTION_BYTES]);

#endif
