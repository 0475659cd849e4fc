# SPDX-License-Identifier: Apache-2.0
# Three daemons that keep nothing on disk, and a nightly job that is sent to them. The state is in PostgreSQL, and
# the archives are encrypted in S3. Make the secrets, and fill in the image, the addresses and the job: docs/operating/install.md.
apiVersion: v1
kind: ConfigMap
metadata: {name: drover}
data:
  drover.json: |
    {
      "state": "postgres://drover@state-db/drover?password_env=STATE_PASSWORD",
      "archive": "s3://drover/archives",
      "stores": {
        "shop": {"url": "postgres://app@shop-db/shop", "password_env": "SHOP_PASSWORD"}
      }
    }
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: drover}
spec:
  replicas: 3
  # A new version does not start while an older one works on the state, so a rolling update would never end.
  strategy: {type: Recreate}
  selector: {matchLabels: {app: drover}}
  template:
    metadata: {labels: {app: drover}}
    spec:
      terminationGracePeriodSeconds: 60 # a daemon finishes its batches and hands over
      securityContext: {runAsNonRoot: true, fsGroup: 835}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: drover}}
      containers:
        - name: drover
          image: drover:0.5.0 # a fixed tag, so that a pod that restarts keeps the version of the others
          args: [serve, --listen, "0.0.0.0:8350", --no-catalog,
                 --config, /run/drover/drover.json, --tokens, /run/drover/tokens, --key-file, /run/drover/key,
                 --tls-cert, /run/drover/tls.crt, --tls-key, /run/drover/tls.key]
          # STATE_PASSWORD, SHOP_PASSWORD, and the AWS variables unless the service account has a role
          envFrom: [{secretRef: {name: drover-passwords}}]
          ports: [{name: https, containerPort: 8350}]
          # While the state is not reachable, a daemon gets no requests, but it is not restarted.
          startupProbe:
            httpGet: {path: /livez, port: https, scheme: HTTPS}
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /livez, port: https, scheme: HTTPS}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: https, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
          securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false}
          volumeMounts: [{name: settings, mountPath: /run/drover, readOnly: true}]
      volumes: # only the configuration and secrets
        - name: settings
          projected:
            defaultMode: 288 # 0440
            sources:
              - configMap: {name: drover}
              - secret: {name: drover-files} # tokens, key
              - secret: {name: drover-tls} # tls.crt, tls.key, ca.crt
---
apiVersion: v1
kind: Service
metadata: {name: drover}
spec:
  selector: {app: drover}
  ports: [{name: https, port: 8350, targetPort: https}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: drover}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: drover}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: purge-sessions}
spec:
  schedule: "30 2 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2 # a new pod has the same idempotency key, so it follows the same operation
      template:
        spec:
          restartPolicy: Never
          securityContext: {runAsNonRoot: true}
          containers:
            - name: drover
              image: drover:0.5.0
              args: [sql, purge, --yes, --server-wait, 10m, --idempotency-key, "$(JOB_NAME)",
                     --url, shop, --table, sessions, --where, "expires < now()"]
              env:
                - {name: DROVER_SERVER, value: "https://drover:8350"}
                - {name: DROVER_CA_FILE, value: /run/drover/ca.crt}
                - {name: DROVER_TOKEN, valueFrom: {secretKeyRef: {name: drover-cron, key: token}}}
                - {name: JOB_NAME, valueFrom: {fieldRef: {fieldPath: "metadata.labels['job-name']"}}}
              securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false}
              volumeMounts: [{name: authority, mountPath: /run/drover, readOnly: true}]
          volumes:
            - name: authority
              projected:
                sources:
                  - secret: {name: drover-tls, items: [{key: ca.crt, path: ca.crt}]}
