# SPDX-License-Identifier: Apache-2.0
mongodb.drop:
  required: [database]
  properties:
    chunk_sizes: {<<: *flag, description: measure each chunk for the plan}
