# SPDX-License-Identifier: Apache-2.0
mongodb.mask:
  like: mongodb.purge
  required: [database, mask]
  properties:
    mask: *mask
    elements: {type: object, description: an erasure sets it to mask only some elements of an array}
