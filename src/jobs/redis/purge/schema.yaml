# SPDX-License-Identifier: Apache-2.0
redis.purge:
  without: [expire, spread, keep_newest]
  properties:
    <<: *ages
    keys: {<<: *texts, description: only these keys}
    types: {type: array, description: only keys of these types, items: {<<: *text, enum: [string, list, set, zset, hash, stream]}}
redis.expire:
  like: redis.purge
  required: [expire]
  properties:
    expire: {<<: *span, description: the first keys expire this long after the plan}
    spread: {<<: *span, description: the last keys expire this much later; by default a tenth of expire}
