/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet completion bash|zsh|fish`: a script that makes the shell run `zmqnet completion words --
 * WORD...`, which prints the completions of the last word. If there are none, the shell completes
 * file names.
 */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "service/operator.h"
#include "tools/cli/command.h"
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"

static const struct {
    const char *shell, *script;
} scripts[] = {
    {"bash",
     "_zmqnet() {\n"
     "    mapfile -t COMPREPLY < <(zmqnet completion words -- \"${COMP_WORDS[@]:1:COMP_CWORD}\")\n"
     "}\n"
     "complete -o default -F _zmqnet zmqnet\n"},
    {"zsh",
     "#compdef zmqnet\n"
     "_zmqnet() {\n"
     "    local -a offered=(\"${(@f)$(zmqnet completion words -- \"${(@)words[2,CURRENT]}\")}\")\n"
     "    [[ -n $offered ]] && compadd -a offered || _files\n"
     "}\n"
     "if [[ ${funcstack[1]} == _zmqnet ]]; then _zmqnet; else compdef _zmqnet zmqnet; fi\n"},
    {"fish", "complete -c zmqnet -a '(zmqnet completion words -- (commandline -opc)[2..] "
             "(commandline -ct))'\n"},
};

static void offer(const char *word, const char *typed, struct zn_text *out)
{
    if (strncmp(word, typed, strlen(typed)) == 0)
        zn_text_printf(out, "%s\n", word);
}

static void offer_options(enum zn_verb verb, const char *typed, struct zn_text *out)
{
    for (size_t i = 0; i < zn_option_rows_n; i++) {
        const struct zn_option *row = &zn_option_rows[i];
        char word[64];
        snprintf(word, sizeof word, "--%s", row->name);
        bool of_verb = verb < ZN_VERBS_N && (row->verbs & 1u << verb);
        if (of_verb || row->verbs == ZN_EVERY_VERB)
            offer(word, typed, out);
    }
}

/* The option that this word names, if the next word is its value; NULL: none. */
static const struct zn_option *wants_value(const char *word)
{
    for (size_t i = 0; i < zn_option_rows_n && word[0] == '-'; i++) {
        const struct zn_option *row = &zn_option_rows[i];
        bool is_long = word[1] == '-' && strcmp(word + 2, row->name) == 0;
        bool is_short = word[1] == row->letter && word[1] != '\0' && word[2] == '\0';
        if ((is_long || is_short) && row->values != NULL)
            return row;
    }
    return NULL;
}

static void offer_words(char *const words[], int n, struct zn_text *out)
{
    assert(n > 0);
    const char *typed = words[n - 1];
    const char *before = n > 1 ? words[n - 2] : "";
    enum zn_verb verb = ZN_VERBS_N;
    for (int i = 0; i < n - 1 && verb == ZN_VERBS_N; i++)
        verb = zn_verb_find(words[i]);
    /* For bash '=' is a word. */
    if (strcmp(typed, "=") == 0)
        typed = "";
    else if (strcmp(before, "=") == 0 && n > 2)
        before = words[n - 3];
    const struct zn_option *option = wants_value(before);
    if (option != NULL && option->kind == ZN_OPTION_QUORUM) {
        offer("all", typed, out);
        offer("majority", typed, out);
    } else if (option != NULL && option->offset == offsetof(struct zn_options, state)) {
        for (enum zmqnet_work_state state = 0; state <= ZMQNET_WORK_ANY; state++)
            offer(zn_operator_state_name(state), typed, out);
    } else if (option == NULL && typed[0] == '-') {
        offer_options(verb, typed, out);
    } else if (option == NULL && (verb == ZN_VERBS_N || verb == ZN_VERB_help)) {
        for (size_t v = 0; v < ZN_VERBS_N; v++)
            offer(zn_verbs[v].name, typed, out);
    }
}

int zn_cmd_completion(const struct zn_options *o)
{
    struct zn_text out = {0};
    if (strcmp(o->args[0], "words") == 0 && o->args_n > 1) {
        offer_words(o->args + 1, o->args_n - 1, &out);
        zn_output_text(&out);
        return 0;
    }
    for (size_t i = 0; i < sizeof scripts / sizeof scripts[0]; i++) {
        if (strcmp(o->args[0], scripts[i].shell) != 0)
            continue;
        zn_text_add(&out, scripts[i].script);
        zn_output_page(&out, o->json);
        return 0;
    }
    zn_command_fail(o, ZN_PROBLEM_USAGE, "",
                    "there is no completion script for %s. Choose one of %s", o->args[0],
                    zn_verbs[ZN_VERB_completion].args);
}
