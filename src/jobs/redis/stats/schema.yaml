# SPDX-License-Identifier: Apache-2.0
redis.purge-stats:
  properties:
    services: {<<: *ids, description: the services to purge}
    applications: {<<: *ids, description: only these applications}
    users: {<<: *ids, description: only these end users}
    metrics: {<<: *ids, description: only these metrics}
    from: {<<: *id, description: the first day}
    to: {<<: *id, description: the last day}
    deletejobdef: {<<: *object, description: the selection as 3scale's clients wrap it}
    must_exist: {<<: *flag, description: fail if the first service is unknown}
    strategy: {<<: *text, enum: [auto, keys, scan], description: generate the keys' names or scan for them (default auto)}
    layout:
      <<: *closed
      description: another key format
      properties:
        sections:
          type: array
          description: the kinds of key; by default 3scale's six
          items:
            <<: *object
            properties:
              path: {<<: *text, description: a key's path with its variables}
              periods: {<<: *texts, description: the periods that are counted for it}
        values: {<<: *object, additionalProperties: *ids, description: further variables with their values; by default the response codes}
        exclude: {<<: *texts, description: never delete keys that match *TEXT* in any case (default *cinstances*)}
        prefix: {<<: *text, description: what all keys start with (default stats/)}
        marked_set: {<<: *text, description: the set of marked services (default set_with_services_marked_for_deletion)}
        types: {<<: *texts, description: the Redis types that the keys may have (default string)}
