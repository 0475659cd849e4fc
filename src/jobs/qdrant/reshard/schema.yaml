# SPDX-License-Identifier: Apache-2.0
qdrant.reshard:
  required: [collection]
