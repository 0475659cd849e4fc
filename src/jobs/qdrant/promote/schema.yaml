# SPDX-License-Identifier: Apache-2.0
qdrant.promote:
  required: [collection, storage]
  properties:
    default_shard_key: {<<: *id, description: the key that all shards get}
    peer_check: {<<: *flag, description: refuse while another peer's address answers (default true)}
