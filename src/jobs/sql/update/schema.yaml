# SPDX-License-Identifier: Apache-2.0
sql.update:
  required: [table, set]
  properties:
    <<: *ages
    keys:
      type: [array, string]
      description: only the rows with these keys; a list or the text of a CSV file
      items: {type: [string, integer, array], items: *id}
