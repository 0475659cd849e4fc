# SPDX-License-Identifier: Apache-2.0
subject.erase:
  properties:
    people:
      type: [array, object, string]
      description: people by their identities, or the text of a CSV file
      additionalProperties: &identity {type: [string, integer, array, 'null'], items: *id}
      items: {type: [object, string, integer], additionalProperties: *identity}
    known: {type: object, description: 'identifiers that count as found, such as {"users.id": [42]}'}
    map: {<<: *map, type: [object, string], description: "the map, or its text"}
    map_name: {<<: *text, description: the map's name in messages}
    map_reviewed: {<<: *text, description: the text of the reviewed schema of "map"}
    replay: {<<: *flag, description: erase again whoever was erased before}
    finish: {type: integer, minimum: 1, description: only erase what legal holds kept from this erasure}
    since: {<<: *id, description: only the erasures since this date}
    require_verified: {<<: *flag, description: exit with 13 unless it is verified in the stores (the default)}
