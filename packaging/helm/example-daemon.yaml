# SPDX-License-Identifier: Apache-2.0
# Three daemons that keep nothing on disk, and a nightly job that is sent to them.
# The state is in PostgreSQL, and the archives are encrypted in S3.
replicas: 3
tlsSecret: drover-tls
serviceMonitor: {enabled: true}
config:
  state: postgres://drover@state-db/drover
  state_login: {password_file: state-password}
  archive: s3://drover/archives
  stores:
    shop: {url: "postgres://app@shop-db/shop", password_file: shop-password}
env:
  DROVER_KEY_FILE: /run/drover/key
  AWS_ACCESS_KEY_ID_FILE: /run/drover/aws-key-id # or set serviceAccountName to one with a role
  AWS_SECRET_ACCESS_KEY_FILE: /run/drover/aws-secret
jobs:
  sessions:
    schedule: "30 2 * * *"
    args: [sql, purge, --yes, --idempotency-key, $(JOB_NAME), --url, shop, --table, sessions, --where, expires < now()]
