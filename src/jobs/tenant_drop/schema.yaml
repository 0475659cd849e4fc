# SPDX-License-Identifier: Apache-2.0
tenant.drop:
  required: [database]
  without: [keep, skip_referenced]
