# SPDX-License-Identifier: Apache-2.0
mongodb.purge:
  required: [database]
  properties:
    <<: *ages
    tenant_field: {<<: *text, description: the field that names the customer}
    tenant: {<<: *id, description: the customer}
