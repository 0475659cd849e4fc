# SPDX-License-Identifier: Apache-2.0
purge: &purge
  without: [keep_newest]
  required: [database, collection]
  properties:
    <<: *ages
    filter: {type: [object, string], description: a condition for each column}
