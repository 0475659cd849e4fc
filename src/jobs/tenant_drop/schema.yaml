# SPDX-License-Identifier: Apache-2.0
tenant.drop:
  required: [database]
  without: [keep, set_null, skip_referenced]
