/* SPDX-License-Identifier: Apache-2.0 */
/* The internals of gRPC: conversion to and from JSON, the calls and the server. */
#pragma once

#include <protobuf-c/protobuf-c.h>

#include "api/api_private.h"
#include "api/catalog_private.h"

constexpr int DR_PB_DEPTH_MAX = 64; /* nesting depth; each level of a payload takes two */
/* per request; empty ones need far more memory than their encoding */
constexpr int DR_PB_MESSAGES_MAX = 4 << 20;

/* --- grpc_json.c ---------------------------------------------------------------------------------
 */
ProtobufCAllocator *dr_pb_allocator(void);
/* Would unpacking stay within the limits above? Unpacking itself recurses without one. */
bool dr_pb_is_bounded(const ProtobufCMessageDescriptor *d, const uint8_t *data, size_t bytes);
/* Field names become keys, maps objects; ids, keys, payloads and vectors look as in REST. NULL if a
 * text is not UTF-8 or a number is not finite. */
json_t *dr_pb_to_json(const ProtobufCMessage *m);
/* Converts JSON to a message. Unknown keys are left out. Release with
 * protobuf_c_message_free_unpacked and our allocator. NULL if a text is not UTF-8. */
ProtobufCMessage *dr_pb_from_json(const ProtobufCMessageDescriptor *d, const json_t *j);

/* --- grpc_shapes.c -------------------------------------------------------------------------------
 */
/* Converts a message that has a special JSON form. False for all other messages. */
bool dr_shape_to_json(const ProtobufCMessage *m, json_t **out);
/* JSON that has to be brought into the message's form first: a new reference, `j` itself for all
 * others, NULL if a text is not UTF-8. */
json_t *dr_shape_from_json(const ProtobufCMessageDescriptor *d, const json_t *j);
/* How REST writes an enum's value: `auto`, `stream_records`, but `Active`. */
json_t *dr_shape_enum(const ProtobufCEnumDescriptor *d, int value);
/* The value of a name in either spelling; -1: none. */
int dr_shape_enum_value(const ProtobufCEnumDescriptor *d, const char *name);

/* --- grpc_methods.c ------------------------------------------------------------------------------
 */
struct dr_grpc_method {
    const char *path; /* "/qdrant.Points/Upsert" */
    enum dr_api_role role;
    bool is_new_name;
    const ProtobufCMessageDescriptor *request, *answer;
    dr_cluster_verb *verb; /* NULL: answered without the catalog */
    bool (*check)(const json_t *body, struct dr_fault *f);
    /* The REST body of a request, a new reference; NULL if a text is not UTF-8. */
    json_t *(*body)(const json_t *request);
    /* Converts the REST result to the form of the response. Borrows its arguments. */
    json_t *(*shape)(const json_t *result);
};
/* NULL: there is no such call. */
const struct dr_grpc_method *dr_grpc_method_find(const char *path);
const struct dr_grpc_method *dr_grpc_method_at(size_t i);

struct dr_grpc_outcome {
    int status; /* of gRPC */
    char text[DR_ERR_BYTES];
    uint8_t *data; /* dr_free; NULL unless status is 0 */
    size_t bytes;
};
/* Run a call: unpack, check, ask, pack. `timeout_ms` is what the client's deadline leaves, 0: no
 * deadline. */
void dr_grpc_run(struct dr_cluster *cluster, const struct dr_grpc_method *m, const char *who,
                 uint64_t timeout_ms, const uint8_t *data, size_t bytes,
                 struct dr_grpc_outcome *out);
