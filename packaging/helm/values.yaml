# SPDX-License-Identifier: Apache-2.0
# example-daemon.yaml and example-cronjob.yaml are complete. See docs/operating/install.md.

# daemon: `drover serve` runs all the time, and the jobs are sent to it. cronjob: each job does its own work.
mode: daemon
replicas: 1 # more daemons need config.state

image:
  repository: drover # built from packaging/Containerfile
  tag: "" # by default the chart's version. All pods must have the same, so `latest` is refused
  pullSecrets: [] # their names

# These three become files in /run/drover, where the configuration's relative paths start.
config: {} # drover's configuration
files: {} # the texts of further files by their names. A daemon runs policies.yaml; without one, add a job for `policy run --due`
secret: drover # your Secret. A daemon needs `tokens` in it, its jobs `job-token`, and the ServiceMonitor `metrics-token`
moreSecrets: [] # the names of further Secrets for that folder

tlsSecret: "" # with tls.crt, tls.key and ca.crt, valid for the Service's name
allowPlainHttp: false # a daemon needs this or tlsSecret. Set it if a service mesh encrypts the traffic
env: {} # such as AWS_REGION or TZ
envFrom: [] # as in a container, such as [{secretRef: {name: aws}}]. Jobs that are sent to a daemon get neither this nor env

# CronJobs by name, each with `schedule`, `args` and optionally `timeZone` and their own `envFrom`.
# $(JOB_NAME) is the same in a job's retries.
# One without a schedule runs only by `kubectl create job NAME --from=cronjob/...`, and is not retried.
jobs: {}

# The data folder, which rollbacks need. It is left out with config.state, and `helm uninstall` keeps it.
volume:
  size: 20Gi
  storageClass: ""
  existingClaim: "" # used even with config.state, as sharded tables need it

resources:
  requests: {cpu: 100m, memory: 256Mi}
  limits: {memory: 1Gi}

serviceMonitor:
  enabled: false
  labels: {} # those that your Prometheus selects

serviceAccountName: "" # one with a cloud role, for buckets and password_command
podLabels: {}
podAnnotations: {}
podSecurityContext:
  runAsNonRoot: true
  fsGroup: 835
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
nodeSelector: {}
tolerations: []
