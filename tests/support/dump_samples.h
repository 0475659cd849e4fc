/* SPDX-License-Identifier: Apache-2.0 */
/* What real servers answered to DUMP, in hexadecimal, and the JSON of each value. */
#pragma once

#include <stdlib.h>
#include <string.h>

#include "archive/rows/rows.h"

static const struct dump_sample {
    const char *server, *type, *hex, *json;
} dump_samples[] = {
    {"Redis 6.2", "list",
     "0e013838000000350000000a0000f102fd02fe0d03c07fff04f070110105e000000080000000000ae0000000"
     "00000000800a02c3a90401ff0300ff0900dc1e1f99c136a5ac",
     "[\"0\",\"12\",\"13\",\"-129\",\"70000\",\"2147483648\",\"-9223372036854775808\","
     "\"é\",{\"$text\":\"ff\"},\"\"]"},
    {"Redis 6.2", "hash", "0d161600000012000000040000016103f2020162030178ff09009c46b2a1a651af0b",
     "{\"a\":\"1\",\"b\":\"x\"}"},
    {"Redis 6.2", "zset",
     "0c21210000001e000000060000016203042d696e660601610303312e3505016303f3ff09003127057c87c5d4"
     "9b",
     "[{\"member\":\"b\",\"score\":\"-inf\"},{\"member\":\"a\",\"score\":1.5},{\"member"
     "\":\"c\",\"score\":2}]"},
    {"Redis 6.2", "stream",
     "0f01100000000000000001000000000000000136360000001600020101010101816102000102010001000101"
     "0104010301000101010201040100010101dfff02010181620203010601ff0202000101670101010000000000"
     "0000010000000000000001e663a5b1a201000001010163e663a5b1a201000001000000000000000100000000"
     "00000001090095d45def3161a021",
     "{\"entries\":[{\"id\":\"1-1\",\"fields\":[\"a\",\"1\"]},{\"id\":\"2-0\",\"fields\":["
     "\"b\",\"3\"]}],\"last_id\":\"2-0\",\"entries_added\":2,\"max_deleted_id\":\"0-0"
     "\",\"groups\":[{\"name\":\"g\",\"last_delivered_id\":\"1-1\",\"pending\":[{\"id\""
     ":\"1-1\",\"delivered_at\":\"2026-12-26T09:18:55.974Z\",\"deliveries\":1}],"
     "\"consumers\":[{\"name\":\"c\",\"seen_at\":\"2026-12-26T09:18:55.974Z\",\"pen"
     "ding\":[\"1-1\"]}]}]}"},
    {"Redis 7.0", "list",
     "12010232320000000a0000010c010d01df7f02f270110104f4000000800000000009f4000000000000008009"
     "82c3a90381ff028001ff0a00b5c8878f64118bf9",
     "[\"0\",\"12\",\"13\",\"-129\",\"70000\",\"2147483648\",\"-9223372036854775808\","
     "\"é\",{\"$text\":\"ff\"},\"\"]"},
    {"Redis 7.0", "hash", "10121200000004008161020101816202817802ff0a0078074c6bd9d7051f",
     "{\"a\":\"1\",\"b\":\"x\"}"},
    {"Redis 7.0", "set", "0b10040000000200000090eefeff050000000a007959d34c8acb73f6",
     "[\"-70000\",\"5\"]"},
    {"Redis 7.0", "string", "00c30a3c02616261e02e010161620a00bb16d3ebae6fc574",
     "\"abababababababababababababababababababababababababababababab\""},
    {"Redis 7.0", "zset",
     "0502c3094046016262e03900016262000000000000004001619a9999999999b93f0a00312fb9e58133bfb7",
     "[{\"member\":\"a\",\"score\":0.1},{\"member\":\"bbbbbbbbbbbbbbbbbbbbbbbbbbb"
     "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb\",\"score\":2}]"},
    {"Redis 8.8", "stream",
     "1b01100000000000000001000000000000000136360000001600020101010101816102000102010001000101"
     "0104010301000101010201040100010101dfff02010181620203010601ff0202000101010203010167010181"
     "ffffffffffffffff01000000000000000100000000000000011d64a5b1a2010000010101631d64a5b1a20100"
     "001d64a5b1a2010000010000000000000001000000000000000100406440640000000e00cf690088780c5198",
     "{\"entries\":[{\"id\":\"1-1\",\"fields\":[\"a\",\"1\"]},{\"id\":\"2-0\",\"fields\":["
     "\"b\",\"3\"]}],\"last_id\":\"2-0\",\"entries_added\":3,\"max_deleted_id\":\"1-2"
     "\",\"groups\":[{\"name\":\"g\",\"last_delivered_id\":\"1-1\",\"pending\":[{\"id\""
     ":\"1-1\",\"delivered_at\":\"2026-12-26T09:18:56.029Z\",\"deliveries\":1}],"
     "\"consumers\":[{\"name\":\"c\",\"seen_at\":\"2026-12-26T09:18:56.029Z\",\"act"
     "ive_at\":\"2026-12-26T09:18:56.029Z\",\"pending\":[\"1-1\"]}],\"released\":"
     "[]}]}"},
    {"Redis 8.8", "hash",
     "197b409452a30300001e1e00000006008161020101f47b409452a3030000098162028178020001ff0e00e64c"
     "3de2c52536f4",
     "{\"a\":{\"value\":\"1\",\"expires_at\":\"2096-10-02T07:06:40.123Z\"},\"b\":\"x\""
     "}"},
    {"Redis 8.8", "hash",
     "187b409452a303000001010161c3094046017878e039000178780e00133c58d22dbcbb2d",
     "{\"a\":{\"value\":\"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"
     "xxxxxxxxxxxxxxxxxxx\",\"expires_at\":\"2096-10-02T07:06:40.123Z\"}}"},
    {"Valkey 9", "set", "140a0a0000000100816102ff5000512a0b39fa22f509", "[\"a\"]"},
    {"Valkey 9", "hash", "16020161c0017b409452a303000001620178ffffffffffffffff5000419d45d514d253b5",
     "{\"a\":{\"value\":\"1\",\"expires_at\":\"2096-10-02T07:06:40.123Z\"},\"b\":\"x\""
     "}"},
};
constexpr int DUMP_SAMPLES = sizeof dump_samples / sizeof dump_samples[0];
constexpr size_t DUMP_BYTES_MAX = 256;

static inline size_t dump_sample_bytes(const struct dump_sample *s, uint8_t to[DUMP_BYTES_MAX])
{
    const size_t bytes = strlen(s->hex) / 2;
    for (size_t i = 0; i < bytes; i++) {
        to[i] = (uint8_t)strtoul((const char[]){s->hex[2 * i], s->hex[2 * i + 1], 0}, nullptr, 16);
    }
    return bytes;
}

/* An item in form 1, or in form 3 with `parts` parts if that is not negative. Free its value. */
static inline struct dr_archive_item dump_item(const char *type, const void *payload, size_t bytes,
                                               int64_t parts)
{
    struct dr_str encoded = {};
    struct dr_value value[10] = {{.type = DR_V_INT, .i = parts < 0 ? 1 : 3},
                                 {.type = DR_V_TEXT, .data = type, .len = strlen(type)},
                                 {.type = DR_V_BLOB, .data = payload, .len = bytes},
                                 {.type = DR_V_NULL}};
    for (size_t i = 4; i < 10; i++) {
        value[i] = (struct dr_value){.type = DR_V_INT, .i = i == 5 ? parts : 0};
    }
    dr_values_encode(value, parts < 0 ? 4 : 10, &encoded);
    void *exact = dr_memdup(encoded.data, encoded.len); /* so that a sanitizer sees its end */
    const struct dr_archive_item item = {
        .key = "k", .key_len = 1, .value = exact, .value_len = (uint32_t)encoded.len};
    dr_str_fini(&encoded);
    return item;
}

#define DUMP_SCHEMA                                                                                \
    "{\"engine\":\"redis\",\"encoding\":\"redis-key\",\"tables\":[{\"table\":\"stats\"}]}"
