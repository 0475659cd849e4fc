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
    strategy: {<<: *text, enum: [auto, keys, scan]}
    layout:
      <<: *closed
      description: another key format
      properties:
        sections: {type: array, items: {<<: *object, properties: {path: *text, periods: *texts}}}
        values: {<<: *object, additionalProperties: *ids}
        exclude: *texts
        prefix: *text
        marked_set: *text
        types: *texts
