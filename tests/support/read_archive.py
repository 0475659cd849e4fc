#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Reads an archive folder by docs/archive-format.md alone, and checks it against its manifest.

    read_archive.py FOLDER    prints one line of JSON for each frame
"""
import ctypes
import json
import pathlib
import struct
import sys

MAGIC = bytes.fromhex("F74446FE")
FRAME, CERTAIN, PROBABLE, SEAL = 1, 2, 3, 4
OUTCOMES = {CERTAIN: ("unknown", "deleted", "stayed"), PROBABLE: ("unknown", "probably deleted", "probably stayed")}

xxh3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits_withSeed
xxh3.argtypes, xxh3.restype = [ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64], ctypes.c_uint64
unzstd = ctypes.CDLL("libzstd.so.1").ZSTD_decompress
unzstd.argtypes, unzstd.restype = [ctypes.c_char_p, ctypes.c_size_t] * 2, ctypes.c_size_t


def checksum(data, seed=0):
    return xxh3(data, len(data), seed)


def read_frame(payload, raw_bytes, count, has_schema):
    buffer = ctypes.create_string_buffer(raw_bytes)
    assert unzstd(buffer, raw_bytes, payload, len(payload)) == raw_bytes
    raw, at, schema, items = buffer.raw, 0, None, []
    if has_schema:
        at = 4 + struct.unpack_from("<I", raw)[0]
        schema = json.loads(raw[4:at] or "null")
    for _ in range(count):
        key_bytes, value_bytes = struct.unpack_from("<II", raw, at)
        key_end = at + 8 + key_bytes
        value = None if value_bytes == 0xFFFFFFFF else raw[key_end:key_end + value_bytes]
        items.append({"key": raw[at + 8:key_end].hex(), "value": None if value is None else value.hex()})
        at = key_end + len(value or b"")
    assert at == raw_bytes
    return {"schema": schema, "items": items, "outcomes": ["unknown"] * count, "note": None}


def apply_note(frame, kind, payload):
    if kind == CERTAIN or frame["note"] != CERTAIN:
        count = len(frame["items"])
        outcomes = [OUTCOMES[kind][outcome]
                    for length, outcome in struct.iter_unpack("<IB", payload) for _ in range(min(length, count))]
        frame.update(note=kind, outcomes=(outcomes + ["unknown"] * count)[:count])


def read_segment(data, uid, step):
    """Returns the frames and the segment's checksum."""
    magic, version, length = struct.unpack_from("<8sII", data)
    seed = total = struct.unpack_from("<Q", data, 16 + length)[0]
    assert magic == b"DRARCH1\n" and checksum(data[:16 + length]) == seed
    header = json.loads(data[16:16 + length])
    assert version == 1 or (header["uid"], header["step"]) == (uid, step)
    at, frames = 24 + length, []
    while at < len(data):
        assert data[at:at + 4] == MAGIC
        if data[at + 4] == 1:
            number, count, raw_bytes, size = struct.unpack_from("<4Q", data, at + 8)
            kind, payload, end = FRAME, data[at + 40:at + 40 + size], at + 48 + size
            own = struct.unpack_from("<Q", data, end - 8)[0]
            assert own == checksum(data[at:end - 8], seed)
        else:
            kind, flags, owner, number, count, raw_bytes, sections, size, body, own = struct.unpack_from(
                "<BHQQIIIIQQ", data, at + 5)
            end = at + 56 + sections + size
            payload = data[end - size:end]
            assert (flags, owner) == (0, checksum(f"{uid}/{step}".encode()))
            assert (body, own) == (checksum(data[at + 56:end]), checksum(data[at:at + 48]))
        if kind == FRAME:
            assert number == len(frames)
            frames.append(read_frame(payload, raw_bytes, count, data[at + 4] != 1) | {"offset": at, "end": end})
        elif kind == SEAL:
            assert struct.unpack("<QQ", payload) == (sum(len(f["items"]) for f in frames), total)
        elif kind in OUTCOMES:
            apply_note(frames[number], kind, payload)
        total, at = checksum(struct.pack("<QQ", total, own)), end
    return frames, total


def read_archive(folder):
    manifest = json.loads((folder / "manifest.json").read_bytes())
    for listed in manifest["objects"]:
        data = (folder / listed["name"]).read_bytes()
        frames, total = read_segment(data, manifest["uid"], listed["step"])
        assert (len(data), len(frames)) == (listed["bytes"], listed["frames"])
        assert listed["checksum"] in (None, f"{total:016x}")
        yield from (frame | {"name": listed["name"]} for frame in frames)


if __name__ == "__main__":
    for one in read_archive(pathlib.Path(sys.argv[1])):
        print(json.dumps(one))
