# SPDX-License-Identifier: Apache-2.0
table.create:
  required: [table, columns, shards, rf, nodes]
  properties:
    nodes: &nodes
      type: array
      description: URLs of databases
      items: {type: [string, object], additionalProperties: false, properties: {url: *text, name: *text}}
    fronts: *nodes
table.rebalance: {required: [table], properties: {add: *nodes, fronts: *nodes}}
table.reshard: {required: [table]}
table.distribute: {required: [table, url, nodes, shards], properties: {nodes: *nodes}}
table.undistribute: {required: [table]}
table.drop: {required: [table]}
table.exec: {required: [table, do, undo]}
table.hold: {required: [table, hold_s]}
table.adopt: {required: [table]}
table.node-down: {required: [node]}
table.node-up: {required: [node]}
table.node-failover: {required: [node]}
