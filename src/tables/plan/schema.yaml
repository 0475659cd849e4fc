# SPDX-License-Identifier: Apache-2.0
table.create:
  required: [table, columns, shards, rf, nodes]
  properties:
    <<: &table {table: {<<: *text, description: the table's name}}
    nodes: &nodes
      type: array
      description: the databases that get the shards
      items:
        type: [string, object]
        additionalProperties: false
        properties: {url: {<<: *text, description: its URL}, name: {<<: *text, description: its name in the map}}
    timeout_s: {<<: *span, description: roll back if a step keeps failing this long (default 30s)}
    fronts: &fronts {<<: *nodes, description: routers; databases that show the shards as one table}
table.rebalance:
  required: [table]
  properties:
    <<: &move {<<: *table, give_up_s: {<<: *span, description: roll back if a step keeps failing this long (default 30m)}}
    add: {<<: *nodes, description: nodes to add}
    fronts: *fronts
table.reshard: {required: [table], properties: *move}
table.distribute: {required: [table, url, nodes, shards], properties: {<<: *move, nodes: *nodes}}
table.undistribute: {required: [table], properties: *move}
table.drop:
  required: [table]
  properties: &change {<<: *table, give_up_s: {<<: *span, description: roll back if a step keeps failing this long (default 10m)}}
table.exec: {required: [table, do, undo], properties: *change}
table.hold: {required: [table, hold_s], properties: *table}
table.adopt: {required: [table], properties: *table}
table.node-down: &node {required: [node], properties: {node: {<<: *text, description: the node's name in the map}}}
table.node-up: *node
table.node-failover: *node
