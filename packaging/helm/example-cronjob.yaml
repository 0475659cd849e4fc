# SPDX-License-Identifier: Apache-2.0
# A nightly purge without a daemon. The queue and the archives are on a volume.
mode: cronjob
config:
  stores:
    shop: {url: "postgres://app@shop-db/shop", password_file: shop-password}
jobs:
  sessions:
    schedule: "30 2 * * *"
    args: [sql, purge, --yes, --idempotency-key, $(JOB_NAME), --url, shop, --table, sessions, --where, expires < now()]
  # This fails while an alert fires, and sends it if config.alerts has a webhook. An empty volume counts as a lost
  # state, so start the first purge yourself: kubectl create job first --from=cronjob/drover-sessions
  alerts:
    schedule: "*/15 * * * *"
    args: [alerts, check]
  rollback: # kubectl create job undo --from=cronjob/drover-rollback
    args: [rollback, last, --yes]
