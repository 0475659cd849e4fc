/* SPDX-License-Identifier: Apache-2.0 */
/* labels: idle */
/* Orders of events that a real network seldom brings about. The test plays the disk and the other
 * members for the real libraft. The node is member 1 of three, and starts with one entry. */
#include "raft/raft_private.h"

#include <setjmp.h>
#include <string.h>

#include <cmocka.h>

constexpr int64_t ELECTION_MS = 1000;
constexpr int WRITES_MAX = 16;
constexpr int TYPES = RAFT_TIMEOUT_NOW + 1;

static struct dr_node node;
static struct {
    raft_time now;
    raft_io_tick_cb tick;
    raft_io_recv_cb receive;
    struct raft_io_append *write[WRITES_MAX];
    unsigned write_count;
    struct raft_io_snapshot_put *put;
    unsigned put_count, put_members;
    unsigned sent[TYPES];
    struct raft_message last_sent;
} played;

/* --- the played I/O --- */

static struct raft_configuration make_members(unsigned count)
{
    struct raft_configuration c;
    raft_configuration_init(&c);
    for (unsigned id = 1; id <= count; id++) {
        const char address[] = {(char)('0' + id), '\0'};
        assert_int_equal(raft_configuration_add(&c, id, address, id <= 3 ? RAFT_VOTER : RAFT_SPARE),
                         0);
    }
    return c;
}

/* One entry for each letter: a digit is a change to that many members, b a barrier, and B one of
 * term 2. */
static struct raft_entry *make_entries(const char *letters)
{
    size_t count = strlen(letters);
    struct raft_entry *entries = count == 0 ? nullptr : raft_calloc(count, sizeof *entries);
    char *batch = count == 0 ? nullptr : raft_calloc(count, 256);
    char *at = batch;
    for (size_t i = 0; i < count; i++) {
        entries[i] = (struct raft_entry){letters[i] == 'B' ? 2 : 1, RAFT_BARRIER, {at, 8}, batch};
        if (letters[i] <= '9') {
            struct raft_configuration c = make_members((unsigned)(letters[i] - '0'));
            struct raft_buffer text;
            assert_int_equal(raft_configuration_encode(&c, &text), 0);
            memcpy(at, text.base, text.len);
            entries[i].type = RAFT_CHANGE;
            entries[i].buf.len = text.len;
            raft_free(text.base);
            raft_configuration_close(&c);
        }
        at += entries[i].buf.len;
    }
    return entries;
}

#pragma GCC diagnostic ignored "-Wunused-parameter"

static int init(struct raft_io *io, raft_id id, const char *address)
{
    return 0;
}

static void close_io(struct raft_io *io, raft_io_close_cb cb)
{
    cb(io);
}

static int load(struct raft_io *io, raft_term *term, raft_id *vote, struct raft_snapshot **snapshot,
                raft_index *first, struct raft_entry **entries, size_t *count)
{
    *term = *first = *count = 1;
    *vote = 0;
    *snapshot = nullptr;
    *entries = make_entries("3");
    return 0;
}

static int start(struct raft_io *io, unsigned ms, raft_io_tick_cb tick, raft_io_recv_cb receive)
{
    played.tick = tick;
    played.receive = receive;
    return 0;
}

static int accept_number(struct raft_io *io, unsigned long long number)
{
    return 0;
}

static int send_to(struct raft_io *io, struct raft_io_send *req, const struct raft_message *message,
                   raft_io_send_cb cb)
{
    played.sent[message->type]++;
    played.last_sent = *message;
    if (cb != nullptr) {
        cb(req, 0);
    }
    return 0;
}

static int append(struct raft_io *io, struct raft_io_append *req, const struct raft_entry *entries,
                  unsigned count, raft_io_append_cb cb)
{
    assert_true(played.write_count < WRITES_MAX);
    req->cb = cb;
    played.write[played.write_count++] = req;
    return 0;
}

static int put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
               const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
    req->cb = cb;
    played.put = req;
    played.put_count++;
    played.put_members = snapshot->configuration.n;
    return 0;
}

static raft_time tell_time(struct raft_io *io)
{
    return played.now;
}

static int choose(struct raft_io *io, int min, int max)
{
    return min;
}

static enum dr_code begin(void *arg, void **captured_out, struct dr_err *err)
{
    *captured_out = &played;
    return DR_OK;
}

static void end(void *arg, void *captured)
{
}

/* --- events --- */

static void end_writes(void)
{
    for (unsigned i = 0; i < played.write_count; i++) {
        played.write[i]->cb(played.write[i], 0);
    }
    played.write_count = 0;
    struct raft_io_snapshot_put *req = played.put;
    played.put = nullptr;
    if (req != nullptr) {
        req->cb(req, 0);
    }
}

static void let_pass(raft_time ms)
{
    played.now += ms;
    played.tick(&node.io);
}

static void receive(raft_id from, struct raft_message message)
{
    message.server_id = from;
    message.server_address = from == 2 ? "2" : "3";
    played.receive(&node.io, &message);
}

static void receive_entries(raft_index after, const char *letters, raft_index commit)
{
    receive(
        2, (struct raft_message){.type = RAFT_APPEND_ENTRIES,
                                 .append_entries = {.term = strchr(letters, 'B') == nullptr ? 1 : 2,
                                                    .prev_log_index = after,
                                                    .prev_log_term = 1,
                                                    .leader_commit = commit,
                                                    .entries = make_entries(letters),
                                                    .n_entries = (unsigned)strlen(letters)}});
}

static void receive_vote(raft_id from, bool is_pre_vote)
{
    receive(from, (struct raft_message){.type = RAFT_REQUEST_VOTE_RESULT,
                                        .request_vote_result = libraft_vote(2, is_pre_vote)});
}

static void receive_result(raft_id from, raft_index rejected, raft_index last)
{
    receive(from,
            (struct raft_message){.type = RAFT_APPEND_ENTRIES_RESULT,
                                  .append_entries_result = {
                                      .term = 2, .rejected = rejected, .last_log_index = last}});
}

static int start_node(void **state)
{
    memset(&played, 0, sizeof played);
    node = (struct dr_node){.config = {.id = 1, .election_ms = ELECTION_MS},
                            .fsm = {.snapshot_begin = begin, .snapshot_end = end},
                            .lock = PTHREAD_MUTEX_INITIALIZER,
                            .io = {.version = 1,
                                   .init = init,
                                   .close = close_io,
                                   .load = load,
                                   .start = start,
                                   .set_term = accept_number,
                                   .set_vote = accept_number,
                                   .truncate = accept_number,
                                   .send = send_to,
                                   .append = append,
                                   .snapshot_put = put,
                                   .time = tell_time,
                                   .random = choose}};
    dr_machine_init(&node);
    node.raft_fsm.version = 2; /* the snapshots stay empty */
    assert_int_equal(raft_init(&node.raft, &node.io, &node.raft_fsm, 1, "1"), 0);
    dr_filter_install(&node);
    libraft_lift_limits(&node.raft);
    raft_set_pre_vote(&node.raft, true);
    return raft_start(&node.raft);
}

static int stop_node(void **state)
{
    end_writes();
    raft_close(&node.raft, nullptr);
    return 0;
}

/* Leads in term 2. Both members have accepted its entry 1. */
static void become_leader(void)
{
    let_pass(2 * ELECTION_MS);
    receive_vote(2, true);
    receive_vote(2, false);
    assert_int_equal(raft_state(&node.raft), RAFT_LEADER);
    receive_result(2, 0, 1);
    receive_result(3, 0, 1);
}

/* --- tests --- */

static void timer_and_handover_wait_for_the_disk(void **state)
{
    receive_entries(1, "b", 1);
    receive(2, (struct raft_message){
                   .type = RAFT_TIMEOUT_NOW,
                   .timeout_now = {.term = 1, .last_log_index = 2, .last_log_term = 1}});
    let_pass(2 * ELECTION_MS);
    assert_int_equal(raft_state(&node.raft), RAFT_FOLLOWER);

    end_writes();
    let_pass(1);
    assert_int_equal(played.sent[RAFT_REQUEST_VOTE], 2);
    assert_true(played.last_sent.request_vote.disrupt_leader);
}

static void a_leader_that_writes_keeps_its_heartbeat(void **state)
{
    static struct raft_barrier barrier;
    become_leader();
    assert_int_equal(raft_barrier(&node.raft, &barrier, nullptr), 0);
    unsigned before = played.sent[RAFT_APPEND_ENTRIES];
    let_pass(ELECTION_MS / 2);
    assert_int_equal(played.sent[RAFT_APPEND_ENTRIES], before + 2);
}

static void changes_in_the_middle_of_a_message_reach_the_snapshot(void **state)
{
    receive_entries(1, "b4b5b", 6);
    end_writes();
    assert_false(libraft_is_changing_members(&node.raft));
    raft_set_snapshot_threshold(&node.raft, 1);
    receive_entries(6, "b", 7);
    end_writes();
    let_pass(1);
    assert_int_equal(played.put_members, 5);
}

static void a_whole_log_replaces_what_an_old_leader_left(void **state)
{
    receive_entries(1, "b4bb", 1);
    end_writes();
    receive_entries(1, "b4BB", 5);
    end_writes();
    assert_int_equal(raft_state(&node.raft), RAFT_FOLLOWER);
    assert_int_equal(raft_last_applied(&node.raft), 5);
}

static void a_change_that_is_taken_back_leaves_the_one_before(void **state)
{
    receive_entries(1, "4", 1);
    end_writes();
    receive_entries(2, "5", 2);
    end_writes();
    receive_entries(2, "B", 2);
    end_writes();
    assert_int_equal(libraft_members(&node.raft)->n, 4);
}

static void no_snapshot_has_members_that_are_not_committed(void **state)
{
    raft_set_snapshot_threshold(&node.raft, 2);
    receive_entries(1, "b4", 1);
    end_writes();
    receive_entries(3, "", 2);
    let_pass(1);
    assert_int_equal(played.put_count, 0);
    receive_entries(3, "", 3);
    let_pass(1);
    assert_int_equal(played.put_members, 4);
}

static void an_old_message_takes_no_commit_back(void **state)
{
    receive_entries(1, "bbbb", 4);
    end_writes();
    receive_entries(1, "b", 5);
    assert_int_equal(raft_commit_index(&node.raft), 4);
}

static void a_snapshot_that_comes_while_one_is_written_is_dropped(void **state)
{
    receive_entries(1, "b", 1);
    end_writes();
    raft_set_snapshot_threshold(&node.raft, 1);
    receive_entries(2, "", 2);
    let_pass(1);
    receive(2, (struct raft_message){.type = RAFT_INSTALL_SNAPSHOT,
                                     .install_snapshot = {.term = 1,
                                                          .last_index = 9,
                                                          .last_term = 1,
                                                          .conf = make_members(3),
                                                          .conf_index = 1,
                                                          .data = {raft_calloc(1, 8), 8}}});
    end_writes();
    assert_int_equal(played.put_count, 1);
    assert_int_equal(node.snapshot_index, 2);
    assert_int_equal(raft_last_index(&node.raft), 2);
}

static void a_late_pre_vote_changes_no_term(void **state)
{
    receive_entries(1, "", 1);
    receive_vote(3, true);
    assert_int_equal(raft_current_term(&node.raft), 1);
}

static void waived_votes_count_only_when_all_others_are_in(void **state)
{
    dr_node_waive_votes(&node, (const uint64_t[]){3}, 1);
    let_pass(2 * ELECTION_MS);
    let_pass(1);
    assert_int_equal(raft_current_term(&node.raft), 1);
    receive_vote(2, true);
    receive_vote(2, true); /* a pre-vote is not a vote */
    let_pass(1);
    assert_int_equal(raft_state(&node.raft), RAFT_CANDIDATE);

    dr_node_waive_votes(&node, (const uint64_t[]){2, 3}, 2);
    let_pass(1);
    assert_int_equal(raft_state(&node.raft), RAFT_LEADER);
}

static void a_late_rejection_ends_no_term(void **state)
{
    become_leader();
    node.config.election_ms = UINT32_MAX; /* however slowly this test runs */
    receive_result(3, 1, 0);
    assert_int_equal(played.sent[RAFT_TIMEOUT_NOW], 0);
    assert_int_equal(raft_state(&node.raft), RAFT_LEADER);
}

static void a_lost_log_ends_the_term_by_a_handover_or_else_without(void **state)
{
    become_leader();
    dr_contact_find(&node, 2)->accepted_at += 3600 * 1000;
    dr_contact_find(&node, 3)->accepted_at -= 2 * ELECTION_MS;
    receive_result(3, 1, 0);
    receive_result(3, 1, 0);
    assert_int_equal(played.sent[RAFT_TIMEOUT_NOW], 1);
    assert_int_equal(played.last_sent.server_id, 2);

    played.now += ELECTION_MS;
    receive_result(2, 0, 1);
    let_pass(0);
    assert_int_equal(raft_state(&node.raft), RAFT_LEADER);
    receive_result(3, 1, 0);
    assert_int_equal(raft_state(&node.raft), RAFT_FOLLOWER);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, start_node, stop_node)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(timer_and_handover_wait_for_the_disk),
        TEST(a_leader_that_writes_keeps_its_heartbeat),
        TEST(changes_in_the_middle_of_a_message_reach_the_snapshot),
        TEST(a_whole_log_replaces_what_an_old_leader_left),
        TEST(a_change_that_is_taken_back_leaves_the_one_before),
        TEST(no_snapshot_has_members_that_are_not_committed),
        TEST(an_old_message_takes_no_commit_back),
        TEST(a_snapshot_that_comes_while_one_is_written_is_dropped),
        TEST(a_late_pre_vote_changes_no_term),
        TEST(waived_votes_count_only_when_all_others_are_in),
        TEST(a_late_rejection_ends_no_term),
        TEST(a_lost_log_ends_the_term_by_a_handover_or_else_without),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
