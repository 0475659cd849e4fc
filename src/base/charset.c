/* SPDX-License-Identifier: Apache-2.0 */
/* The servers' names of character sets, and the conversion to UTF-8. */
#include "base/charset.h"

#include <errno.h>
#include <string.h>

#include "base/append.h"
#include "base/json_write.h"

constexpr size_t CHUNK_BYTES = 1024;

/* MariaDB and MySQL name theirs in lower case, PostgreSQL in upper case. Text in a set that is not
 * listed, such as SQL_ASCII, is taken as it is if it is UTF-8. */
static const struct {
    const char *server, *iconv;
} names[] = {
    /* clang-format off */
    {"latin1", "CP1252"}, {"latin2", "ISO-8859-2"}, {"latin5", "ISO-8859-9"},
    {"latin7", "ISO-8859-13"}, {"greek", "ISO-8859-7"}, {"hebrew", "ISO-8859-8"},
    {"cp1250", "CP1250"}, {"cp1251", "CP1251"}, {"cp1256", "CP1256"}, {"cp1257", "CP1257"},
    {"cp850", "CP850"}, {"cp852", "CP852"}, {"cp866", "CP866"}, {"koi8r", "KOI8-R"},
    {"koi8u", "KOI8-U"}, {"armscii8", "ARMSCII-8"}, {"dec8", "DEC-MCS"}, {"hp8", "HP-ROMAN8"},
    {"macce", "MAC-CENTRALEUROPE"}, {"macroman", "MACINTOSH"}, {"swe7", "ISO646-SE2"},
    {"tis620", "TIS-620"}, {"geostd8", "ASCII"}, {"keybcs2", "ASCII"}, {"ascii", "ASCII"},
    {"big5", "BIG5"}, {"gb2312", "EUC-CN"}, {"gbk", "GBK"}, {"gb18030", "GB18030"},
    {"euckr", "CP949"}, {"sjis", "SJIS"}, {"cp932", "CP932"}, {"ujis", "EUC-JP"},
    {"eucjpms", "EUC-JP-MS"}, {"ucs2", "UCS-2BE"}, {"utf16", "UTF-16BE"}, {"utf16le", "UTF-16LE"},
    {"utf32", "UTF-32BE"},
    {"LATIN1", "ISO-8859-1"}, {"LATIN2", "ISO-8859-2"}, {"LATIN3", "ISO-8859-3"},
    {"LATIN4", "ISO-8859-4"}, {"LATIN5", "ISO-8859-9"}, {"LATIN6", "ISO-8859-10"},
    {"LATIN7", "ISO-8859-13"}, {"LATIN8", "ISO-8859-14"}, {"LATIN9", "ISO-8859-15"},
    {"LATIN10", "ISO-8859-16"}, {"ISO_8859_5", "ISO-8859-5"}, {"ISO_8859_6", "ISO-8859-6"},
    {"ISO_8859_7", "ISO-8859-7"}, {"ISO_8859_8", "ISO-8859-8"}, {"KOI8R", "KOI8-R"},
    {"KOI8U", "KOI8-U"}, {"WIN866", "CP866"}, {"WIN874", "CP874"}, {"WIN1250", "CP1250"},
    {"WIN1251", "CP1251"}, {"WIN1252", "CP1252"}, {"WIN1253", "CP1253"}, {"WIN1254", "CP1254"},
    {"WIN1255", "CP1255"}, {"WIN1256", "CP1256"}, {"WIN1257", "CP1257"}, {"WIN1258", "CP1258"},
    {"EUC_CN", "EUC-CN"}, {"EUC_JP", "EUC-JP-MS"}, {"EUC_JIS_2004", "EUC-JISX0213"},
    {"EUC_KR", "EUC-KR"}, {"EUC_TW", "EUC-TW"}, {"MULE_INTERNAL", "ASCII"},
    /* clang-format on */
};

static void close_charset(struct dr_charset *set)
{
    if (set->can_convert) {
        (void)iconv_close(set->converter);
    }
    *set = (struct dr_charset){};
}

void dr_charsets_fini(struct dr_charsets *sets)
{
    for (size_t i = 0; i < DR_CHARSETS_OPEN_MAX; i++) {
        close_charset(&sets->open[i]);
    }
}

static struct dr_charset *open_charset(struct dr_charsets *sets, const char *name)
{
    for (size_t i = 0; i < DR_CHARSETS_OPEN_MAX && sets->open[i].name != nullptr; i++) {
        if (strcmp(sets->open[i].name, name) == 0) {
            return &sets->open[i];
        }
    }
    const char *known = "UTF-8";
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        known = strcmp(names[i].server, name) == 0 ? names[i].iconv : known;
    }
    struct dr_charset *set = &sets->open[sets->opened++ % DR_CHARSETS_OPEN_MAX];
    close_charset(set);
    set->name = name;
    set->converter = iconv_open("UTF-8", known);
    set->can_convert = (intptr_t)set->converter != -1;
    set->extends_ascii = strstr(" ucs2 utf16 utf16le utf32 swe7", name) == nullptr;
    return set;
}

/* The servers read the bytes 5C and 7E of Shift JIS as in ASCII, iconv as a yen and an overline. */
static void add_sjis(const char *text, size_t bytes, struct dr_str *out)
{
    for (size_t at = 0; at < bytes; at++) {
        if (bytes - at >= 2 && memcmp(text + at, "\xc2\xa5", 2) == 0) {
            dr_str_addc(out, '\\');
            at += 1;
        } else if (bytes - at >= 3 && memcmp(text + at, "\xe2\x80\xbe", 3) == 0) {
            dr_str_addc(out, '~');
            at += 2;
        } else {
            dr_str_addc(out, text[at]);
        }
    }
}

static bool convert(const struct dr_charset *set, const char *data, size_t bytes,
                    struct dr_str *out)
{
    char *from = (char *)data; /* iconv only reads it */
    (void)iconv(set->converter, nullptr, nullptr, nullptr, nullptr);
    for (bool is_done = false; !is_done;) {
        char chunk[CHUNK_BYTES];
        char *end = chunk;
        size_t room = sizeof chunk;
        is_done = bytes == 0; /* the last call gives a letter that waited for its accent */
        size_t result = iconv(set->converter, is_done ? nullptr : &from, &bytes, &end, &room);
        bool is_stuck = result == (size_t)-1 && errno != E2BIG;
        if (strcmp(set->name, "sjis") == 0) {
            add_sjis(chunk, sizeof chunk - room, out);
        } else {
            dr_str_addn(out, chunk, sizeof chunk - room);
        }
        if (is_stuck && (is_done || strcmp(set->name, "latin1") != 0)) {
            return false;
        }
        if (is_stuck) { /* latin1 has control characters in the five gaps of CP1252 */
            dr_str_addc(out, '\xc2');
            dr_str_addc(out, *from++);
            bytes--;
        }
    }
    return true;
}

bool dr_charsets_convert(struct dr_charsets *sets, const char *name, const char *data, size_t bytes,
                         struct dr_str *out)
{
    const struct dr_charset *set = open_charset(sets, name);
    if (set->extends_ascii && dr_is_ascii(data, bytes)) {
        dr_str_addn(out, data, bytes);
        return true;
    }
    size_t from = out->len;
    return set->can_convert && convert(set, data, bytes, out) &&
           dr_is_utf8(dr_str_text(out) + from, out->len - from);
}
