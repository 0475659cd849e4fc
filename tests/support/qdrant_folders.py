# SPDX-License-Identifier: Apache-2.0
"""Writes and reads the storage folders of stopped Qdrant peers, without segments.

e2e/qdrant/test_qdrant_promote.py compares them with those of real peers when `qdrant` is on PATH."""
import json
import struct

VERSION = "1.18.3"
SEGMENT_BYTES = 64 * 1024
CRC_TABLE = list(range(256))
for _ in range(8):
    CRC_TABLE = [value >> 1 ^ (0x82f63b78 if value & 1 else 0) for value in CRC_TABLE]


def next_crc(previous, data):
    crc = int(f"{previous:032b}"[::-1], 2)
    for byte in data:
        crc = crc >> 8 ^ CRC_TABLE[(crc ^ byte) & 0xff]
    return crc ^ 0xffffffff


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def entry(index, data=b"", term=1):
    """A Raft entry. That of an election has no data."""
    return b"\x10" + varint(term) + b"\x18" + varint(index) + (b"\x22" + varint(len(data)) + data if data else b"")


def write_segment(path, entries, size=SEGMENT_BYTES):
    crc = 0x1234abcd
    with open(path, "wb") as file:
        file.write(b"wal\0" + struct.pack("<I", crc))
        for one in entries:
            record = struct.pack("<Q", len(one)) + one + bytes((4 - len(one)) % 8)
            crc = next_crc(crc, record)
            file.write(record + struct.pack("<I", crc))
        file.truncate(max(size, file.tell() + 16))


def read_log(storage):
    """The entries of a peer's Raft log, as bytes."""
    entries = []
    for path in sorted((storage / "collections_meta_wal").glob("[co]*-*")):
        with open(path, "rb") as file:
            assert file.read(4) == b"wal\0"
            crc, = struct.unpack("<I", file.read(4))
            while True:
                head = file.read(8)
                length, = struct.unpack("<Q", head)
                body = file.read(length + (4 - length) % 8)
                crc = next_crc(crc, head + body)
                if file.read(4) != struct.pack("<I", crc):
                    break
                entries.append(body[:length])
    return entries


def write_log(storage, entries):
    for path in (storage / "collections_meta_wal").iterdir():
        path.unlink()
    write_segment(storage / "collections_meta_wal/open-1", entries)


def put(path, value):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(value, separators=(",", ":")))


def write_collection(path, peer, ids, shards):
    put(path / "config.json", {
        "params": {"vectors": {"size": 4, "distance": "Dot"}, "shard_number": shards, "replication_factor": 2,
                   "write_consistency_factor": 1, "on_disk_payload": True},
        "hnsw_config": {"m": 16}, "optimizer_config": {"deleted_threshold": 0.2}, "wal_config": {"wal_capacity_mb": 1},
        "quantization_config": None, "uuid": "7a0c4bd2-51c1-4a43-8e9d-0d5f6b1c2e3f"})
    (path / "version.info").write_text("0.4.2")
    put(path / "shard_key_mapping.json", [])
    for shard in range(shards):
        holders = {ids[shard % len(ids)], ids[(shard + 1) % len(ids)]}
        put(path / f"{shard}/shard_config.json", {"type": "ReplicaSet"})
        put(path / f"{shard}/replica_state.json", {"is_local": peer in holders, "this_peer_id": peer,
                                                   "peers": {str(holder): "Active" for holder in holders}})
        if peer in holders:
            (path / f"{shard}/wal").mkdir()


def write_cluster(storages, collection, addresses, shards=3, entries=20):
    """One folder for each peer of a cluster with one collection. `addresses` are those of the peers' gRPC ports."""
    ids = [4001 + n for n in range(len(storages))]
    for peer, storage in zip(ids, storages):
        put(storage / "raft_state.json", {
            "state": {"hard_state": {"term": 1, "vote": ids[0], "commit": entries},
                      "conf_state": {"voters": ids, "learners": [], "voters_outgoing": [], "learners_next": [],
                                     "auto_leave": False}},
            "latest_snapshot_meta": {"term": 0, "index": 0}, "apply_progress_queue": [entries + 1, entries],
            "first_voter": ids[0], "peer_address_by_id": dict(zip(map(str, ids), addresses)),
            "peer_metadata_by_id": {str(one): {"version": VERSION} for one in ids}, "this_peer_id": peer})
        (storage / "collections_meta_wal").mkdir()
        write_log(storage, [entry(1)] + [entry(index, b"change" * (index % 9 + 1)) for index in range(2, entries + 1)])
        write_collection(storage / "collections" / collection, peer, ids, shards)
