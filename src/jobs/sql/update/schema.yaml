# SPDX-License-Identifier: Apache-2.0
sql.update:
  required: [table, set]
  properties:
    <<: *ages
    set:
      type: [array, string, object]
      description: assignments such as "cents = price * 100", or a map from columns to SQL expressions
      items: {type: string}
      additionalProperties: {type: [string, 'null']}
    keys:
      type: [array, string]
      description: only the rows with these keys; a list or the text of a CSV file
      items: {type: [string, integer, array], items: *id}
