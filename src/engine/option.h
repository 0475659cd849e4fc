/* SPDX-License-Identifier: Apache-2.0 */
/* How a kind of operation appears on the command line and in the HTTP API. These are constant
 * descriptions: cli/ and api/ turn them into commands, help, completion and routes. */
#pragma once

#include <string.h>

#include "base/err.h"
#include "base/json.h"
#include "base/str.h"
#include "engine/kind.h"
#include "obs/log.h"

enum dr_option_type {
    DR_OPT_FLAG, /* no value */
    DR_OPT_TEXT,
    DR_OPT_NAME, /* one of a list; "-" reads the list from standard input */
    DR_OPT_JSON,
    DR_OPT_QUERY, /* JSON; other text goes into the job as a string, for dr_request_read_query */
    DR_OPT_U64,   /* "5000", "10k" */
    DR_OPT_SIZE,  /* bytes: "4MB" */
    DR_OPT_I64,
    DR_OPT_REAL,            /* 0 or more */
    DR_OPT_DURATION,        /* "30d", "2h", plain seconds */
    DR_OPT_SIGNED_DURATION, /* the same, and "-1h" */
    DR_OPT_DAYS,            /* "2w", plain days */
    DR_OPT_MS,              /* "2s", plain milliseconds */
};

/* Properties of a job key. */
enum dr_key_trait : uint32_t {
    /* What its value touches (management/access/README.md). Without one of these it needs `admin`.
     */
    DR_KEY_PLAIN = 1 << 0, /* nothing */
    DR_KEY_URL = 1 << 1,
    DR_KEY_FILE = 1 << 2,
    DR_KEY_LOG = 1 << 3,

    DR_KEY_HASHED = 1 << 4,    /* the steps refer to it, so dr_plan_hash_keys covers it */
    DR_KEY_NAMES = 1 << 5,     /* a space around a value is probably a mistake */
    DR_KEY_IN_TARGET = 1 << 6, /* not shown in a confirmation, which would not hide a password */
    DR_KEY_METHOD = 1 << 7,    /* says how or whether items go, not which; counts omit it */
    DR_KEY_READ = 1 << 8,      /* dr_request_read_other_keys reads it into its field */

    DR_KEY_SELECTS = DR_KEY_PLAIN | DR_KEY_HASHED,
    DR_KEY_TARGET = DR_KEY_PLAIN | DR_KEY_NAMES | DR_KEY_IN_TARGET,
};

/* The edit of a key that cannot widen a policy. Any other edit needs approval. */
enum dr_edit {
    DR_EDIT_NONE,
    DR_EDIT_ANY,
    DR_EDIT_SAME_DATABASE, /* another URL of the same database */
    DR_EDIT_MORE_MEMBERS,
    DR_EDIT_FEWER_MEMBERS,
    DR_EDIT_MORE_ITEMS,
    DR_EDIT_FEWER_ITEMS,
    DR_EDIT_LONGER,
    DR_EDIT_TURN_ON,
    DR_EDIT_TURN_OFF,
};

/* A table of options ends with a zeroed entry. */
struct dr_option {
    const char *name;  /* without dashes; the same on the command line and in the HTTP API */
    const char *value; /* placeholder in the help; NULL for a flag */
    const char *help;
    enum dr_option_type type;
    bool is_hidden; /* the kind refuses it, with a reason */
    bool is_many;   /* may be repeated; its values become a list */
    bool is_required;
    bool is_required_unless_sharded; /* the catalog knows where a sharded table is */
    bool is_url;                     /* hidden from the process list when it holds a password */
    /* An empty value means "none". Elsewhere it stays in the list and is refused: an unset shell
     * variable must not widen what is erased. */
    bool skips_empty;
    /* Behaves like Python's optparse: a unique prefix of the name is enough, the last value wins,
     * and an empty value is ignored. */
    bool is_optparse;
    bool is_question; /* read only by the form's `answer` */

    /* About its key; see key.h. For "older_than.age" they are about "older_than". */
    unsigned shown;  /* its rank among the keys that status and confirmations show; 0: not shown */
    unsigned traits; /* of enum dr_key_trait */
    enum dr_edit safe_edit;
    const char *key;   /* in the job: "where", or "tuning.rate"; NULL: the option sets no key */
    size_t at;         /* with DR_KEY_READ: the offset of its field in r->details */
    uint64_t min, max; /* with DR_KEY_READ: the bounds of a number */
};

/* Help and the web page show the common options first. */
enum dr_option_rank { DR_OPTION_COMMON, DR_OPTION_RARE, DR_OPTION_TUNING, DR_OPTION_RANKS };
enum dr_option_rank dr_option_rank_of(const struct dr_option *option);

/* A job that is being built from a command line. */
struct dr_draft {
    json_t *job;    /* holds the kind and every option that names a key */
    json_t *given;  /* the value of every option that was given, by the option's name */
    json_t *config; /* the file of --config, for a form that reads one; else NULL */
    bool is_dry_run;
    const char *log_file; /* borrowed from `config`; NULL: drover's own log */
    enum dr_log_level log_level;
    bool is_log_level_given;
};

/* An HTTP route that starts a job. The job is a section of drover's configuration, which names the
 * store, plus the {id} of the path and the keys of the body. Lists end with NULL. */
struct dr_form_route {
    const char *method, *path;
    const char *name;                    /* operationId */
    const char *other_path, *other_name; /* the same route once more; may be NULL */
    /* That one serves existing clients: it needs no body, and this key is true by default. */
    const char *other_flag;
    const char *config_key; /* the section */
    const char *id_key;     /* gets a list with the {id} */
    const char *const *body_keys;
    /* Refused in the section, where they would change every job without the sender seeing it. */
    const char *const *sender_keys;
    bool allows_scan; /* the default of "allow_scan" */
};

/* The short form of a kind: a command that builds a job from its options and runs it. */
struct dr_form {
    const char *command; /* one or two words */
    const char *summary; /* one line, no full stop */
    const char *help;
    const struct dr_option *options;
    const char *name_key;  /* the job's key for a NAME after the command; NULL: it takes none */
    const char *name_word; /* what the help calls it instead of NAME, or NULL */
    const char *title;     /* announces the start and end of a run under this name; may be NULL */
    bool takes_words;      /* instead of one NAME, any number of them, as a list */
    bool reads_config; /* --config names a file for `finish`, in place of the required options */
    bool is_detached;  /* with --server, prints the operation's number instead of following it */
    /* Does what the table cannot express. It may also change the job's kind. May be NULL. */
    enum dr_code (*finish)(struct dr_draft *draft, struct dr_err *err);
    const struct dr_form_route *route; /* may be NULL */
    /* On the command line, after `finish`: answers options that ask a question instead of starting
     * a job, as JSON and as text. Leaves *out NULL if the job is to run. Blocks. May be NULL. */
    enum dr_code (*answer)(const struct dr_draft *draft, json_t **out, struct dr_str *text_out,
                           struct dr_err *err);
};

/* Whether COLUMN=VALUE words after its NAME give the job's filter. */
static inline bool dr_form_takes_match(const struct dr_form *form)
{
    return form->name_word != nullptr && strstr(form->name_word, "COLUMN=VALUE") != nullptr;
}

/* Whether it takes several words in place of NAME. */
static inline bool dr_form_takes_list(const struct dr_form *form)
{
    return form->takes_words && form->name_word != nullptr &&
           strstr(form->name_word, "...") != nullptr;
}

static inline const struct dr_form_route *dr_kind_route(const struct dr_kind *kind)
{
    return kind->form != nullptr ? kind->form->route : nullptr;
}
