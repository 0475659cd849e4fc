/* SPDX-License-Identifier: Apache-2.0 */
/* Removes secrets from a program's standard error. The known ones go first, then whatever is named
 * or shaped like one. The text is shortened last, so that a cut cannot leave half a secret. */
#include "base/complaint.h"

#include <ctype.h>
#include <string.h>

#include "base/secret.h"
#include "base/str.h"
#include "base/text.h"
#include "base/unicode.h"

constexpr size_t STARS_BYTES = 3;
constexpr size_t RANDOM_BYTES_MIN = 20;
constexpr int RANDOM_CHANGES_MIN = 4;
constexpr size_t VARIABLE_BYTES_MIN = 6;

static const char blanks[] = " \t\r\n";

/* Replaces `bytes` at `at` with stars, and returns what follows them. */
static char *put_stars(char *at, size_t bytes)
{
    const size_t stars = bytes < STARS_BYTES ? bytes : STARS_BYTES;
    memmove(at + stars, at + bytes, strlen(at + bytes) + 1);
    memset(at, '*', stars);
    return at + stars;
}

static void hide_bytes(char *text, const char *secret, size_t bytes)
{
    if (bytes < STARS_BYTES) {
        return;
    }
    char *at = memmem(text, strlen(text), secret, bytes);
    while (at != nullptr) {
        at = put_stars(at, bytes);
        at = memmem(at, strlen(at), secret, bytes);
    }
}

void dr_complaint_hide(char *text, const char *secret)
{
    if (secret != nullptr) {
        hide_bytes(text, secret, strlen(secret));
    }
}

static void hide_pieces(char *text, const char *secrets, const char *separators)
{
    while (*secrets != '\0') {
        const size_t bytes = strcspn(secrets, separators);
        hide_bytes(text, secrets, bytes);
        secrets += bytes;
        secrets += strspn(secrets, separators);
    }
}

/* Whether the name that ends at `end` is that of a secret, as VAULT_TOKEN and --password are. */
static bool ends_like_secret(const char *begin, const char *end)
{
    static const char *const endings[] = {"password",   "passwd",    "pass",  "pwd", "phrase",
                                          "secret",     "secret_id", "token", "key", "auth",
                                          "credential", "signature", "pw"};
    for (size_t i = 0; i < sizeof endings / sizeof endings[0]; i++) {
        const size_t bytes = strlen(endings[i]);
        if ((size_t)(end - begin) >= bytes && strncasecmp(end - bytes, endings[i], bytes) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_secret_option(const char *word, size_t bytes)
{
    return word[0] == '-' && ends_like_secret(word, word + bytes);
}

/* The value of NAME=VALUE if the name is that of a secret, as DB_PASSWORD_PROD is too; or else "".
 */
static const char *secret_value(const char *setting)
{
    static const char *const words[] = {"passw", "secret", "token"};
    const char *equals = strchr(setting, '=');
    if (equals == nullptr) {
        return "";
    }
    bool is_secret = ends_like_secret(setting, equals);
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        const char *found = strcasestr(setting, words[i]);
        is_secret |= found != nullptr && found < equals && equals[1] != '/';
    }
    return is_secret ? equals + 1 : "";
}

static void hide_given(char *text, const json_t *arguments, char *const *variables)
{
    const char *previous = "";
    DR_JSON_EACH (item, arguments) {
        const char *argument = json_string_value(item);
        if (is_secret_option(previous, strlen(previous)) || strcmp(previous, "-p") == 0) {
            dr_complaint_hide(text, argument);
        }
        dr_complaint_hide(text, secret_value(argument));
        previous = argument;
    }
    for (; *variables != nullptr; variables++) {
        const char *value = secret_value(*variables);
        const bool is_path = value[0] == '/' && strstr(*variables, "PWD=/") != nullptr;
        if (strlen(value) >= VARIABLE_BYTES_MIN && !is_path) {
            dr_complaint_hide(text, value);
        }
    }
}

/* Hides the value at `at`, with its quotes, and returns what follows it. */
static char *hide_value(char *at)
{
    at += strspn(at, " \t");
    if (*at == '"' || *at == '\'') {
        const char ends[] = {*at, '\n', '\0'};
        const size_t bytes = 1 + strcspn(at + 1, ends);
        return put_stars(at, bytes + (at[bytes] == *at));
    }
    return put_stars(at, strcspn(at, blanks));
}

/* As after the colon of "cannot renew the token: permission denied". */
static bool is_sentence(const char *at)
{
    size_t letters = 0;
    while (at[0] == ' ' && isalpha((unsigned char)at[1 + letters])) {
        letters++;
    }
    return letters > 0 && at[1 + letters] == ' ' && isalpha((unsigned char)at[2 + letters]);
}

/* NAME=VALUE, NAME: VALUE and "NAME": "VALUE". */
static void hide_assigned(char *text)
{
    for (char *at = strpbrk(text, "=:"); at != nullptr; at = strpbrk(at, "=:")) {
        const char *name_end = at;
        while (name_end > text && strchr("\"' ", name_end[-1]) != nullptr) {
            name_end--;
        }
        const bool is_prose = *at == ':' && is_sentence(at + 1);
        at++;
        if (!is_prose && ends_like_secret(text, name_end)) {
            at = hide_value(at);
        }
    }
}

/* --password VALUE and Bearer VALUE. */
static void hide_announced(char *text)
{
    for (char *at = text; *at != '\0'; at += strspn(at, blanks)) {
        const size_t bytes = strcspn(at, blanks);
        const bool announces = is_secret_option(at, bytes) || strncmp(at, "Bearer ", 7) == 0 ||
                               strncmp(at, "Basic ", 6) == 0;
        at += bytes;
        if (announces) {
            at = hide_value(at);
        }
    }
}

/* A token changes often between letters and digits, or has capitals without small letters between
 * them. Names such as ExpiredTokenException have neither. */
static bool looks_random(const char *word, size_t bytes)
{
    unsigned changes = 0;
    for (size_t i = 1; i < bytes; i++) {
        const unsigned char before = (unsigned char)word[i - 1];
        const unsigned char here = (unsigned char)word[i];
        changes += (isdigit(before) && isalpha(here)) || (isalpha(before) && isdigit(here)) ||
                   (isupper(before) && isupper(here) && islower((unsigned char)word[i + 1]));
    }
    return bytes >= RANDOM_BYTES_MIN && changes >= RANDOM_CHANGES_MIN;
}

static void hide_random(char *text)
{
    for (char *at = text; *at != '\0';) {
        size_t bytes = 0;
        while (isalnum((unsigned char)at[bytes]) ||
               (at[bytes] != '\0' && strchr("+/_-%", at[bytes]) != nullptr)) {
            bytes++;
        }
        if (looks_random(at, bytes)) {
            at = put_stars(at, bytes);
        } else {
            at += bytes > 0 ? bytes : 1;
        }
    }
}

/* Colours would separate a name from its value. */
static void remove_colours(char *text)
{
    for (char *at = strstr(text, "\033["); at != nullptr; at = strstr(at, "\033[")) {
        const char *rest = at + 2 + strspn(at + 2, "0123456789;");
        rest += *rest != '\0';
        memmove(at, rest, strlen(rest) + 1);
    }
}

/* A shell's `set -x` prints each command with its values, in lines that begin with "+ " or "++ ".
 */
static void remove_traces(char *text)
{
    char *kept = text;
    for (const char *line = text; *line != '\0';) {
        const size_t depth = strspn(line, "+");
        size_t bytes = strcspn(line, "\n");
        bytes += line[bytes] == '\n';
        if (depth == 0 || line[depth] != ' ') {
            memmove(kept, line, bytes);
            kept += bytes;
        }
        line += bytes;
    }
    explicit_bzero(kept, strlen(kept));
}

/* Single blanks between the words, and only valid UTF-8. */
static char *join_words(const char *text)
{
    struct dr_str line = {};
    bool needs_blank = false;
    for (; *text != '\0'; text++) {
        if ((unsigned char)*text <= ' ' || *text == 0x7f) {
            needs_blank = line.len > 0;
            continue;
        }
        if (needs_blank) {
            dr_str_addc(&line, ' ');
        }
        dr_str_addc(&line, *text);
        needs_blank = false;
    }
    for (size_t at = 0; at < line.len; at++) {
        at += dr_unicode_valid_bytes(line.data + at, line.len - at);
        if (at < line.len) {
            line.data[at] = '?';
        }
    }
    return dr_str_take(&line);
}

/* Programs and their tracebacks give the reason last. */
static char *copy_end(const char *line)
{
    static const char dots[] = "...";
    const size_t bytes = strlen(line);
    if (bytes <= DR_COMPLAINT_BYTES_MAX) {
        return dr_strdup(line);
    }
    const char *end = line + bytes - DR_COMPLAINT_BYTES_MAX + strlen(dots);
    return dr_asprintf("%s%s", dots, strchrnul(end, ' '));
}

char *dr_complaint_clean(const char *text, const char *output, const json_t *arguments,
                         char *const *variables)
{
    DR_AUTO(secret) char *copy = dr_strdup(text);
    remove_colours(copy);
    remove_traces(copy);
    hide_pieces(copy, output, "\r\n");
    hide_given(copy, arguments, variables);
    hide_announced(copy);
    hide_assigned(copy);
    hide_pieces(copy, output, " \t\r\n\"',{}");
    const size_t room = 2 * strlen(copy) + 1;
    DR_AUTO(secret) char *hidden = dr_secret_hide(copy, strlen(copy), dr_malloc(room), room);
    hide_random(hidden);
    DR_AUTO(secret) char *line = join_words(hidden);
    return copy_end(line);
}
