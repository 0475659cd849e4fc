/* SPDX-License-Identifier: Apache-2.0 */
/* Reads S3's XML into a tree, with expat. Any thread. */
#include <expat.h>
#include <limits.h>
#include <string.h>

#include "net/s3/s3_private.h"

struct builder {
    XML_Parser parser;
    struct dr_arena *arena;
    struct s3_xml *open;     /* the innermost element that has not ended */
    struct s3_xml *previous; /* its last child; in the end, the root */
    struct dr_str text;
    bool has_failed;
};

static void give_up(struct builder *b)
{
    b->has_failed = true;
    (void)XML_StopParser(b->parser, XML_FALSE);
}

static void begin_element(void *arg, const char *name, const char **attributes)
{
    struct builder *b = arg;
    struct s3_xml *element = dr_arena_alloc(b->arena, sizeof *element);
    const char *copy = dr_arena_strdup(b->arena, name);
    *element = (struct s3_xml){.name = copy, .parent = b->open};
    if (b->previous != nullptr) {
        b->previous->next = element;
    } else if (b->open != nullptr) {
        b->open->child = element;
    }
    b->open = element;
    b->previous = nullptr;
    dr_str_clear(&b->text);
}

static void add_text(void *arg, const char *text, int bytes)
{
    dr_str_addn(&((struct builder *)arg)->text, text, (size_t)bytes);
}

static void end_element(void *arg, const char *name)
{
    struct builder *b = arg;
    const char *text = dr_arena_strdup(b->arena, dr_str_text(&b->text));
    if (b->has_failed) {
        give_up(b);
        return;
    }
    b->open->text = text;
    b->previous = b->open;
    b->open = b->open->parent;
    dr_str_clear(&b->text);
}

const struct s3_xml *s3_xml_parse(struct dr_arena *arena, const char *text, size_t bytes)
{
    if (text == nullptr || bytes > INT_MAX) {
        return nullptr;
    }
    /* S3 sends spaces to keep a slow request alive, and XML allows none before its declaration. */
    const size_t spaces = strspn(text, " \t\r\n");
    struct builder b = {.parser = XML_ParserCreate(nullptr), .arena = arena};
    if (b.parser == nullptr) {
        return nullptr;
    }
    XML_SetUserData(b.parser, &b);
    XML_SetElementHandler(b.parser, begin_element, end_element);
    XML_SetCharacterDataHandler(b.parser, add_text);
    const bool is_whole =
        XML_Parse(b.parser, text + spaces, (int)(bytes - spaces), XML_TRUE) == XML_STATUS_OK;
    XML_ParserFree(b.parser);
    dr_str_fini(&b.text);
    return is_whole && !b.has_failed ? b.previous : nullptr;
}

bool s3_xml_is(const struct s3_xml *element, const char *name)
{
    return element != nullptr && strcmp(element->name, name) == 0;
}

const struct s3_xml *s3_xml_child(const struct s3_xml *parent, const char *name)
{
    const struct s3_xml *child = parent == nullptr ? nullptr : parent->child;
    while (child != nullptr && !s3_xml_is(child, name)) {
        child = child->next;
    }
    return child;
}

const char *s3_xml_text(const struct s3_xml *parent, const char *name)
{
    const struct s3_xml *child = s3_xml_child(parent, name);
    return child == nullptr ? "" : child->text;
}
