/* completion: scripts for bash, zsh and fish. Each script first finds the command on the line, skipping
 * flags and their values, and then offers what the command table lists for it. */
#include <string.h>

#include "ctl/ctl_help.h"

#define NAME_BYTES 64

enum shell { BASH, ZSH, FISH };

/* Whether the command is the first one with its first word, which is copied to ret_word. */
static bool has_new_first_word(const struct ctl_command *command, char ret_word[NAME_BYTES]) {
    snprintf(ret_word, NAME_BYTES, "%.*s", (int)strcspn(command->name, " "), command->name);
    return command == ctl_commands || !ctl_command_in_family(command - 1, ret_word);
}

static void print_families(const char *separator) {
    char word[NAME_BYTES];
    for (const struct ctl_command *command = ctl_commands; command->name; command++)
        if (has_new_first_word(command, word) && ctl_command_is_family(word))
            printf("%s%s", separator, word);
}

static void print_flags_with_values(const char *separator) {
    const char *before = "";
    for (const struct ctl_flag *flag = ctl_flags; flag->name; flag++)
        if (flag->value) {
            printf("%s%s", before, flag->name);
            before = separator;
        }
}

/* Prints the first sentence of `text` for use between single quotes. */
static void print_description(enum shell shell, const char *text) {
    for (; *text && !(text[0] == '.' && (text[1] == ' ' || !text[1])); text++)
        if (*text == '\'')
            fputs(shell == FISH ? "\\'" : "'\\''", stdout);
        else if (*text != '`')
            putchar(*text);
}

static bool takes_file(const struct ctl_flag *flag) {
    return flag->value && (!strcmp(flag->value, "FILE") || !strcmp(flag->value, "DIR"));
}

/* ---- candidates; `context` is the command or family on the line, or "" ---- */

static void begin_context(enum shell shell, const char *context) {
    if (shell != FISH)
        printf("    '%s')\n", context);
}

static void end_context(enum shell shell) {
    if (shell != FISH)
        printf("        ;;\n");
}

static void offer(enum shell shell, const char *context, const char *word, const char *text) {
    const char *array = word[0] == '-' ? "flags" : "names";
    switch (shell) {
    case BASH: printf("        %s+=(%s)\n", array, word); return;
    case ZSH: printf("        %s+=('%s:", array, word); break;
    case FISH:
        printf("complete -c maroonctl -n '__maroonctl_at \"%s\"' -a %s -d '", context, word);
        break;
    }
    print_description(shell, text);
    puts(shell == ZSH ? "')" : "'");
}

static void offer_flag(enum shell shell, const char *context, const struct ctl_flag *flag,
                       const char *text) {
    if (shell != FISH) {
        offer(shell, context, flag->name, text);
        return;
    }
    printf("complete -c maroonctl -n '__maroonctl_at \"%s\"' -l %s%s", context, flag->name + 2,
           takes_file(flag) ? " -r -F"
           : flag->value    ? " -x"
                            : "");
    if (flag->choices)
        printf(" -a '%s'", flag->choices);
    printf(" -d '");
    print_description(shell, text);
    puts("'");
}

static void offer_first_words(enum shell shell) {
    char word[NAME_BYTES];
    begin_context(shell, "");
    for (const struct ctl_command *command = ctl_commands; command->name; command++)
        if (has_new_first_word(command, word))
            offer(shell, "", word,
                  ctl_command_is_family(word) ? "Group of commands" : command->summary);
    for (const struct ctl_flag *flag = ctl_flags; flag->name; flag++)
        if (flag->set & (CTL_SET_NODES | CTL_SET_GLOBAL))
            offer_flag(shell, "", flag, flag->text);
    end_context(shell);
}

static void offer_subcommands(enum shell shell, const char *family) {
    begin_context(shell, family);
    for (const struct ctl_command *command = ctl_commands; command->name; command++)
        if (ctl_command_in_family(command, family))
            offer(shell, family, ctl_command_in_family(command, family), command->summary);
    end_context(shell);
}

static void offer_arguments(enum shell shell, const struct ctl_command *command) {
    begin_context(shell, command->name);
    for (const struct ctl_flag *flag = ctl_flags; flag->name; flag++)
        if (ctl_command_flag_text(command, flag))
            offer_flag(shell, command->name, flag, ctl_command_flag_text(command, flag));
    if (command->choices && shell == FISH)
        printf("complete -c maroonctl -n '__maroonctl_at \"%s\"' -a '%s'\n", command->name,
               command->choices);
    else if (command->choices)
        printf("        names=(%s)\n", command->choices);
    if (command->takes_paths && shell == FISH)
        printf("complete -c maroonctl -n '__maroonctl_at \"%s\"' -F\n", command->name);
    else if (command->takes_paths)
        printf("        files=1\n");
    end_context(shell);
}

static void offer_all(enum shell shell) {
    char word[NAME_BYTES];
    offer_first_words(shell);
    for (const struct ctl_command *command = ctl_commands; command->name; command++) {
        if (has_new_first_word(command, word) && ctl_command_is_family(word))
            offer_subcommands(shell, word);
        offer_arguments(shell, command);
    }
}

/* ---- scripts ---- */

/* Shell code for bash and zsh. From the array `before`, the words left of the cursor, it sets the arrays
 * `names` and `flags`, and `files` if paths are candidates too. */
static void print_candidates(enum shell shell) {
    printf("    local word context= pending= files=\n"
           "    local -a names=() flags=()\n"
           "    for word in \"${before[@]}\"; do\n"
           "        if [[ -n $pending ]]; then pending=; continue; fi\n"
           "        case $word in\n"
           "        ");
    print_flags_with_values("|");
    printf(") pending=$word ;;\n"
           "        -*|help) ;;\n"
           "        *) case $context in ''");
    print_families("|");
    printf(") context=${context:+$context }$word ;; esac ;;\n"
           "        esac\n"
           "    done\n"
           "    case ${pending:-$context} in\n");
    for (const struct ctl_flag *flag = ctl_flags; flag->name; flag++)
        if (flag->choices)
            printf("    %s) names=(%s) ;;\n", flag->name, flag->choices);
        else if (takes_file(flag))
            printf("    %s) files=1 ;;\n", flag->name);
    offer_all(shell);
    printf("    esac\n");
}

static void print_bash(void) {
    printf("# bash completion for maroonctl, generated by `maroonctl completion bash`.\n"
           "_maroonctl() {\n"
           "    # COMP_WORDS is split at colons, which addresses contain.\n"
           "    local line=${COMP_LINE:0:COMP_POINT}\n"
           "    local current=${line##*[[:space:]]}\n"
           "    local -a before\n"
           "    IFS=$' \\t' read -ra before <<<\"${line%%\"$current\"}\"\n"
           "    before=(\"${before[@]:1}\")\n"
           "    if [[ $current == --*=* ]]; then before+=(\"${current%%%%=*}\"); "
           "current=${current#*=}; fi\n");
    print_candidates(BASH);
    printf("    if [[ $current == -* ]]; then names=(\"${flags[@]}\"); files=; fi\n"
           "    COMPREPLY=()\n"
           "    for word in \"${names[@]}\"; do\n"
           "        if [[ $word == \"$current\"* ]]; then COMPREPLY+=(\"$word\"); fi\n"
           "    done\n"
           "    if [[ -n $files ]]; then compopt -o default; fi\n"
           "}\n"
           "complete -F _maroonctl maroonctl\n");
}

static void print_zsh(void) {
    printf("#compdef maroonctl\n"
           "# zsh completion for maroonctl, generated by `maroonctl completion zsh`.\n"
           "_maroonctl() {\n"
           "    local -a before=(\"${(@)words[2,CURRENT-1]}\")\n"
           "    if compset -P '--*='; then before+=(\"${IPREFIX%%=}\"); fi\n");
    print_candidates(ZSH);
    printf("    if [[ $PREFIX == -* ]]; then _describe flag flags\n"
           "    elif [[ -n $files ]]; then _files\n"
           "    else _describe argument names\n"
           "    fi\n"
           "}\n"
           "if [[ $funcstack[1] == _maroonctl ]]; then _maroonctl \"$@\"; else compdef _maroonctl "
           "maroonctl; fi\n");
}

static void print_fish(void) {
    printf("# fish completion for maroonctl, generated by `maroonctl completion fish`.\n"
           "function __maroonctl_at\n"
           "    set -l context\n"
           "    set -l pending\n"
           "    for word in (commandline -opc)[2..]\n"
           "        if test -n \"$pending\"\n"
           "            set pending\n"
           "        else if contains -- $word ");
    print_flags_with_values(" ");
    printf("\n"
           "            set pending $word\n"
           "        else if not string match -qr -- '^(-|help$)' $word; and contains -- "
           "\"$context\" ''");
    print_families(" ");
    printf("\n"
           "            set -a context $word\n"
           "        end\n"
           "    end\n"
           "    test \"$context\" = \"$argv[1]\"\n"
           "end\n"
           "complete -c maroonctl -f\n");
    offer_all(FISH);
}

int ctl_completion(const struct ctl_options *options) {
    const char *shell = options->words[1];
    if (!strcmp(shell, "bash"))
        print_bash();
    else if (!strcmp(shell, "zsh"))
        print_zsh();
    else if (!strcmp(shell, "fish"))
        print_fish();
    else
        return ctl_command_misused(options->command, "unsupported shell");
    return 0;
}
