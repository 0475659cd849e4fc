# SPDX-License-Identifier: Apache-2.0
mongodb.purge:
  required: [database]
  properties:
    <<: *ages
    exact_types: {type: boolean, description: take the values of the filter as they are}
    tenant_field: {<<: *text, description: the field that names the customer}
    tenant: {<<: *id, description: the customer}
