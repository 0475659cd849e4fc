# SPDX-License-Identifier: Apache-2.0
# A daemon, and a nightly job that is sent to it. Fill in the secret, the image and the job: docs/install.md.
apiVersion: v1
kind: Secret
metadata: {name: drover}
stringData:
  DROVER_TOKEN: "" # openssl rand -hex 24
  SHOP_PASSWORD: ""
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: drover}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 20Gi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: drover}
spec:
  replicas: 1
  strategy: {type: Recreate} # a data folder has one owner
  selector: {matchLabels: {app: drover}}
  template:
    metadata: {labels: {app: drover}}
    spec:
      securityContext: {runAsNonRoot: true, fsGroup: 835, fsGroupChangePolicy: OnRootMismatch}
      containers:
        - name: drover
          image: drover
          # drover refuses a tokens file that its group can read, as a mounted secret would be.
          command: [sh, -ec]
          args:
            - |
              umask 077
              echo "admin:cron:$DROVER_TOKEN" >/tmp/tokens
              exec drover serve --listen 0.0.0.0:8350 --tokens /tmp/tokens
          envFrom: [{secretRef: {name: drover}}]
          readinessProbe: {httpGet: {path: /readyz, port: 8350}}
          volumeMounts: [{name: data, mountPath: /var/lib/drover}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: drover}}]
---
apiVersion: v1
kind: Service
metadata: {name: drover}
spec:
  selector: {app: drover}
  ports: [{port: 8350}]
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: purge-sessions}
spec:
  schedule: "30 2 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        spec:
          restartPolicy: Never
          containers:
            - name: drover
              image: drover
              args: [sql, purge, --yes, --server, "http://drover:8350",
                     --url, "postgres://app@db/shop?password_env=SHOP_PASSWORD",
                     --table, sessions, --where, "expires < now()"]
              env: [{name: DROVER_TOKEN, valueFrom: {secretKeyRef: {name: drover, key: DROVER_TOKEN}}}]
