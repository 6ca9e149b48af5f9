/* Which texts generated code can use as C identifiers. */
#include <ctype.h>
#include <fnmatch.h>
#include <string.h>

#include "sdk/generator/plugin.h"

/* Patterns are for fnmatch with FNM_EXTMATCH. Keywords of C++ are ordinary names in C. */

/* Keywords of GNU C and C23, the macros that compilers and maroon/app.h's includes define, and our own
 * prefix. */
static const char *const EVERYWHERE[] = {
    "@(auto|break|case|char|const|continue|default|do|double|else|enum|extern|float|for|goto|if)",
    "@(inline|int|long|register|restrict|return|short|signed|sizeof|static|struct|switch|typedef)",
    "@(union|unsigned|void|volatile|while|asm|typeof|alignas|alignof|bool|constexpr|false|true)",
    "@(nullptr|NULL|offsetof|linux|unix)",
    "_@(Alignas|Alignof|Atomic|BitInt|Bool|Complex|Generic|Imaginary|Noreturn|Pragma)",
    "_@(Static_assert|Thread_local|Float+([0-9])?(x)|Decimal+([0-9]))",
    "__@(asm|attribute|const|inline|restrict|signed|volatile)?(__)",
    "__@(typeof|alignof|complex|real|imag)?(__)",
    "__@(extension__|label__|func__|thread|int128|auto_type|linux?(__)|unix?(__)|wasm?(32)?(__))",
    "__@(FILE|LINE|DATE|TIME|COUNTER|STDC|GNUC|VERSION|FUNCTION)__",
    "INT@(8|16|32|64|PTR|MAX|_@(LEAST|FAST)@(8|16|32|64))_@(MIN|MAX)",
    "UINT@(8|16|32|64|PTR|MAX|_@(LEAST|FAST)@(8|16|32|64))_MAX",
    "@(SIZE_MAX|@(PTRDIFF|SIG_ATOMIC|WCHAR|WINT)_@(MIN|MAX))",
    "@(mrn_*|MRN_*|MAROON_@(APP|CALLER|CODE|MODULE|TEST|VALUES|WASM_*)_H)"};

/* Types and functions that the generated header sees. They conflict only at file scope. */
static const char *const AT_FILE_SCOPE[] = {
    "?(u)int@(8|16|32|64|ptr|max|_@(least|fast)@(8|16|32|64))_t",
    "@(size|ptrdiff|wchar|max_align|locale)_t",
    "@(explicit_bzero|strtok_r|strerror_r|@(strerror|strcoll|strxfrm|strcasecmp|strncasecmp)_l)"};

/* Types and names that generated functions use beside their parameters. */
static const char *const AS_PARAMETER[] = {"@(?(u)int@(32|64)_t|ret_row)"};

/* Names that compile today, but not with every compiler, standard or header. */
static const char *const UNPORTABLE[] = {
    "@(static_assert|thread_local|typeof_unqual|errno|__*__|?(U)INT*_WIDTH|SIZE_WIDTH)"};

/* Keywords of C++, and macros and functions of the C library that a schema could plausibly spell.
 * A field needs this list. For any other name that it lacks, the client can be given another prefix. */
static const char *const IN_CLIENTS[] = {
    "@(and|and_eq|bitand|bitor|catch|char@(8|16|32)_t|class|co_@(await|return|yield)|compl|"
    "concept)",
    "@(const@(eval|init)|decltype|delete|explicit|export|friend|mutable|namespace|new|noexcept|"
    "not)",
    "@(not_eq|operator|or|or_eq|private|protected|public|requires|template|this|throw|try|typeid)",
    "@(typename|using|virtual|xor|xor_eq|@(const|dynamic|reinterpret|static)_cast|contract_assert)",
    "@(si_@(pid|uid|status|value|int|ptr|addr|band|fd|?(s|u)time|timerid|overrun)|sa_sigaction)",
    "@(sigev_notify_@(function|attributes)|s6_addr?(16|32)|d_fileno|math_errhandling)",
    "@(std@(in|out|err)|complex|imaginary|noreturn|st_[acm]time|sa_handler|h_addr|h_errno|EOF|I)",
    "@(timer_@(create|delete)|@(sem|shm|mq)_@(open|close|init|post|wait|send|receive|unlink))",
    "@(EXIT_@(SUCCESS|FAILURE)|SEEK_@(SET|END)|LOCK_@(READ|WRITE)|LOG_@(INFO|DEBUG|WARNING))"};

static bool matches(const char *const *patterns, size_t count, const char *name) {
    for (size_t i = 0; i < count; i++)
        if (fnmatch(patterns[i], name, FNM_EXTMATCH) == 0)
            return true;
    return false;
}
#define MATCHES(patterns, name) matches(patterns, sizeof(patterns) / sizeof((patterns)[0]), name)

bool plugin_is_reserved(const char *name, enum plugin_scope scope) {
    switch (scope) {
    case PLUGIN_SCOPE_FILE: return MATCHES(EVERYWHERE, name) || MATCHES(AT_FILE_SCOPE, name);
    case PLUGIN_SCOPE_TAGS:
    case PLUGIN_SCOPE_STRUCT: return MATCHES(EVERYWHERE, name);
    case PLUGIN_SCOPE_PARAMETERS: return MATCHES(AS_PARAMETER, name);
    }
    return false;
}

bool plugin_is_unportable(const char *name) {
    return MATCHES(UNPORTABLE, name);
}

bool plugin_is_reserved_in_client(const char *name) {
    return plugin_is_reserved(name, PLUGIN_SCOPE_FILE) || plugin_is_unportable(name) ||
           MATCHES(IN_CLIENTS, name);
}

/* C11 allows most characters beyond ASCII. These are the spaces, punctuation and symbols that it does
 * not allow. */
static bool is_symbol(uint32_t code) {
    static const uint32_t RANGES[][2] = {
        {0x80, 0xa9},     {0xab, 0xb1},     {0xb6, 0xb6},     {0xbb, 0xbb},     {0xbf, 0xbf},
        {0xd7, 0xd7},     {0xf7, 0xf7},     {0x1680, 0x1680}, {0x2000, 0x206f}, {0x2190, 0x245f},
        {0x2500, 0x2775}, {0x2794, 0x2bff}, {0x2e00, 0x2e7f}, {0x3000, 0x3003}, {0x3008, 0x3020},
        {0xe000, 0xf8ff}, {0xfffe, 0xffff}};
    for (size_t i = 0; i < sizeof RANGES / sizeof RANGES[0]; i++)
        if (code >= RANGES[i][0] && code <= RANGES[i][1])
            return true;
    return false;
}

bool plugin_fits_identifier(const char *text) {
    for (const unsigned char *c = (const unsigned char *)text; *c != '\0';) {
        uint32_t more = *c >= 0xf0 ? 3 : *c >= 0xe0 ? 2 : *c >= 0xc2 ? 1 : 0;
        if (more == 0) {
            if (*c >= 0x80 || (!isalnum(*c) && *c != '_' && *c != '$'))
                return false;
            c++;
            continue;
        }
        uint32_t code = *c++ & (0x3fU >> more);
        for (; more > 0; more--) {
            if ((*c & 0xc0) != 0x80)
                return false;
            code = code << 6 | (*c++ & 0x3fU);
        }
        if (is_symbol(code))
            return false;
    }
    return true;
}
