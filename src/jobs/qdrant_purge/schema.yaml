# SPDX-License-Identifier: Apache-2.0
qdrant.purge:
  required: [collection]
  properties:
    <<: *ages
