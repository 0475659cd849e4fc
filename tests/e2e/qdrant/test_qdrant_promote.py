#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: core='^(?!written_folders)' plain=^written_folders
"""`drover qdrant promote` on storage folders. Usage: BUILD [NAME...]

The folders are copies of three real peers if `qdrant` is on PATH, and are otherwise written by the test.
test_qdrant_promote_live.py has the cases with running peers."""
import contextlib
import fcntl
import json
import os
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile

import paths  # noqa: F401
import qdrant_folders
import qdrant_server
from pasting import follow_printed_lines
from ports import reserve_ports
from qdrant_cases import case, cases, real_case
from qdrant_folders import entry, put, read_log, write_log, write_segment
from qdrant_promotion import NAME, Operator, fill, options
from harness import DAMAGED, DROVER, INPUT, KILLED, NOT_FOUND, REFUSED, ROLLED_BACK, USAGE, run_each

CONFIG, MAPPING = f"collections/{NAME}/config.json", f"collections/{NAME}/shard_key_mapping.json"
RAFT, LOG, SAVED = "raft_state.json", "collections_meta_wal", f"drover-promote/{NAME}"
PROMOTED = [{"key": "default", "shard_ids": [0, 1, 2]}]
FAULT_POINTS = ("promote.written", "promote.replaced", "promote.removed")
NOBODY = 65534


def load(path):
    return json.loads(path.read_text())


@contextlib.contextmanager
def editing(path):
    value = load(path)
    yield value
    put(path, value)


@contextlib.contextmanager
def locked(path):
    """As a running Qdrant holds it."""
    descriptor = os.open(path, os.O_RDONLY)
    fcntl.flock(descriptor, fcntl.LOCK_EX)
    try:
        yield
    finally:
        os.close(descriptor)


def write_cluster(folder):
    qdrant_folders.write_cluster([folder / f"peer{n}/storage" for n in range(3)], NAME,
                                 [f"http://127.0.0.1:{port}/" for port in reserve_ports(3)])


class Site(Operator):
    def __init__(self, template, folder):
        super().__init__(DROVER, folder / "data")
        self.template, self.folder = template, folder
        self.peers = [folder / f"peer{n}/storage" for n in range(3)]
        self.reset()
        self.former = self.files()

    def reset(self):
        shutil.rmtree(self.folder, ignore_errors=True)
        subprocess.run(["cp", "-a", self.template, self.folder], check=True)

    def id(self, n):
        return load(self.peers[n] / RAFT)["this_peer_id"]

    def files(self):
        return [((peer / CONFIG).read_bytes(), (peer / MAPPING).read_bytes()) for peer in self.peers]

    def tree(self):
        return {path: (path.stat().st_ino, path.stat().st_mtime_ns) for peer in self.peers for path in peer.rglob("*")}

    def methods(self):
        """Also checks what must hold at every moment: custom sharding has its mapping, and the log is cut."""
        methods = [load(peer / CONFIG)["params"].get("sharding_method", "auto") for peer in self.peers]
        for peer, method in zip(self.peers, methods):
            assert method == "auto" or (load(peer / MAPPING) == PROMOTED and read_log(peer)[0] != entry(1))
        return methods

    def refuses(self, *words, code=REFUSED, naming=()):
        before = self.tree()
        self.run(*words, code=code, naming=naming)
        assert self.tree() == before

    def refuses_promotion(self, **how):
        self.refuses("qdrant", "promote", "--collection", NAME, *options("--storage", self.peers), **how)

    def receipts(self):
        return options("--receipt", [peer / SAVED / "receipt.json" for peer in self.peers])


@case
def only_the_method_the_mapping_and_the_start_of_the_log_change(s):
    before, logs = s.tree(), [read_log(peer) for peer in s.peers]
    raft = load(s.peers[0] / RAFT)
    plan = s.promote(s.peers, "--dry-run", naming=["shard_key", "LangChain", "snapshot"])
    assert s.tree() == before and plan["layout"]["others"] == {}
    done = s.promote(s.peers)
    assert (done["status"], done["items"]["done"]) == ("done", 3)
    assert s.methods() == ["custom"] * 3
    for peer, log, (config, mapping) in zip(s.peers, logs, s.former):
        assert (peer / CONFIG).read_bytes().replace(b'"sharding_method":"custom",', b"") == config
        assert ((peer / SAVED / "config.json").read_bytes(), (peer / SAVED / "shard_key_mapping.json").read_bytes()) \
            == (config, mapping)
        assert log[0] == entry(1) and read_log(peer) == log[1:]
    after = s.tree()
    assert {path.name for path in before if path.is_file() and before[path] != after[path]} \
        == {"config.json", "shard_key_mapping.json", "open-1", RAFT}
    assert load(s.peers[0] / RAFT) == {**raft, "cluster_metadata": {"drover-log-cut": True}}
    assert s.promote(s.peers)["operation"] is None and s.tree() == after
    assert s.run("rollback", 1)["status"] == "rolled back" and s.files() == s.former
    s.promote(s.peers, "--confirm-rollback")
    s.promote(s.peers)
    assert s.methods() == ["custom"] * 3 and read_log(s.peers[0]) == logs[0][1:]


@case
def owner_and_mode_are_kept(s):
    owner = (NOBODY, NOBODY) if os.geteuid() == 0 else (os.geteuid(), os.getegid())
    modes = {CONFIG: 0o640, MAPPING: 0o604, f"{LOG}/open-1": 0o660, f"collections/{NAME}": 0o750}
    for name, mode in modes.items():
        os.chown(s.peers[0] / name, *owner)
        os.chmod(s.peers[0] / name, mode)
    modes.update({SAVED: 0o750, "drover-promote": 0o750, f"{SAVED}/config.json": 0o640})
    for words in (["qdrant", "promote", "--collection", NAME, *options("--storage", s.peers)], ["rollback", 1]):
        s.run(*words, umask=0o077)
        for name, mode in modes.items():
            stat = (s.peers[0] / name).stat()
            assert (stat.st_uid, stat.st_gid, stat.st_mode & 0o7777) == (*owner, mode), name


def interrupted_runs(s, prepare, *words):
    """Yields after a kill at each passing of each fault point."""
    for point in FAULT_POINTS:
        for passing in range(1, 100):
            s.reset()
            prepare()
            s.run(*words, code=None, environment={"DROVER_FAULT": f"{point}@{passing}=kill"})
            if s.code == 0:
                break
            assert s.code == KILLED, s.errors
            yield passing
        assert passing > 3, point


@case
def a_killed_promotion_is_repeated_resumed_or_rolled_back(s):
    def leave_receipts():
        for peer in s.peers:
            put(peer / SAVED / "receipt.json", {"method": "auto"})

    for passing in interrupted_runs(s, leave_receipts, "qdrant", "promote", "--collection", NAME,
                                    *options("--storage", s.peers)):
        if s.methods() != ["custom"] * 3:
            s.promote(s.peers, "--confirm", code=REFUSED)
        if passing % 3 == 0:
            s.run("rollback", 1)
            assert s.files() == s.former
            continue
        operation = s.run("run", 1)["id"] if passing % 3 == 1 else s.promote(s.peers)["id"] or s.run("run", 1)["id"]
        assert s.methods() == ["custom"] * 3
        s.command("--confirm", *s.receipts())
        s.run("rollback", operation)
        assert s.files() == s.former and not any(path.name.startswith("tmp") for path in s.tree())


@case
def a_killed_rollback_is_finished_by_the_next(s):
    for _ in interrupted_runs(s, lambda: s.promote(s.peers), "rollback", 1):
        if s.methods() != ["auto"] * 3:
            s.promote(s.peers, "--confirm-rollback", code=REFUSED)
        s.run("rollback", 1)
        assert s.files() == s.former
        s.command("--confirm-rollback", *s.receipts())


@case
def a_later_operation_supersedes_a_killed_promotion(s):
    other = Operator(DROVER, s.folder / "other")
    for passing, operator in ((1, s), (9, other)):
        s.reset()
        s.promote(s.peers, code=KILLED, environment={"DROVER_FAULT": f"promote.written@{passing}=kill"})
        operation = operator.promote(s.peers)["id"]
        s.refuses("rollback", 1)
        operator.run("rollback", operation)
        s.refuses("run", 1, code=ROLLED_BACK)


@case
def a_later_promotion_supersedes_a_killed_rollback(s):
    s.promote(s.peers)
    s.run("rollback", 1, code=KILLED, environment={"DROVER_FAULT": "promote.replaced@2=kill"})
    s.promote(s.peers)
    s.refuses("work", code=None)
    assert s.run("status", 1)["status"] == "rolled back"
    s.run("rollback", 2)
    assert s.files() == s.former


@case
def a_receipt_that_is_older_than_the_files_confirms_nothing(s):
    def copy_receipt(**change):
        put(s.folder / "copy.json", {**load(s.peers[2] / SAVED / "receipt.json"), **change})
        return "--confirm", "--receipt", s.folder / "copy.json"

    def undo_by_hand(peers):
        for peer in peers:
            for name in (CONFIG, MAPPING):
                shutil.copy(peer / SAVED / os.path.basename(name), peer / name)

    elsewhere = {"storage": str(s.peers[0])}  # the same path on another machine
    s.promote(s.peers)
    s.promote(s.peers[:2], *copy_receipt(**elsewhere))
    for peer in s.peers:
        with editing(peer / RAFT) as raft:
            raft["apply_progress_queue"][0] += 1
    s.promote(s.peers[:2], *copy_receipt(**elsewhere), code=REFUSED, naming=[s.id(2)])
    s.promote(s.peers[2:], "--confirm", code=REFUSED)
    s.promote(s.peers[:2], *copy_receipt(**elsewhere))
    undo_by_hand(s.peers[2:])
    s.promote(s.peers[:2], *copy_receipt(), code=REFUSED, naming=[s.id(2)])
    undo_by_hand(s.peers[:2])
    s.promote(s.peers[:2])
    s.promote(s.peers[:2], *copy_receipt(**elsewhere), code=REFUSED, naming=[s.id(2)])


@case
def a_restored_peer_gets_its_log_cut_and_keeps_its_keys(s):
    peer = s.peers[0]
    log, raft = read_log(peer), load(peer / RAFT)
    s.promote(s.peers)
    shutil.rmtree(peer / SAVED)
    write_log(peer, log)
    put(peer / RAFT, {**raft, "cluster_metadata": {"own": 1}})
    put(peer / MAPPING, PROMOTED + [{"key": 7, "shard_ids": [3]}])
    files = s.files()
    s.promote(s.peers, "--confirm", code=REFUSED)
    s.promote(s.peers)
    assert (s.files(), read_log(peer)) == (files, log[1:])
    assert load(peer / RAFT)["cluster_metadata"] == {"own": 1, "drover-log-cut": True}


@case
def a_lasting_failure_at_the_last_peer_leaves_none_promoted(s):
    s.promote(s.peers, environment={"DROVER_FAULT": "promote.written@15=full"})
    assert s.methods() == ["custom"] * 3, "one failure is retried"
    s.reset()
    (s.peers[2] / LOG / "tmp-drover").mkdir()
    s.promote(s.peers, code=ROLLED_BACK)
    assert s.files() == s.former


@case
def each_machine_promotes_and_rolls_back_its_own_peer(s):
    machines = [Operator(DROVER, s.folder / f"data{n}") for n in range(3)]
    for n in range(2):
        machines[n].promote([s.peers[n]], naming=[s.id(2), "--confirm"])
    s.command("--confirm", *s.receipts()[:4], code=REFUSED, naming=[s.id(2)])
    s.command("--confirm", *s.receipts()[:4], *s.receipts()[:2], code=REFUSED, naming=[s.id(0)])
    s.command("--confirm", *s.receipts()[:4], "--storage", s.peers[2], code=REFUSED, naming=[s.id(2)])
    machines[2].promote([s.peers[2]], "--default-shard-key", "other")
    s.command("--confirm", *s.receipts(), code=REFUSED, naming=[s.id(2)])
    machines[2].promote([s.peers[2]], code=REFUSED)
    machines[2].run("rollback", 1, naming=["--confirm-rollback"])
    s.command("--confirm", *s.receipts(), code=REFUSED, naming=[s.id(2)])
    s.command("--confirm-rollback", *s.receipts(), code=REFUSED, naming=[s.id(0)])
    machines[2].promote([s.peers[2]])
    assert len(s.command("--confirm", *s.receipts()[:4], "--storage", s.peers[2])["receipts"]) == 3
    for machine, operation in zip(machines, (1, 1, 2)):
        machine.run("rollback", operation)
    assert s.command("--confirm-rollback", *s.receipts())["method"] == "auto" and s.files() == s.former


@case
def foreign_and_broken_receipts_confirm_nothing(s):
    s.promote(s.peers)
    path = s.peers[2] / SAVED / "receipt.json"
    good = load(path)
    for change, code in (({"uuid": "other"}, REFUSED), ({"collection": "other"}, REFUSED), ({"shards": 4}, REFUSED),
                         ({"peer": "7"}, REFUSED), ({"peers": {good["peer"]: "x"}}, REFUSED), ({"peers": []}, INPUT)):
        put(path, {**good, **change})
        s.command("--confirm", *s.receipts(), code=code)
    for text in ("", "[]", "{}", json.dumps(good)[:-9]):
        path.write_text(text)
        s.command("--confirm", *s.receipts(), code=INPUT, naming=[path.name])
    path.write_text(json.dumps(good, indent=2).replace("\n", "\r\n"), encoding="utf-16")
    s.command("--confirm", *s.receipts())


@case
def running_and_starting_peers_are_refused_in_both_directions(s):
    (s.peers[1] / "collections/other/7/wal").mkdir(parents=True)
    for path in (s.peers[2] / LOG, s.peers[1] / "collections/other/7/wal"):
        with locked(path):
            s.refuses_promotion(naming=[path])
    s.promote(s.peers)
    with locked(s.peers[2] / LOG):
        s.refuses("rollback", 1, naming=[s.peers[2]])
        s.refuses("rollback", 1, "--dry-run")
    s.run("work")
    assert s.methods() == ["custom"] * 3, "a refused rollback does not wait for the next stop"


@case
def one_peer_is_not_changed_while_another_listens(s):
    address = load(s.peers[0] / RAFT)["peer_address_by_id"][str(s.id(1))]
    with socket.create_server(("127.0.0.1", int(address.strip("/").rpartition(":")[2]))):
        s.promote(s.peers[:1], code=REFUSED, naming=[s.id(1)])
        s.promote(s.peers[2:], "--no-peer-check")
        s.run("rollback", 1)
    s.promote(s.peers[:1])
    with socket.create_server(("127.0.0.1", int(address.strip("/").rpartition(":")[2]))):
        s.refuses("rollback", 2, naming=[s.id(1)])


@case
def what_qdrant_would_act_on_at_its_next_start_is_refused(s):
    peer, collection = s.peers[2], s.peers[2] / "collections" / NAME
    log, raft, replicas = read_log(peer), load(peer / RAFT), load(collection / "1/replica_state.json")
    config, commit = load(peer / CONFIG), raft["state"]["hard_state"]["commit"]
    holder = next(iter(replicas["peers"]))

    def raft_with(**members):
        return lambda: put(peer / RAFT, {**raft, **members})

    def state_with(part, **members):
        return raft_with(state={**raft["state"], part: {**raft["state"][part], **members}})

    def replicas_with(peers):
        return lambda: put(collection / "1/replica_state.json", {**replicas, "peers": peers})

    changes = [
        raft_with(apply_progress_queue=[commit, commit]),
        lambda: write_log(peer, log + [entry(len(log) + 1, b"not committed yet")]),
        state_with("conf_state", learners=[9]),
        state_with("hard_state", commit=0),
        raft_with(peer_metadata_by_id={"1": {"version": "1.13.6"}}),
        raft_with(peer_metadata_by_id={"1": {"version": "1.18.3"}, "2": {"version": "1.20.0"}}),
        raft_with(peer_metadata_by_id={}),
        raft_with(peer_address_by_id={**raft["peer_address_by_id"], "9": "http://127.0.0.1:9/"}),
        raft_with(this_peer_id=s.id(0)),
        lambda: put(collection / "shard_transfers", [{"shard_id": 1, "from": 1, "to": 2, "sync": False}]),
        lambda: put(collection / "resharding_state.json", {"shard_id": 3, "direction": "up"}),
        lambda: (collection / "shard_1.initializing").touch(),
        lambda: (collection / "1/shard_config.json").unlink(),
        replicas_with({**replicas["peers"], holder: "Dead"}),
        replicas_with({holder: "Active"}),
        lambda: put(peer / CONFIG, {**config, "uuid": "another"}),
        lambda: put(peer / CONFIG, {**config, "params": {**config["params"], "sharding_method": "custom"}}),
        lambda: put(peer / MAPPING, [{"key": "default", "shard_ids": [1, 2, 3]}]),
    ]
    damages = [lambda: write_log(peer, log[:-1]), lambda: (peer / LOG / "open-1").write_text("something else"),
               lambda: (peer / CONFIG).write_text("{"), lambda: put(peer / CONFIG, []), lambda: put(peer / RAFT, {})]
    for change in changes + damages:
        s.reset()
        change()
        s.refuses_promotion(code=REFUSED if change in changes else DAMAGED, naming=[peer])


@case
def elections_compacted_logs_and_odd_settings_are_accepted(s):
    log = read_log(s.peers[0])
    write_log(s.peers[0], log + [entry(len(log) + 1, term=2)])
    write_log(s.peers[1], log[8:])
    write_segment(s.peers[1] / LOG / "closed-0", log[:8])
    write_log(s.peers[2], [])
    with editing(s.peers[2] / RAFT) as raft:
        raft["latest_snapshot_meta"]["index"] = len(log)
    with editing(s.peers[0] / CONFIG) as config:
        config["params"]["sharding_method"] = "auto"
        config["metadata"] = {"params": {"sharding_method": "auto"}, "large": 2**64 - 1, "text": 'é"}\0'}
    put(s.peers[0] / f"collections/{NAME}/shard_transfers", [])
    put(s.peers[0] / f"collections/{NAME}/resharding_state.json", None)
    former = s.files()
    s.promote(s.peers)
    assert [read_log(peer) for peer in s.peers] == [log[1:] + [entry(len(log) + 1, term=2)], log[8:], []]
    assert load(s.peers[0] / CONFIG) == {**config, "params": {**config["params"], "sharding_method": "custom"}}
    s.run("rollback", 1)
    assert s.files() == former


@case
def a_plan_is_not_run_after_the_peers_have_run(s):
    job = s.folder / "job.json"
    put(job, {"kind": "qdrant.promote", "collection": NAME, "storage": list(map(str, s.peers))})
    Operator(DROVER, s.folder / "other").promote(s.peers[:1])  # the failure must not undo this
    s.run("plan", job, "--save")
    log = read_log(s.peers[1])
    write_log(s.peers[1], log + [entry(len(log) + 1, b"a change")])
    with editing(s.peers[1] / RAFT) as raft:
        raft["apply_progress_queue"] = [len(log) + 2, len(log) + 1]
    s.refuses("run", 1, code=ROLLED_BACK)
    s.run("run", job)
    assert s.methods() == ["custom"] * 3


@case
def a_rollback_that_would_lose_points_or_mix_peers_is_refused(s):
    s.promote(s.peers)
    peer = s.peers[1]
    config, raft, log = load(peer / CONFIG), load(peer / RAFT), read_log(peer)
    for name, value in (
            (MAPPING, PROMOTED + [{"key": 7, "shard_ids": [3]}]), (MAPPING, []),
            (MAPPING, [{"key": "default", "shard_ids": [0, 1, 2, 3]}]),
            (MAPPING, [{"key": "default", "shard_ids": [1, 2, 3]}]), (CONFIG, {**config, "uuid": "another"}),
            (RAFT, {**raft, "peer_address_by_id": {**raft["peer_address_by_id"], "9": "http://127.0.0.1:9/"}})):
        former = load(peer / name)
        put(peer / name, value)
        s.refuses("rollback", 1, naming=[peer])
        put(peer / name, former)
    write_log(peer, log + [entry(len(log) + 2, b"create a shard key")])
    s.refuses("rollback", 1, naming=[peer])
    write_log(peer, log)
    peer.rename(s.folder / "away")
    s.refuses("rollback", 1, naming=[peer])
    (s.folder / "away").rename(peer)
    s.run("rollback", 1)
    assert s.methods() == ["auto"] * 3


@case
def a_rollback_keeps_newer_settings_and_passes_over_a_removed_peer(s):
    s.promote(s.peers)
    gone = str(s.id(2))
    shutil.rmtree(s.peers.pop())
    for peer in s.peers:
        put(peer / MAPPING, [{"key": "default", "shard_ids": [2, 0, 1]}])
        with editing(peer / CONFIG) as config:
            config["hnsw_config"]["m"] = 48
        with editing(peer / RAFT) as raft:
            del raft["peer_address_by_id"][gone]
    s.run("rollback", 1)
    assert s.methods() == ["auto"] * 2 and [load(peer / CONFIG)["hnsw_config"]["m"] for peer in s.peers] == [48, 48]
    s.promote(s.peers, "--confirm-rollback")


@case
def keys_keep_their_type_and_names_stay_text(s):
    s.name = "größe '$x' [1]"
    for peer in s.peers:
        (peer / "collections" / NAME).rename(peer / "collections" / s.name)
    for text, key in (("12", 12), ('"12"', "12"), ('a "b" \\ é', 'a "b" \\ é'), (str(2**63 - 1), 2**63 - 1)):
        operation = s.promote([f"peer{n}/storage/" for n in range(3)], "--default-shard-key", text, cwd=s.folder)["id"]
        assert load(s.peers[0] / "collections" / s.name / "shard_key_mapping.json")[0]["key"] == key
        s.promote(s.peers, "--confirm", "--default-shard-key", text)
        s.run("rollback", operation)


@case
def bad_input_changes_nothing(s):
    before = s.tree()
    for words in ([], ["--confirm"], ["--storage", s.peers[0], "--url", "http://127.0.0.1:9"],
                  ["--storage", s.peers[0], "--verify"], ["--storage", s.peers[0], "--receipt", "r"],
                  ["--storage", s.peers[0], "--confirm", "--confirm-rollback"]):
        s.command(*words, code=USAGE)
    for key in ("", "0", '""', "a\nb", "k" * 256, str(2**63)):
        s.promote(s.peers, "--default-shard-key", key, code=INPUT, naming=["--default-shard-key"])
    s.promote([""], code=INPUT)
    s.promote([s.peers[0], f"{s.peers[0]}/."], code=INPUT)
    s.promote([s.peers[0], s.folder], code=NOT_FOUND)
    for s.name, code in (("missing", NOT_FOUND), ("..", INPUT), (f"../collections/{NAME}", INPUT), ("", INPUT)):
        s.promote(s.peers, code=code)
    job = {"kind": "qdrant.promote", "collection": NAME, "storage": [str(s.peers[0])]}
    for change in ({"storage": []}, {"storage": [7]}, {"store": "http://127.0.0.1:9"},
                   {"irreversible": True}, {"default_shard_key": 1.5}, {"confirm": True}):
        s.run("run", "-", input=json.dumps({**job, **change}), code=INPUT)
    assert s.tree() == before


@real_case
def written_folders_are_like_real_ones(s):
    def shape(value):
        if isinstance(value, dict):
            return {"ID" if key.isdigit() else key: shape(member) for key, member in value.items()}
        return type(value)

    write_cluster(s.folder / "written")
    written = s.folder / "written/peer0/storage"
    for path in written.rglob("*"):
        name = path.relative_to(written)
        assert name.name == "wal" or (s.peers[0] / name).exists(), name
        if name.suffix == ".json" and name.name != "config.json":
            assert shape(load(path)) == shape(load(s.peers[0] / name)), name
    assert shape(load(written / CONFIG)["params"]) == shape(load(s.peers[0] / CONFIG)["params"])
    assert set(load(written / CONFIG)) == set(load(s.peers[0] / CONFIG))
    assert len(read_log(s.peers[0])) == load(s.peers[0] / RAFT)["state"]["hard_state"]["commit"]


@case
def printed_lines_work_as_printed(s):
    words = ("qdrant", "promote", "--collection", NAME, *options("--storage", s.peers), "--yes")
    follow_printed_lines("qdrant.promote", s.data, words, s.files)


def main():
    with tempfile.TemporaryDirectory() as top:
        template = pathlib.Path(top, "template")
        if qdrant_server.is_available():
            with qdrant_server.Cluster(template, peers=3) as cluster:
                fill(cluster)
                cluster.stop()
            for segments in list(template.rglob("segments")):
                shutil.rmtree(segments)
        else:
            write_cluster(template)
        return run_each(cases, lambda name: contextlib.nullcontext(Site(template, pathlib.Path(top, "case"))))


sys.exit(main())
