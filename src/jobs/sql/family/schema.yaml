# SPDX-License-Identifier: Apache-2.0
sql.purge-family:
  like: sql.purge
  without: [mode, key, drop_partitions, hold_days, hold_until, dest, dest_table, dest_database]
  properties:
    tenant:
      <<: *closed
      description: instead of a table; chooses the matching rows in all tables
      required: [column, value]
      properties:
        column: {<<: *text, description: the column that names the tenant}
        value: {<<: *id, description: the tenant}
        row: {<<: *text, description: TABLE.COLUMN by which the tenant's own row is selected too}
    with_children: {<<: *flag, description: delete the rows that depend on the selected ones (default true)}
    skip_referenced: {<<: *flag, description: keep rows that are still referenced}
    cut_chain: {<<: *texts, description: columns that are set to NULL where they refer to a purged row}
    set_null: {<<: *texts, description: TABLE.COLUMN of children that are unlinked instead of deleted}
    keep: {<<: *name_or_names, description: tables that must not change}
    relations:
      type: array
      description: references that the database does not declare
      items:
        <<: *closed
        required: [table, column, of]
        properties:
          table: {<<: *text, description: the child table}
          column: {<<: *name_or_names, description: the child's columns}
          of: {<<: *text, description: the parent table}
          references: {<<: *name_or_names, description: the parent's columns; by default its primary key}
          when: {type: object, additionalProperties: *id, description: values of the child's other columns}
          on_delete: {<<: *text, enum: [delete, set null, keep], description: overrides a foreign key on the same columns (default delete)}
