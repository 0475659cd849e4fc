# SPDX-License-Identifier: Apache-2.0
sql.run:
  required: [sql]
  properties:
    sql: {<<: *text, description: DELETE and UPDATE statements with the other lines of their runbook}
    where_timezone: {<<: *text, description: the time zone of each DELETE and UPDATE unless the file sets one}
