/* SPDX-License-Identifier: Apache-2.0 */
/* The one reader of SQL that users wrote. It gives a small tree: statements, clauses, tables with
 * their aliases, assignments, subqueries, calls and columns. Operators and constants stay tokens,
 * because the server judges expressions. Pure.
 *
 * The tree is right only for a text that the server accepts. Any text gets a tree or an error. */
#pragma once

#include "base/mem.h"
#include "sql/text/dialect.h"
#include "sql/text/sqltext.h"

constexpr int DR_SYNTAX_DEPTH_MAX = 200;
constexpr int DR_NO_TOKEN = -1;

/* Each line names the node's children, in the order of the text. Those in brackets may be absent.
 */
enum dr_node_kind {
    DR_NODE_UNKNOWN, /* not understood. It has no children, and nothing is proven about it. */

    DR_NODE_UPDATE, /* [WITH] TABLES SET [FROM] [WHERE] [RETURNING] [ORDER] [LIMIT] */
    DR_NODE_DELETE, /* [WITH] [TARGETS] TABLES [FROM] [WHERE] [RETURNING] [ORDER] [LIMIT] */
    /* [WITH], then a SELECT, VALUES or QUERY for each side of a UNION, EXCEPT or INTERSECT, and
     * [ORDER] [LIMIT] [LOCK]. It does not include its own parentheses. */
    DR_NODE_QUERY,
    DR_NODE_SELECT, /* [DISTINCT_ON] ITEMS [FROM] [WHERE] [GROUP] [HAVING] [WINDOW] */
    DR_NODE_VALUES, /* an expression for each row */

    /* Clauses. They do not include their keywords. */
    DR_NODE_WITH,      /* CTE... */
    DR_NODE_TARGETS,   /* TABLE...: the names in MySQL's DELETE a, b FROM and DELETE FROM a USING */
    DR_NODE_TABLES,    /* TABLE...: the table that is changed, or in MySQL the whole join */
    DR_NODE_FROM,      /* TABLE...; also the USING of PostgreSQL's DELETE */
    DR_NODE_SET,       /* ASSIGNMENT... */
    DR_NODE_ITEMS,     /* ITEM... */
    DR_NODE_RETURNING, /* ITEM... */
    DR_NODE_WHERE,     /* an expression */
    DR_NODE_HAVING,    /* an expression */
    DR_NODE_ON,        /* an expression */
    DR_NODE_USING,     /* COLUMN... */
    DR_NODE_DISTINCT_ON, /* expressions */
    DR_NODE_GROUP,       /* expressions, with any WITH ROLLUP */
    DR_NODE_PARTITION,   /* expressions */
    DR_NODE_ORDER,       /* expressions, each with its direction */
    DR_NODE_LIMIT,       /* expressions. It includes LIMIT, OFFSET and FETCH. */
    DR_NODE_LOCK,        /* no children. It includes FOR UPDATE, or the like. */
    DR_NODE_WINDOW,      /* an OVER for each definition */

    DR_NODE_CTE, /* a QUERY, UPDATE or DELETE. It has `name` and `columns`. */
    /* [QUERY, CALL, or the FROM of a join in parentheses] [ON or USING]. It has `join`, `alias` and
     * `columns`, and `name` if it is a table, view or CTE. It includes the words of its join. */
    DR_NODE_TABLE,
    DR_NODE_ASSIGNMENT, /* a COLUMN for each target, and then an expression */
    DR_NODE_ITEM,       /* an expression. It has `alias`. */

    /* An expression is one of these three. */
    DR_NODE_OR,   /* expressions; also for MySQL's XOR and || */
    DR_NODE_AND,  /* TERM... */
    DR_NODE_TERM, /* the operands below, without constants */

    DR_NODE_COLUMN,   /* It has `name`, which may be *. Some keywords, such as DAY, count too. */
    DR_NODE_VARIABLE, /* MySQL's @name. It has `name`. */
    DR_NODE_CALL,     /* expressions or a QUERY, then [OVER]. It has `name`. */
    DR_NODE_OVER,     /* [PARTITION] [ORDER]. It has `name` if it only names a window. */
    DR_NODE_LIST,     /* the expressions between parentheses or brackets, which it includes */
    DR_NODE_CASE,     /* expressions */
};

enum dr_join { DR_JOIN_COMMA, DR_JOIN_INNER, DR_JOIN_LEFT, DR_JOIN_RIGHT, DR_JOIN_FULL };

/* The numbers are positions of tokens. An absent one is DR_NO_TOKEN. */
struct dr_node {
    enum dr_node_kind kind;
    enum dr_join join;
    long from, upto;
    long name;    /* the last part of a name with dots */
    long alias;   /* without AS */
    long columns; /* the parenthesis that opens a list of names */
    bool is_natural, is_lateral, is_only;
    const struct dr_node *parent, *first, *last, *next;
};

struct dr_syntax {
    enum dr_dialect dialect;
    struct dr_arena *arena;
    struct dr_sql_token *token; /* they point into the text */
    long
        *end; /* for each token: the end of the parentheses, brackets or CASE it opens, or itself */
    long count;
    const struct dr_node *root;
    const char *text;
};

/* These read up to the first semicolon. The text is in a client's form, or checked. It must outlive
 * the tree, which lives in the arena. DR_INPUT if parentheses do not match, or nest too deeply.
 * Even then the tokens are there, with their parentheses paired, and the root is UNKNOWN. */

/* The root is an UPDATE, a DELETE, a QUERY or UNKNOWN. */
DR_MUST enum dr_code dr_syntax_read_statement(enum dr_dialect dialect, const char *text,
                                              struct dr_arena *a, struct dr_syntax *out,
                                              struct dr_err *err);
DR_MUST enum dr_code dr_syntax_read_expression(enum dr_dialect dialect, const char *text,
                                               struct dr_arena *a, struct dr_syntax *out,
                                               struct dr_err *err);
/* An expression, for a caller that needs only its tokens or can do with a root that is UNKNOWN. */
struct dr_syntax dr_syntax_of(enum dr_dialect dialect, const char *text, struct dr_arena *a);
/* What follows SET. The root is a SET. */
DR_MUST enum dr_code dr_syntax_read_assignments(enum dr_dialect dialect, const char *text,
                                                struct dr_arena *a, struct dr_syntax *out,
                                                struct dr_err *err);

/* ---- tokens; a position outside the text is an empty token ---- */

struct dr_sql_token dr_syntax_token(const struct dr_syntax *s, long i);
/* Whether the token is one of the words or signs. A word after a dot is a name, and never matches.
 */
bool dr_syntax_is(const struct dr_syntax *s, long i, const char *words);
/* Whether MySQL's := begins at the token. */
bool dr_syntax_is_colon_equals(const struct dr_syntax *s, long i);
/* The first of the words from `from` on that is not nested, or `upto`. */
long dr_syntax_find(const struct dr_syntax *s, long from, long upto, const char *words);
/* Without its quotes. PostgreSQL's unquoted names are put into small letters. */
const char *dr_syntax_name(const struct dr_syntax *s, long i);
bool dr_syntax_is_named(const struct dr_syntax *s, long i, const char *name);
/* The part of a name with dots before the one at `name`, or DR_NO_TOKEN. */
long dr_syntax_qualifier(const struct dr_syntax *s, long name);
/* Where a name begins with its qualifier: at that qualifier, or at `name` if it has none. */
long dr_syntax_qualified_from(const struct dr_syntax *s, long name);
/* As it was written, with any comments between the tokens. */
const char *dr_syntax_text(const struct dr_syntax *s, long from, long upto);
/* Appends the blanks and comments before a token, or with `count` those after the last one. */
void dr_syntax_add_gap(const struct dr_syntax *s, long i, struct dr_str *out);

/* ---- nodes; all of these accept NULL ---- */

/* The first child of that kind, or NULL. */
const struct dr_node *dr_node_child(const struct dr_node *n, enum dr_node_kind kind);
/* The nearest node of that kind above `n`, or NULL. */
const struct dr_node *dr_node_above(const struct dr_node *n, enum dr_node_kind kind);
/* The node after `n` among `top` and all below it, parents first; or NULL. */
const struct dr_node *dr_node_after(const struct dr_node *top, const struct dr_node *n);
/* The first node of that kind among `top` and all below it, or NULL. */
const struct dr_node *dr_node_find(const struct dr_node *top, enum dr_node_kind kind);
bool dr_node_contains(const struct dr_node *top, const struct dr_node *n);
/* An expression without the parentheses around it. */
const struct dr_node *dr_node_unwrap(const struct dr_syntax *s, const struct dr_node *expression);
/* The operand of that kind if the expression is nothing else, or NULL. */
const struct dr_node *dr_node_sole(const struct dr_syntax *s, const struct dr_node *expression,
                                   enum dr_node_kind kind);

/* Whether the expression is just "column = column". Its two children are then those. */
bool dr_node_equates_columns(const struct dr_syntax *s, const struct dr_node *expression);

#define DR_NODE_CHILDREN(n, of)                                                                    \
    for (const struct dr_node *(n) = (of) == nullptr ? nullptr : (of)->first; (n) != nullptr;      \
         (n) = (n)->next)
#define DR_NODE_ALL(n, top)                                                                        \
    for (const struct dr_node *(n) = (top); (n) != nullptr; (n) = dr_node_after(top, n))

struct dr_nodes {
    const struct dr_node **at;
    size_t count, room;
};
void dr_nodes_add(const struct dr_syntax *s, struct dr_nodes *list, const struct dr_node *n);
/* Appends the expressions between a condition's outer ANDs, also of those in parentheses. */
void dr_nodes_add_terms(const struct dr_syntax *s, struct dr_nodes *list,
                        const struct dr_node *condition);

/* ---- names ---- */

/* The token by which columns name a TABLE: its alias, or else its name. */
long dr_node_label(const struct dr_node *table);
/* The TABLE that a COLUMN's qualifier names. NULL if it has none, or the text has no such table. */
const struct dr_node *dr_node_table_of(const struct dr_syntax *s, const struct dr_node *column);
/* The CTE that a TABLE names, or NULL. */
const struct dr_node *dr_node_cte_of(const struct dr_syntax *s, const struct dr_node *table);
