# SPDX-License-Identifier: Apache-2.0
sql.purge:
  required: [table]
  without: [keep, set_null, skip_referenced, cut_chain]
  properties:
    <<: *ages
    keys:
      type: [array, string]
      description: only the rows with these keys; a list or the text of a CSV file
      items: {type: [string, integer, array], items: *id}
    mode: {<<: *text, enum: [rows, truncate, drop], description: remove rows or the whole table}
    tier_by: {<<: *text, enum: [day, month, year, none], description: the periods of the cold tier's files (default month)}
    tier_mask: *mask
    hold_until: {<<: *id, description: the end of the grace period in milliseconds since 1970}
