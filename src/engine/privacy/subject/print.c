/* SPDX-License-Identifier: Apache-2.0 */
/* Shows the result of a search in a terminal, and as a page for the person. Pure. */
#include <string.h>

#include "base/clock.h"
#include "base/html.h"
#include "engine/plan/columns.h"
#include "engine/privacy/subject/subject.h"

constexpr int POSITIONS_SHOWN = 10;
constexpr size_t TEXT_BYTES = 40;

/* ---- the terminal ---- */

static bool fill_place(void *places, uint64_t row, struct dr_str *cell)
{
    static const char *const staying[] = {"held", "shared", "blocked"};
    const json_t *place = json_array_get(places, row);
    const char *database = dr_json_get_string(place, "database");
    dr_str_addf(&cell[0], "%s%s", *dr_json_get_string(place, "child_of") != '\0' ? "  " : "",
                dr_json_get_string(place, "place"));
    dr_str_add(&cell[1], dr_json_get_string(place, "store"));
    dr_str_addf(&cell[2], "%s%s%s", database, *database != '\0' ? "." : "",
                *dr_json_get_string(place, "table") != '\0' ? dr_json_get_string(place, "table")
                                                            : "-");
    if (dr_json_get_flag(place, "searched")) {
        dr_print_count(&cell[3], dr_json_get_count(place, "count"));
    } else {
        dr_str_addc(&cell[3], '-');
    }
    dr_str_add(&cell[4], dr_json_get_flag(place, "pending") ? "none until it is reviewed"
                                                            : dr_json_get_string(place, "action"));
    for (size_t i = 0; i < sizeof staying / sizeof staying[0]; i++) {
        if (dr_json_get_count(place, staying[i]) > 0) {
            dr_str_addf(&cell[4], ", %s ", staying[i]);
            dr_print_count(&cell[4], dr_json_get_count(place, staying[i]));
        }
    }
    dr_str_addf(&cell[4], "%s%s", *dr_json_get_string(place, "reason") != '\0' ? ": " : "",
                dr_json_get_string(place, "reason"));
    return true;
}

void dr_subject_print_places(const json_t *found, struct dr_str *out)
{
    static const struct dr_column columns[] = {{.head = "ENTRY"},
                                               {.head = "STORE"},
                                               {.head = "TABLE"},
                                               {.head = "ITEMS", .is_number = true},
                                               {.head = "ACTION", .is_prose = true}};
    json_t *places = json_object_get(found, "places");
    dr_print_columns(columns, sizeof columns / sizeof columns[0], json_array_size(places),
                     fill_place, places, out);
    DR_JSON_EACH (row, json_object_get(found, "outside")) {
        dr_str_addf(out, "%s is outside, and has no undo. Values that %s gets %s: %lld\n",
                    dr_json_get_string(row, "place"), dr_json_get_string(row, "party"),
                    dr_json_get_flag(row, "early") ? "right after the erasure"
                                                   : "after the undo period",
                    dr_json_get_integer(row, "values"));
    }
}

void dr_subject_print_not_found(const json_t *found, struct dr_str *out)
{
    const json_t *missing = json_object_get(found, "not_found");
    const size_t count = json_array_size(missing);
    if (count > 0 && dr_json_get_count(found, "people") == 1) {
        dr_str_add(out, "the person is in no entry of the map; check the spelling");
    } else if (count > 0) {
        dr_print_count(out, count);
        dr_str_add(out, " of the people are in no entry of the map; their positions in the list:");
        for (size_t i = 0; i < count && i < POSITIONS_SHOWN; i++) {
            dr_str_addf(out, "%s %" JSON_INTEGER_FORMAT, i > 0 ? "," : "",
                        json_integer_value(json_array_get(missing, i)));
        }
        dr_str_add(out, count > POSITIONS_SHOWN ? " and more" : "");
    }
}

/* ---- the page ---- */

static void add_value(const json_t *value, struct dr_str *out);

/* Extended JSON has {"$oid": "..."} and {"$date": {"$numberLong": "..."}}. */
static bool add_wrapped(const json_t *value, struct dr_str *out)
{
    char when[TEXT_BYTES];
    int64_t ms = 0;
    void *only = json_object_size(value) == 1 ? json_object_iter((json_t *)value) : nullptr;
    if (only == nullptr || json_object_iter_key(only)[0] != '$') {
        return false;
    }
    if (dr_parse_i64(dr_json_get_string(json_object_get(value, "$date"), "$numberLong"), &ms)) {
        dr_str_add(out, dr_wall_text(ms, when, sizeof when));
    } else {
        add_value(json_object_iter_value(only), out);
    }
    return true;
}

static void add_fields(const json_t *object, struct dr_str *out)
{
    dr_str_add(out, "<table>");
    DR_JSON_MEMBERS (key, value, object) {
        dr_str_add(out, "<tr>");
        dr_html_add(out, "th", key);
        dr_str_add(out, "<td>");
        add_value(value, out);
        dr_str_add(out, "</td></tr>");
    }
    dr_str_add(out, "</table>\n");
}

static void add_value(const json_t *value, struct dr_str *out)
{
    if (json_is_string(value)) {
        const char *end = json_string_value(value) + json_string_length(value);
        for (const char *at = json_string_value(value); at < end; at += strlen(at) + 1) {
            dr_html_add(out, "span", at); /* a text may hold NUL */
        }
    } else if (json_is_object(value)) {
        if (!add_wrapped(value, out)) {
            add_fields(value, out);
        }
    } else if (json_is_array(value)) {
        for (size_t i = 0; i < json_array_size(value); i++) {
            const json_t *entry = json_array_get(value, i);
            dr_str_add(out, i > 0 && !json_is_object(entry) ? ", " : "");
            add_value(entry, out);
        }
    } else if (!json_is_null(value)) {
        char text[TEXT_BYTES];
        const size_t len =
            json_dumpb(value, text, sizeof text, JSON_ENCODE_ANY | JSON_REAL_PRECISION(15));
        dr_str_addn(out, text, len <= sizeof text ? len : 0);
    }
}

static void add_place(const json_t *place, struct dr_str *out)
{
    const json_t *items = json_object_get(place, "items");
    dr_html_add(out, "h2", dr_json_get_string(place, "place"));
    dr_str_add(out, "\n<p>");
    if (!dr_json_get_flag(place, "searched")) {
        dr_str_add(out, "Not searched.");
    } else {
        dr_print_count(out, dr_json_get_count(place, "count"));
        dr_str_add(out, dr_json_get_count(place, "count") == 1 ? " item." : " items.");
    }
    if (*dr_json_get_string(place, "reason") != '\0' && dr_json_get_count(place, "count") > 0) {
        dr_str_add(out, " Retained after an erasure: ");
        dr_html_add(out, "span", dr_json_get_string(place, "reason"));
    }
    if (dr_json_get_length(place, "not_exported") > 0 && json_array_size(items) > 0) {
        dr_str_add(out, " Left out of this report: ");
        add_value(json_object_get(place, "not_exported"), out);
    }
    dr_str_add(out, "</p>\n");
    for (size_t i = 0; i < json_array_size(items); i++) {
        add_fields(json_array_get(items, i), out);
    }
}

void dr_subject_print_page(const json_t *report, struct dr_str *out)
{
    const json_t *places = json_object_get(report, "places");
    dr_str_add(out, "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\">\n"
                    "<meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; "
                    "style-src 'unsafe-inline'\">\n"
                    "<title>Personal data</title>\n<style>\n"
                    "body{font:10pt/1.5 sans-serif;max-width:52em;margin:2em auto;padding:0 1em}\n"
                    "table{border-collapse:collapse;width:100%;margin-bottom:1em}\n"
                    "body>table{border:1px solid #bbb}\n"
                    "th{width:12em;color:#555;font-weight:normal}\n"
                    "td,th{text-align:left;vertical-align:top;padding:.1em .6em;"
                    "white-space:pre-wrap;overflow-wrap:anywhere}\n"
                    "</style>\n<h1>Personal data</h1>\n<p>What was stored on ");
    dr_html_add(out, "span", dr_json_get_string(report, "created_at"));
    dr_str_add(out, " about:</p>\n");
    add_value(json_object_get(report, "about"), out);
    for (size_t i = 0; i < json_array_size(places); i++) {
        add_place(json_array_get(places, i), out);
    }
    DR_JSON_EACH (row, json_object_get(report, "outside")) {
        dr_html_add(out, "h2", dr_json_get_string(row, "place"));
        dr_str_add(out, "\n<p>Not searched. An outside party may have data: ");
        dr_html_add(out, "span", dr_json_get_string(row, "party"));
        dr_str_add(out, "</p>\n");
    }
    dr_str_add(out, "</html>\n");
}
