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
        description: a URL, or an object with these keys
        additionalProperties: false
        properties:
          url: {<<: *text, description: the store's URL}
          url_env: {<<: *text, description: the variable that holds the URL}
          password_env: &password_env {<<: *text, description: the variable that holds the password}
          password_file: &password_file {<<: *text, description: a file whose first line is the password}
          password_command: &password_command {<<: *texts, description: a program and its arguments; it has 30 seconds to print the password}
          password_format: &password_format {<<: *text, enum: [text, json], description: 'with json, the file or program gives an object with username and password, which may stand under data'}
    archive: {<<: *text, description: a bucket for archives as s3://BUCKET/PREFIX}
    state: {<<: *text, description: shared state in PostgreSQL}
    state_login:
      <<: *closed
      description: the source of the password for the URL in state
      properties: {password_env: *password_env, password_file: *password_file, password_command: *password_command, password_format: *password_format}
    subject_map: {<<: *text, description: the subject map (default subject-map.yaml in the data folder)}
    policies: {<<: *text, description: the policy file (default policies.yaml in the data folder)}
    protect: {<<: *texts, description: patterns of names that no job may delete from}
    tiers: {<<: *texts, description: the folders and buckets where a daemon may write cold tiers}
    defaults: *tuning
    threads: {<<: *whole, minimum: 1, maximum: 256, description: concurrent steps in this process (default 4)}
    log_level: {<<: *text, enum: [error, warn, info, debug], description: by default info for a daemon and otherwise warn}
    log_file: {<<: *text, description: append the log to this file}
    allowed_hosts: {<<: *texts, description: further host names of an anonymous daemon}
    allow_rows: {<<: *flag, description: let an anonymous daemon serve rows}
    named_stores_only: {<<: *flag, description: "false lets tokens below admin name any URL or file, and true only stores by their names"}
    encryption:
      <<: *closed
      description: the keys of archives
      properties:
        key_file: {<<: *text, description: the file with the secret keys; none turns encryption off}
        recipients: {<<: *texts, description: further public keys that can open new archives}
    notify:
      <<: *closed
      description: where to send notifications
      properties: &hooks
        webhook: {<<: *text, description: the URL that receives a POST request}
        webhook_from: {<<: *object, description: "where a secret URL is kept instead: env or file"}
        format: {<<: *text, enum: [drover, slack, teams], description: "what the webhook receives: drover's own JSON, or a message for an incoming webhook of Slack or a Workflows webhook of Teams (default drover)"}
        headers: &headers {<<: *object, description: "the webhook's headers; each is a text, or an object with env or file and an optional prefix"}
        proxy_from_environment: {<<: *flag, description: "reach the webhook as HTTPS_PROXY, HTTP_PROXY and NO_PROXY say"}
        command: {<<: *text, description: receives the JSON on standard input; it is split at spaces and run without a shell}
    outside:
      <<: *object
      description: the parties that the map of an erasure can name
      additionalProperties:
        <<: *closed
        properties:
          webhook: {<<: *text, description: receives the identifiers in a POST request}
          command: {<<: *texts, description: a program and its arguments; it receives the identifiers on standard input}
          task: {<<: *text, description: what a person has to do}
          headers: *headers
          timeout: {<<: *span, description: the time limit of one call (default 30s)}
    alerts:
      <<: *closed
      description: thresholds; 0 turns an alert off
      properties:
        <<: *hooks
        format: {<<: *text, enum: [drover, slack, teams, pagerduty, alertmanager], description: "what the webhook receives. Alertmanager gets each firing alert again with every check, and ends it after eight days without one (default drover)"}
        routing_key: {type: [string, object], description: "the integration key for pagerduty; a text, or an object with env or file"}
        rollback_failure_rate: {<<: *number, maximum: 1, description: alert if a larger share of a day's rollbacks failed (default 0.05)}
        stuck: {<<: *span, description: alert if an operation has made no progress for longer (default 30m)}
        orphans: {<<: *count, description: alert if more resources are left over (default 50)}
        queue_depth: {<<: *count, description: alert if more steps are waiting (default 1000)}
        failed_last_hour: {<<: *count, description: alert if more operations failed in the last hour (default 10)}
        dead_nodes: {<<: *count, description: alert if this many nodes of sharded tables do not answer (default 1)}
        lost_copies: {<<: *count, description: alert if this many shards lack a copy (default 1)}
        lost_archives: {<<: *count, description: alert if this many archives are damaged or missing (default 1)}
        policies: {<<: *count, description: alert if this many policies have the same trouble (default 1)}
        repeat: {<<: *span, description: how often to repeat an alert that keeps firing (default 1h)}
    maintenance: &maintenance
      <<: *closed
      description: when the daemon checks health and cleans up, in local time; 0s turns a task off
      properties:
        enabled: {<<: *flag, description: 'run this schedule; without a daemon, jobs remove old records (default true)'}
        health_every: {<<: *span, description: check health and send alerts (default 5m)}
        recover: {<<: *flag, description: repair what a check finds (default true)}
        asks_nodes: {<<: *flag, description: also check the nodes of sharded tables (default true)}
        node_wait: {<<: *span, description: how long to wait for those nodes (default 5s)}
        leftovers_every: {<<: *span, description: clean up leftovers (default 1h)}
        clusters_every: {<<: *span, description: the same as leftovers_every}
        daily_at: {<<: *text, description: 'when to clean up failed and ended operations, or off (default 02:00)'}
        weekly_at: {<<: *text, description: 'when to clean up everything but archives, or off (default sun 03:00)'}
        expire_archives: {<<: *flag, description: remove archives when they are due; by default unless enabled is false or weekly_at is off}
        ages:
          <<: *closed
          description: how old things must be before a cleanup removes them
          properties:
            leftovers: {<<: *span, description: leftover shards (default 1h)}
            failed: {<<: *span, description: failed operations (default 24h)}
            queue: {<<: *span, description: 'ended operations (default 7d; without a daemon 400d)'}
            state: {<<: *span, description: 'history (default 30d; without a daemon 400d). If you set it, the audit too'}
            clusters: {<<: *span, description: the same as leftovers}
            groups: {<<: *span, description: the same as failed}
    tend: {<<: *maintenance, description: the same as maintenance}

# A policy also takes the keys of every kind that can be a policy.
policy:
  <<: *closed
  properties:
    schedule: {<<: *text, description: 'five cron fields, or @hourly, @daily, @weekly, @monthly or @yearly'}
    timezone: {<<: *text, description: the zone of the schedule}
    description: {<<: *text, description: what is kept and why}
    enabled: {<<: *flag, description: whether the policy runs (default true)}
    approve_factor: {<<: *number, description: a run this many times larger than usual waits for approval; 0 turns that off (default 5)}
    approve_above: {<<: *count, description: smaller runs never wait because of their size (default 1000)}
    alert_after: {<<: *span, description: alert after this long without success; by default it follows the schedule}
    overdue_after: {<<: *span, description: alert when an item is overdue for this long; by default it follows the schedule}
    plan_time: {<<: *span, description: the longest time that planning may take (default 1h)}

policies:
  <<: *closed
  title: drover's retention policies
  required: [policies]
  properties:
    defaults: {$ref: '#/definitions/policy', description: keys that apply to every policy that does not set them}
    policies: {type: [object, 'null'], description: policies by name, additionalProperties: {$ref: '#/definitions/policy'}}

lookup: &lookup
  additionalProperties:
    type: [string, object]
    description: an identity or ENTRY.FIELD
    additionalProperties: false
    properties:
      from: {<<: *text, description: an identity or ENTRY.FIELD}
      as: {<<: *text, enum: [any, string, integer, objectid, uuid, hex], description: the type in which the value is stored}
      ignore_case: {<<: *flag, description: compare without regard to case}

place:
  <<: *closed
  properties:
    outside: {<<: *text, description: 'a party in the configuration, instead of a store'}
    send: {<<: *object, description: what that party gets; each value is an identity or ENTRY.FIELD, additionalProperties: *text}
    early: {<<: *flag, description: tell that party without waiting for the undo period}
    store: {<<: *text, description: a URL or the name of a store}
    database: {<<: *text, description: the database or schema}
    table: {<<: *text, description: the table; by default the name of the entry}
    collection: {<<: *text, description: the collection; by default the name of the entry}
    index: {<<: *text, description: 'the same as collection; also an alias, a pattern or a data stream'}
    find:
      <<: *lookup
      type: [object, array]
      description: columns or fields that must all match, or a list of such alternatives
      items: {<<: [*object, *lookup]}
    when: {<<: *object, description: values that an item must have as well}
    keys: {<<: *name_or_names, description: 'Redis keys or objects, such as "user:{users.id}"'}
    patterns: {<<: *name_or_names, description: 'patterns of Redis keys, such as "session:{users.id}:*"'}
    prefixes: {<<: *name_or_names, description: 'folders in a bucket, such as "users/{users.id}/"'}
    action: &action {<<: *text, enum: [delete, mask, keep], description: what happens to the items}
    mask: *mask
    reason: {<<: *text, description: why the items stay; the certificate quotes it}
    elements: {<<: *text, description: an array of which only the elements that match are masked and reported}
    people: {<<: *flag, description: whether each item is one person}
    owners: {<<: *name_or_names, description: 'only in a map for `subject convert`; use `owner` under `links`'}
    mentions: {<<: *name_or_names, description: 'with `find` and `mask`: columns that only name the person in somebody else''s row'}
    shared: {<<: *text, enum: [erase, keep], description: what happens to items that also belong to others}
    review: {<<: *text, description: 'an open question; `subject check` fails, and the entry is skipped'}
    not_exported: {<<: *name_or_names, description: columns or fields that the access report leaves out}
    relations:
      type: array
      description: 'only in a map for `subject convert`; use `to` under `links`'
      items:
        <<: *closed
        required: [column, of]
        properties:
          table: {<<: *text, description: the child table; by default the table of the entry}
          column: {<<: *name_or_names, description: the child's columns}
          of: {<<: *text, description: the parent table}
          references: {<<: *name_or_names, description: the parent's columns}
    options:
      <<: *closed
      description: further keys for its jobs
      properties:
        allow_triggers: &as_in_job {<<: *flag, description: as in a job}
        allow_row_security: *as_in_job
        allow_misfits: *as_in_job
        lift_blocks: *as_in_job
        undo_without_triggers: *as_in_job
        tuning: *tuning
    children:
      <<: *object
      description: tables that refer to it; those that are not listed share its fate
      additionalProperties: {anyOf: [*action, &place {$ref: '#/definitions/place'}]}

link: &link
  type: [string, object]
  additionalProperties: false
  required: [link]
  properties:
    link: {<<: *text, description: TABLE.COLUMN; the columns of one key are joined by a plus sign}
    to: &link_to {<<: *text, description: 'TABLE.COLUMN or an identity; needed without a foreign key, and for same_person'}
    when: &link_when {<<: *object, description: 'values that a row must have as well, such as the type of a polymorphic link'}
    confirmed_by: &link_confirmed_by {<<: *text, description: a further identity counts only if this column is true or has a time}

links: &links
  <<: *link
  type: [string, object, array, 'null']
  items: *link

map: &map
  <<: *closed
  title: drover's map of where a person is
  required: [version, identities, places]
  properties:
    version: {type: integer, minimum: 3, maximum: 3, description: '`subject convert` rewrites a map with a lower one, or without any'}
    identities: {<<: *texts, description: 'what a request can name a person by, such as email'}
    stores: {<<: *object, description: URLs by name, additionalProperties: *text}
    places: {<<: *object, description: where people are stored, additionalProperties: {allOf: [*place, {anyOf: [{required: [store]}, {required: [outside, send]}]}]}}
    links:
      <<: *object
      description: for each SQL store, what its links mean
      additionalProperties:
        type: array
        items:
          <<: *closed
          properties:
            owner: {<<: *links, description: 'links, such as posts.user_id, that make a row the person''s'}
            mention: {<<: *links, description: links that only name the person in somebody else's row}
            same_person: {<<: *links, description: 'links between two rows of one person, or columns with further identities'}
            unrelated: {<<: *links, description: links that say nothing about a person}
            undecided: {<<: *links, description: links for which a draft has no safe proposal}
            to: *link_to
            when: *link_when
            confirmed_by: *link_confirmed_by
            shared: {<<: *text, enum: [erase, keep], description: what happens to rows that also belong to somebody else}
            review: {<<: *text, description: an open question; these links have no decision until it is removed}
    fail_on:
      type: array
      description: the findings that make `subject check` fail instead of warn
      items: {<<: *text, enum: [unmapped, missing, review, undecided, unsearched, polymorphic, key_value, json, unreviewed, changed, all]}
    not_personal:
      <<: *object
      description: for each store, the tables that `subject check` accepts, each with a reason
      additionalProperties: {<<: *object, additionalProperties: {<<: *text, minLength: 1}}
