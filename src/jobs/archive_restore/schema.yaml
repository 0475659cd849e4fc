# SPDX-License-Identifier: Apache-2.0
archive.restore:
  required: [operation]
  properties:
    operation: {<<: *whole, description: the operation whose archive is read}
    keys: {type: array, description: only the rows with these keys}
    options: {<<: *object, description: column and table options as for a rollback}
