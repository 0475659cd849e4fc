# SPDX-License-Identifier: Apache-2.0
s3.purge:
  properties:
    older_than:
      <<: *age
      type: [object, integer, string]
      description: only objects that were last changed before then
      additionalProperties: false
      properties: {age: {<<: *age, description: such as 30d}}
