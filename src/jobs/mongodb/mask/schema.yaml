# SPDX-License-Identifier: Apache-2.0
mongodb.mask:
  like: mongodb.purge
  required: [database, mask]
  properties:
    mask: *mask
