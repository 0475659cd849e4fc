/* SPDX-License-Identifier: Apache-2.0 */
/* A gRPC client for test_grpc.c. Each call opens a connection of its own, and blocks. */
#pragma once

#include "api/api_help.h"

#include <grpc/byte_buffer.h>
#include <grpc/byte_buffer_reader.h>
#include <grpc/grpc.h>
#include <grpc/grpc_security.h>
#include <grpc/slice.h>
#include <grpc/support/time.h>
#include <protobuf-c/protobuf-c.h>

#include "api/fake_cluster.h"
#include "support/names.h"

/* TSan cannot see that a call orders this thread and the server's. */
static void meet_fake(void)
{
    (void)pthread_mutex_lock(&fake.mutex);
    (void)pthread_mutex_unlock(&fake.mutex);
}

struct result {
    int status;
    char text[512];
    uint8_t *data; /* free() */
    size_t bytes;
};

static const char *authority; /* sent in place of the server's address; NULL: that address */

static grpc_channel *open_channel(const struct bench *b, bool is_gzip)
{
    char target[64];
    grpc_arg arg = {.type = GRPC_ARG_INTEGER, .key = "grpc.default_compression_algorithm"};
    arg.value.integer = GRPC_COMPRESS_GZIP;
    const grpc_channel_args args = {.num_args = is_gzip ? 1 : 0, .args = &arg};
    (void)snprintf(target, sizeof target, "127.0.0.1:%u", (unsigned)dr_api_grpc_port(b->api));
    grpc_channel_credentials *plain = grpc_insecure_credentials_create();
    grpc_channel *channel = grpc_channel_create(target, plain, &args);
    grpc_channel_credentials_release(plain);
    return channel;
}

static void take_answer(grpc_byte_buffer *answer, struct result *r)
{
    grpc_byte_buffer_reader reader;
    if (answer == nullptr) {
        return;
    }
    assert_int_equal(grpc_byte_buffer_reader_init(&reader, answer), 1);
    grpc_slice all = grpc_byte_buffer_reader_readall(&reader);
    r->bytes = GRPC_SLICE_LENGTH(all);
    r->data = malloc(r->bytes + 1);
    assert_non_null(r->data);
    memcpy(r->data, GRPC_SLICE_START_PTR(all), r->bytes);
    grpc_slice_unref(all);
    grpc_byte_buffer_reader_destroy(&reader);
    grpc_byte_buffer_destroy(answer);
}

/* One call with raw bytes; data NULL sends no message at all. */
static struct result send_bytes(const struct bench *b, const char *path, const char *token,
                                const uint8_t *data, size_t bytes, bool is_gzip)
{
    struct result r = {};
    grpc_op op[6];
    size_t count = 0;
    grpc_status_code status = GRPC_STATUS_UNKNOWN;
    grpc_byte_buffer *answer = nullptr;
    grpc_metadata_array head;
    grpc_metadata_array tail;
    grpc_metadata key = {.key = grpc_slice_from_static_string("api-key")};
    grpc_completion_queue *queue = grpc_completion_queue_create_for_next(nullptr);
    grpc_channel *channel = open_channel(b, is_gzip);
    grpc_slice method = grpc_slice_from_copied_string(path);
    gpr_timespec until =
        gpr_time_add(gpr_now(GPR_CLOCK_REALTIME), gpr_time_from_seconds(20, GPR_TIMESPAN));
    const grpc_slice host = grpc_slice_from_static_string(authority != nullptr ? authority : "");
    grpc_call *call =
        grpc_channel_create_call(channel, nullptr, GRPC_PROPAGATE_DEFAULTS, queue, method,
                                 authority != nullptr ? &host : nullptr, until, nullptr);
    grpc_slice body =
        grpc_slice_from_copied_buffer((const char *)data, data != nullptr ? bytes : 0);
    grpc_byte_buffer *message = grpc_raw_byte_buffer_create(&body, 1);
    grpc_slice details = grpc_empty_slice();
    grpc_slice_unref(body);
    grpc_metadata_array_init(&head);
    grpc_metadata_array_init(&tail);
    memset(op, 0, sizeof op);
    key.value = grpc_slice_from_copied_string(token != nullptr ? token : "");
    op[count].op = GRPC_OP_SEND_INITIAL_METADATA;
    op[count].data.send_initial_metadata.count = token != nullptr ? 1 : 0;
    op[count++].data.send_initial_metadata.metadata = &key;
    if (data != nullptr) {
        op[count].op = GRPC_OP_SEND_MESSAGE;
        op[count++].data.send_message.send_message = message;
    }
    op[count++].op = GRPC_OP_SEND_CLOSE_FROM_CLIENT;
    op[count].op = GRPC_OP_RECV_INITIAL_METADATA;
    op[count++].data.recv_initial_metadata.recv_initial_metadata = &head;
    op[count].op = GRPC_OP_RECV_MESSAGE;
    op[count++].data.recv_message.recv_message = &answer;
    op[count].op = GRPC_OP_RECV_STATUS_ON_CLIENT;
    op[count].data.recv_status_on_client.trailing_metadata = &tail;
    op[count].data.recv_status_on_client.status = &status;
    op[count++].data.recv_status_on_client.status_details = &details;
    meet_fake();
    assert_int_equal(grpc_call_start_batch(call, op, count, &r, nullptr), GRPC_CALL_OK);
    grpc_event e = grpc_completion_queue_next(queue, gpr_inf_future(GPR_CLOCK_REALTIME), nullptr);
    meet_fake();
    assert_true(e.tag == &r);
    take_answer(answer, &r);
    r.status = (int)status;
    size_t length = GRPC_SLICE_LENGTH(details);
    length = length < sizeof r.text ? length : sizeof r.text - 1;
    memcpy(r.text, GRPC_SLICE_START_PTR(details), length);
    grpc_slice_unref(details);
    grpc_slice_unref(key.value);
    grpc_slice_unref(method);
    grpc_metadata_array_destroy(&head);
    grpc_metadata_array_destroy(&tail);
    grpc_byte_buffer_destroy(message);
    grpc_call_unref(call);
    grpc_channel_destroy(channel);
    grpc_completion_queue_shutdown(queue);
    while (grpc_completion_queue_next(queue, gpr_inf_future(GPR_CLOCK_REALTIME), nullptr).type !=
           GRPC_QUEUE_SHUTDOWN) {
    }
    grpc_completion_queue_destroy(queue);
    return r;
}

static struct result send_message(const struct bench *b, const char *path, const char *token,
                                  const ProtobufCMessage *m, bool is_gzip)
{
    size_t bytes = protobuf_c_message_get_packed_size(m);
    uint8_t *data = malloc(bytes + 1);
    assert_non_null(data);
    assert_int_equal(protobuf_c_message_pack(m, data), bytes);
    struct result r = send_bytes(b, path, token, data, bytes, is_gzip);
    free(data);
    return r;
}

/* A call that must succeed; the answer is for protobuf_c_message_free_unpacked. */
static ProtobufCMessage *good(const struct bench *b, const char *path, const ProtobufCMessage *m,
                              const ProtobufCMessageDescriptor *answer)
{
    struct result r = send_message(b, path, nullptr, m, false);
    if (r.status != 0) {
        print_error("%s: %d %s\n", path, r.status, r.text);
    }
    assert_int_equal(r.status, 0);
    ProtobufCMessage *out = protobuf_c_message_unpack(answer, nullptr, r.bytes, r.data);
    assert_non_null(out);
    free(r.data);
    return out;
}

/* A call that must fail with this status, and a message that begins with `text`. */
static void bad(const struct bench *b, const char *path, const char *token,
                const ProtobufCMessage *m, int status, const char *text)
{
    struct result r = send_message(b, path, token, m, false);
    if (r.status != status || !text_begins(r.text, text)) {
        print_error("%s: wanted %d %s, got %d %s\n", path, status, text, r.status, r.text);
        fail();
    }
    free(r.data);
}

static void release(void *m)
{
    protobuf_c_message_free_unpacked(m, nullptr);
}
