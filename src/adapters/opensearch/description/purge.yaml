# SPDX-License-Identifier: Apache-2.0
opensearch.purge: &search_purge
  without: [keep_newest]
  required: [index]
  properties:
    <<: *ages
    query: {type: [object, string], description: the same as filter}
elasticsearch.purge: *search_purge
