#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Reads an archive folder by docs/reference/archive-format.md alone, and checks it against its manifest.

    read_archive.py FOLDER [KEY-FILE]    prints one line of JSON for each frame
"""
import base64
import ctypes
import hashlib
import json
import pathlib
import struct
import sys

MAGIC = bytes.fromhex("F74446FE")
FRAME, CERTAIN, PROBABLE, SEAL, MOVED, VACANCY = 1, 2, 3, 4, 6, 7
REWRITTEN = 2
OUTCOMES = {CERTAIN: ("unknown", "deleted", "stayed"), PROBABLE: ("unknown", "probably deleted", "probably stayed")}

xxh3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits_withSeed
xxh3.argtypes, xxh3.restype = [ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64], ctypes.c_uint64
unzstd = ctypes.CDLL("libzstd.so.1").ZSTD_decompress
unzstd.argtypes, unzstd.restype = [ctypes.c_char_p, ctypes.c_size_t] * 2, ctypes.c_size_t
sodium = ctypes.CDLL("libsodium.so.23")
U64 = ctypes.c_uint64


def checksum(data, seed=0):
    return xxh3(data, len(data), seed)


def keyed_hash(key, text):
    return hashlib.blake2b(text.encode(), key=key, digest_size=32).hexdigest()


def open_data_key(folder, key_file):
    assert sodium.sodium_init() >= 0
    stored = json.loads((folder / "key").read_bytes())
    entries = {entry["key"]: base64.b64decode(entry["sealed"]) for entry in stored["recipients"]}
    for line in pathlib.Path(key_file).read_text().splitlines():
        if line.startswith("drover-secret-"):
            secret, public, key = bytes.fromhex(line[14:78]), *(ctypes.create_string_buffer(32) for _ in range(2))
            sodium.crypto_scalarmult_base(public, secret)
            sealed = entries.get(hashlib.blake2b(public.raw, digest_size=32).hexdigest()[:16])
            if sealed:
                assert sodium.crypto_box_seal_open(key, sealed, U64(len(sealed)), public, secret) == 0
                assert stored["uid"] == "k" + keyed_hash(key.raw, "uid")[:31]
                return key.raw
    raise LookupError("no key of the file is a recipient")


def decrypt(key, label, message):
    plain = ctypes.create_string_buffer(len(message) - 40)
    assert sodium.crypto_aead_xchacha20poly1305_ietf_decrypt(
        plain, None, None, message[24:], U64(len(message) - 24), label, U64(len(label)), message[:24], key) == 0
    return plain.raw


def read_frame(payload, raw_bytes, count, has_schema, is_rewritten):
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
    assert raw_bytes - at == is_rewritten * ((count + 7) // 8)
    for number, item in enumerate(items if is_rewritten else []):
        item["erased"] = bool(raw[at + number // 8] >> number % 8 & 1)
    return {"schema": schema, "items": items, "outcomes": ["unknown"] * count, "note": None}


def apply_note(frame, kind, payload):
    if kind == CERTAIN or frame["note"] != CERTAIN:
        count = len(frame["items"])
        outcomes = [OUTCOMES[kind][outcome]
                    for length, outcome in struct.iter_unpack("<IB", payload) for _ in range(min(length, count))]
        frame.update(note=kind, outcomes=(outcomes + ["unknown"] * count)[:count])


def read_segment(data, uid, step, key=None):
    """Returns the frames and the segment's checksum."""
    magic, version, length = struct.unpack_from("<8sII", data)
    seed = total = struct.unpack_from("<Q", data, 16 + length)[0]
    assert magic == b"DRARCH1\n" and checksum(data[:16 + length]) == seed
    header = json.loads(data[16:16 + length])
    assert version == 1 or (header["uid"], header["step"]) == (uid, step)
    if key:
        place = " of {installation}/{uid}/{operation}/{step}".format(**header).encode()
        assert isinstance(json.loads(decrypt(key, b"context" + place, base64.b64decode(header["context"]))), dict)
    at, frames = 24 + length, []
    while at < len(data):
        assert data[at:at + 4] == MAGIC
        is_rewritten = False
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
            is_rewritten, flags = bool(flags & REWRITTEN), flags & ~REWRITTEN
            assert (flags, owner) == (int(bool(key) and kind != SEAL), checksum(f"{uid}/{step}".encode()))
            assert (body, own) == (checksum(data[at + 56:end]), checksum(data[at:at + 48]))
            if flags and sections:
                decrypt(key, b"sections" + place + data[at:at + 40], data[at + 56:end - size])
            if flags:
                payload = decrypt(key, b"payload" + place + data[at:at + 40], payload)
        if kind == FRAME:
            assert number == len(frames)
            frame = read_frame(payload, raw_bytes, count, data[at + 4] != 1, is_rewritten)
            frames.append(frame | {"offset": at, "end": end})
        elif kind == VACANCY and number == len(frames):
            frames.append({"items": [None] * count, "outcomes": ["unknown"] * count, "note": None})
        elif kind == MOVED:
            moved = read_frame(payload, raw_bytes, count, True, True)
            frames[number].update(schema=moved["schema"], items=moved["items"], offset=at, end=end)
        elif kind == SEAL:
            assert struct.unpack("<QQ", payload) == (sum(len(f["items"]) for f in frames), total)
        elif kind in OUTCOMES:
            apply_note(frames[number], kind, payload)
        total, at = checksum(struct.pack("<QQ", total, own)), end
    for frame in frames:
        frame["outcomes"] = ["erased" if item.get("erased") else outcome
                             for item, outcome in zip(frame["items"], frame["outcomes"], strict=True)]
    return frames, total


def read_archive(folder, key_file=None):
    manifest = json.loads((folder / "manifest.json").read_bytes())
    key = open_data_key(folder, key_file) if manifest["uid"].startswith("k") else None
    if key:
        signed = {name: value for name, value in manifest.items() if name not in ("mac", "checksum")}
        assert manifest["mac"] == keyed_hash(key, json.dumps(signed, sort_keys=True, separators=(",", ":"),
                                                             ensure_ascii=False))
    for listed in manifest["objects"]:
        data = (folder / listed["name"]).read_bytes()
        frames, total = read_segment(data, manifest["uid"], listed["step"], key)
        assert (len(data), len(frames)) == (listed["bytes"], listed["frames"])
        assert listed["checksum"] in (None, f"{total:016x}")
        yield from (frame | {"name": listed["name"]} for frame in frames)


if __name__ == "__main__":
    for one in read_archive(pathlib.Path(sys.argv[1]), *sys.argv[2:]):
        print(json.dumps(one))
