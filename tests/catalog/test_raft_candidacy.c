/* SPDX-License-Identifier: Apache-2.0 */
/* A follower stands for election only when its entries are on disk. The test plays libraft's I/O.
 */
#include "raft/raft_private.h"

#include <setjmp.h>
#include <string.h>

#include <cmocka.h>

static struct dr_node node;
static raft_io_tick_cb send_tick;
static raft_io_recv_cb send_message;
static unsigned ticks, handovers, others;

static void count_tick(struct raft_io *io)
{
    (void)io;
    ticks++;
}

static void count_message(struct raft_io *io, struct raft_message *message)
{
    (void)io;
    handovers += message->type == RAFT_IO_TIMEOUT_NOW;
    others += message->type != RAFT_IO_TIMEOUT_NOW;
}

static int start(struct raft_io *io, unsigned ms, raft_io_tick_cb tick, raft_io_recv_cb receive)
{
    (void)io;
    (void)ms;
    send_tick = tick;
    send_message = receive;
    return 0;
}

static int start_writing_entry_5(void **state)
{
    (void)state;
    memset(&node, 0, sizeof node);
    ticks = handovers = others = 0;
    node.io = (struct raft_io){.data = &node.raft, .start = start};
    node.raft =
        (struct raft){.data = &node, .state = RAFT_FOLLOWER, .log.offset = 5, .last_stored = 4};
    dr_candidacy_guard(&node);
    return node.io.start(&node.io, 100, count_tick, count_message);
}

static void timer_and_handover_wait_for_the_disk(void **state)
{
    (void)state;
    send_message(&node.io, &(struct raft_message){.type = RAFT_IO_TIMEOUT_NOW});
    send_message(&node.io, &(struct raft_message){.type = RAFT_IO_APPEND_ENTRIES});
    send_tick(&node.io);
    assert_int_equal(ticks + handovers, 0);
    assert_int_equal(others, 1);

    node.raft.last_stored = 5;
    send_tick(&node.io);
    send_tick(&node.io);
    assert_int_equal(ticks, 2);
    assert_int_equal(handovers, 1);
}

static void a_leader_that_writes_keeps_its_heartbeat(void **state)
{
    (void)state;
    node.raft.state = RAFT_LEADER;
    send_tick(&node.io);
    assert_int_equal(ticks, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(timer_and_handover_wait_for_the_disk, start_writing_entry_5),
        cmocka_unit_test_setup(a_leader_that_writes_keeps_its_heartbeat, start_writing_entry_5),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
