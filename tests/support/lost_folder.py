# SPDX-License-Identifier: Apache-2.0
"""Loses a data folder, and edits the manifests of its archives."""
import json
import pathlib
import tempfile

from read_archive import checksum, keyed_hash, open_data_key


def compact(manifest):
    return json.dumps(manifest, sort_keys=True, separators=(",", ":"), ensure_ascii=False)


def edit_manifest(folder, change, key_file=None):
    """Calls `change` with the manifest, and stores it with a valid checksum, and with `key_file` a valid MAC."""
    path = pathlib.Path(folder, "manifest.json")
    manifest = json.loads(path.read_bytes())
    del manifest["checksum"]
    change(manifest)
    if key_file:
        del manifest["mac"]
        manifest["mac"] = keyed_hash(open_data_key(path.parent, key_file), compact(manifest))
    text = compact(manifest)
    path.write_text(json.dumps({**manifest, "checksum": f"{checksum(text.encode()):016x}"}))


def leave_out_steps(manifest):
    """The least that a manifest may say, as for an operation with very many steps."""
    for name in "ranges", "started_at", "items_conflict":
        del manifest[name]
    manifest["commands"] = [{name: step[name] for name in ("step", "stage", "node", "title", "command", "rollback")}
                            for step in manifest["commands"]]


def lose(data, lists_steps=True):
    """Moves the data folder away and removes its queue. Returns where it is now."""
    data = pathlib.Path(data)
    backup = data.rename(pathlib.Path(tempfile.mkdtemp(dir=data.parent), "backup"))
    for path in backup.glob("queue.db*"):
        path.unlink()
    for folder in [] if lists_steps else backup.glob("archive/op-*"):
        edit_manifest(folder, leave_out_steps)
    return backup
