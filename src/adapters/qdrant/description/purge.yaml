# SPDX-License-Identifier: Apache-2.0
qdrant.purge:
  without: [keep_newest]
  required: [collection]
  properties:
    <<: *ages
