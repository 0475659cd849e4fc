# SPDX-License-Identifier: Apache-2.0
# Anchors for all other parts, and the keys of every job. See README.md.
types:
  - &text {type: string}
  - &texts {type: array, items: *text}
  - &name_or_names {type: [string, array], items: *text}
  - &flag {type: boolean}
  - &whole {type: integer}
  - &number {type: number, minimum: 0}
  - &id {type: [string, integer]}
  - &ids {type: array, items: *id}
  - &object {type: object}
  - &closed {type: object, additionalProperties: false}
  - &count {type: [integer, string], minimum: 0, pattern: '^ *[0-9][0-9_.]* *[kKmMgG]? *$'}
  - &size {type: [integer, string], minimum: 0, pattern: '^ *[0-9][0-9_.]* *([kKmMgGtT]i?)?[bB]? *$'}
  - &span {type: [number, string], minimum: 0, pattern: '^ *([0-9][0-9_.]* *[A-Za-z]* *)+$'}
  - &age {type: [integer, string], minimum: 0, pattern: '^ *(forever|([0-9][0-9_.]* *[A-Za-z]* *)+)$'}
  - &time_type
    type: string
    enum: [date, text, seconds, milliseconds, microseconds, nanoseconds, julian, objectid]
    description: how the time is stored

# What dr_option_type becomes.
option_types: {flag: *flag, text: *text, object: *object, query: {type: [object, string]}, count: *count,
               size: *size, whole: *whole, number: *number, span: *span}

tuning: &tuning
  <<: *closed
  description: speed and quiet hours
  properties:
    rate: {<<: *count, description: items per second; 0 is no limit (default 0)}
    max_delay_ms: {<<: *span, description: how much longer the application's slow requests may take; about 1 ms if it is 0 or left out}
    throttle_query: {<<: *text, description: wait while this SQL query returns more than 0}
    batch_target_ms: {<<: *span, description: how long a batch should take (default 500)}
    batch_items_min: {<<: *count, description: items in the smallest batch (default 1)}
    batch_items_max: {<<: *count, description: items in the largest batch (default 10000)}
    batch_bytes_max: {<<: *size, description: bytes in the largest batch (default 8388608)}
    sleep_ratio: {<<: *number, description: sleep this multiple of a batch's duration after it (default 0)}
    per_node: {<<: *count, description: concurrent steps on one node; 2 for OpenSearch and Elasticsearch (default 1)}
    lanes: {<<: *count, description: concurrent steps on all nodes; 0 is no limit (default 0)}
    priority: {<<: *whole, minimum: -100, maximum: 100, description: a higher priority goes first (default 0)}
    max_items: {<<: *count, description: pause at this count; 0 is no limit (default 0)}
    fence_ms: {<<: *span, description: how long the switch of an SQL table may block writes; replaces the job's}
    quiet: {<<: *texts, description: 'when not to work, such as "Mon-Fri 08:00-18:00"'}
    timezone: {<<: *text, description: the zone of the quiet hours; by default the machine's}
    throttle_rollback: {<<: *flag, description: slow a rollback down in the same way}

job:
  store: {<<: *text, description: a URL or the name of a store}
  database: {<<: *text, description: the database or schema}
  allow_scan: {<<: *flag, description: accept a plan that reads everything}
  whole_collection: {<<: *flag, description: accept a selection that matches every item}
  accept: {type: array, items: *text, description: the names of decisions that a refusal has asked for}
  irreversible: {<<: *flag, description: keep no archive and allow no rollback}
  archive_days: {<<: *span, description: how long a rollback is possible (default 30)}
  max_items: {<<: *count, description: refuse a larger plan and pause at this count}
  drift: {<<: *number, description: pause when the deleted items exceed the plan by this fraction (default 0.5)}
  run_time: {<<: *span, description: stop after this long and leave the rest to the next run}
  note: {<<: *text, description: a remark that is stored with the operation}
  tuning: *tuning

ages: &ages
  older_than:
    <<: *age
    type: [object, integer, string]
    description: only items whose time is older than this
    additionalProperties: false
    required: [age]
    properties:
      column: {<<: *text, description: the column with the time}
      field: {<<: *text, description: the same as column}
      age: {<<: *age, description: 'the age, such as 12h, 30d, 6mo or 7y'}
      type: *time_type
      timezone: {<<: *text, description: the zone of a column that has none}
      tenant: {<<: *text, description: the column that chooses one of the ages}
      ages: {type: [object, array], additionalProperties: *age, items: *text, description: an age or forever for each tenant}
  field: {<<: *text, description: the column with the time if older_than is only an age}
  field_type: *time_type
  keep_newest:
    <<: *closed
    description: keep the newest items and select the others
    required: [count]
    properties:
      count: {<<: *count, description: how many stay}
      per: {<<: *name_or_names, description: the columns that name the parent}
      by: {<<: *text, description: the column that orders the items}

mask: &mask
  type: object
  description: what replaces the value of each column or field
  additionalProperties:
    type: [string, object, 'null']
    description: the mask of this column or field
    pattern: '^(null|random|hash|now)$'
    additionalProperties: false
    properties:
      text: {<<: *text, description: a fixed text}
      template: {<<: *text, description: 'a text with values of the same item, such as "deleted-{id}"'}
      random: &token
        type: [string, object, 'null']
        description: a random token
        additionalProperties: false
        properties: {suffix: {<<: *text, description: follows the token}}
      hash: {<<: *token, description: a keyed hash of the value}
