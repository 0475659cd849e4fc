# SPDX-License-Identifier: Apache-2.0
# The configuration, the policy file and the subject map. See README.md.
config:
  <<: *closed
  title: drover's configuration
  properties:
    stores:
      type: object
      description: databases by name
      additionalProperties:
        type: [string, object]
        additionalProperties: false
        properties:
          url: {<<: *text, description: the store's URL}
          url_env: {<<: *text, description: the variable that holds the URL}
          password_env: {<<: *text, description: the variable that holds the password}
          password_file: {<<: *text, description: a file whose first line is the password}
    archive: {<<: *text, description: a bucket for archives}
    state: {<<: *text, description: shared state in PostgreSQL}
    subject_map: {<<: *text, description: the map for erasing a person}
    policies: {<<: *text, description: the policy file}
    protect: {<<: *texts, description: patterns of names that no job may erase}
    defaults: *tuning
    threads: {<<: *whole, minimum: 1, maximum: 256, description: concurrent steps in this process}
    log_level: {<<: *text, enum: [error, warn, info, debug]}
    log_file: {<<: *text, description: append the log to this file}
    allowed_hosts: {<<: *texts, description: further host names of a daemon without tokens}
    allow_rows: {<<: *flag, description: let a daemon without tokens serve rows}
    named_stores_only: {<<: *flag, description: limit tokens below admin to the named stores}
    encryption:
      <<: *closed
      properties:
        key_file: {<<: *text, description: the file with the secret keys}
        recipients: {<<: *texts, description: further public keys that can open new archives}
    notify:
      <<: *closed
      description: where to send notifications
      properties: &hooks
        webhook: {<<: *text, description: receives the JSON in a POST request}
        command: {<<: *text, description: receives the JSON on standard input}
    alerts:
      <<: *closed
      description: thresholds; 0 turns an alert off
      properties:
        <<: *hooks
        rollback_failure_rate: {<<: *number, maximum: 1}
        stuck: *span
        orphans: *count
        queue_depth: *count
        failed_last_hour: *count
        dead_nodes: *count
        lost_copies: *count
        lost_archives: *count
        policies: *count
        repeat: {<<: *span, description: how often to repeat an alert that keeps firing}
    maintenance: &maintenance
      <<: *closed
      description: when the daemon checks health and cleans up
      properties:
        enabled: *flag
        health_every: *span
        recover: *flag
        asks_nodes: *flag
        node_wait: *span
        leftovers_every: *span
        clusters_every: {<<: *span, description: the same as leftovers_every}
        daily_at: {<<: *text, description: 'such as 02:00, or off'}
        weekly_at: {<<: *text, description: 'such as sun 03:00, or off'}
        expire_archives: *flag
        ages: {<<: *closed, properties: {leftovers: *span, failed: *span, queue: *span, state: *span, clusters: *span, groups: *span}}
    tend: {<<: *maintenance, description: the same as maintenance}

# A policy also takes the keys of every kind that can be a policy.
policy:
  <<: *closed
  properties:
    schedule: {<<: *text, description: 'five cron fields, or @hourly, @daily, @weekly, @monthly or @yearly'}
    timezone: {<<: *text, description: the zone of the schedule}
    description: {<<: *text, description: what is kept and why}
    enabled: *flag
    approve_factor: {<<: *number, description: a run this many times larger than usual waits for approval}
    approve_above: {<<: *count, description: smaller runs never wait because of their size}
    alert_after: {<<: *span, description: alert after this long without success}
    overdue_after: {<<: *span, description: alert when an item is overdue for this long}
    plan_time: {<<: *span, description: the longest time that planning may take}

policies:
  <<: *closed
  title: drover's retention policies
  required: [policies]
  properties:
    defaults: &policy {$ref: '#/definitions/policy'}
    policies: {type: [object, 'null'], description: policies by name, additionalProperties: *policy}

lookup: &lookup
  additionalProperties:
    type: [string, object]
    description: an identity or PLACE.FIELD
    additionalProperties: false
    properties:
      from: {<<: *text, description: an identity or PLACE.FIELD}
      as: {<<: *text, enum: [any, string, integer, objectid, uuid, hex]}
      ignore_case: *flag

place:
  <<: *closed
  properties:
    store: {<<: *text, description: a URL or the name of a store}
    database: {<<: *text, description: the database or schema}
    table: {<<: *text, description: by default the name of the place}
    collection: {<<: *text, description: by default the name of the place}
    find:
      <<: *lookup
      type: [object, array]
      description: fields that must all match or a list of such alternatives
      items: {<<: [*object, *lookup]}
    when: {<<: *object, description: values that an item must have as well}
    keys: {<<: *name_or_names, description: 'such as "user:{users.id}"'}
    patterns: {<<: *name_or_names, description: 'such as "session:{users.id}:*"'}
    prefixes: {<<: *name_or_names, description: 'such as "users/{users.id}/"'}
    action: &action {<<: *text, enum: [delete, mask, keep], description: what happens to the items}
    mask: *mask
    reason: {<<: *text, description: why the items stay; the certificate quotes it}
    people: {<<: *flag, description: whether each item is one person}
    owners: {<<: *name_or_names, description: columns whose reference makes a row the person's}
    mentions: {<<: *name_or_names, description: columns that only name the person in somebody else's row}
    shared: {<<: *text, enum: [erase, keep], description: what happens to items that also belong to others}
    review: {<<: *text, description: what a draft could not judge; plans repeat it and `subject check` fails}
    relations:
      type: array
      description: references that the database does not declare
      items:
        <<: *closed
        required: [column, of]
        properties:
          table: {<<: *text, description: by default the table of the place}
          column: {<<: *name_or_names, description: the child's columns}
          of: {<<: *text, description: the parent table}
          references: {<<: *name_or_names, description: the parent's columns}
    options:
      <<: *closed
      description: further keys for its jobs
      properties: {allow_triggers: *flag, allow_row_security: *flag, allow_misfits: *flag, tuning: *tuning}
    children:
      <<: *object
      description: tables that refer to it; those that are not listed share its fate
      additionalProperties: {anyOf: [*action, &place {$ref: '#/definitions/place'}]}

map: &map
  <<: *closed
  title: drover's map of where a person is
  required: [identities, places]
  properties:
    identities: {<<: *texts, description: what a request names a person by}
    stores: {<<: *object, description: URLs by name, additionalProperties: *text}
    places: {<<: *object, additionalProperties: {allOf: [*place, {required: [store]}]}}
    not_personal:
      <<: *object
      description: for each store the tables that `subject check` accepts; each with a reason
      additionalProperties: {<<: *object, additionalProperties: {<<: *text, minLength: 1}}
