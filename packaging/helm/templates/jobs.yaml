{{- /* SPDX-License-Identifier: Apache-2.0 */}}
{{- $isClient := eq .Values.mode "daemon" }}
{{- $name := include "drover.name" . }}
{{- $labels := merge (dict "app.kubernetes.io/component" "job") (include "drover.selector" . | fromYaml) }}
{{- $sharedEnvFrom := $isClient | ternary list .Values.envFrom | default list }}
{{- range $key, $job := .Values.jobs }}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: {{ print $name "-" $key | quote }}}
spec:
  schedule: {{ $job.schedule | default "@yearly" | quote }}
  suspend: {{ empty $job.schedule }}
  {{- with $job.timeZone }}
  timeZone: {{ quote . }}
  {{- end }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: {{ empty $job.schedule | ternary 0 2 }}
      template:
        metadata:
          labels: {{ merge (dict) $labels $.Values.podLabels | toJson }}
          annotations: {{ toJson $.Values.podAnnotations }}
        spec:
          restartPolicy: Never
          {{- include "drover.pod" $ | nindent 10 }}
          containers:
            - {{- include "drover.container" $ | nindent 14 }}
              envFrom: {{ concat $sharedEnvFrom ($job.envFrom | default list) | default list | toJson }}
              env:
                - {name: JOB_NAME, valueFrom: {fieldRef: {fieldPath: "metadata.labels['job-name']"}}}
          {{- if $isClient }}
                - {name: DROVER_SERVER, value: "http{{ if $.Values.tlsSecret }}s{{ end }}://{{ $name }}:8350"}
                {{- if $.Values.tlsSecret }}
                - {name: DROVER_CA_FILE, value: /run/drover/ca.crt}
                {{- else }}
                - {name: DROVER_ALLOW_PLAIN_HTTP, value: "1"}
                {{- end }}
              args: {{ concat (list "--token-file=/run/drover/job-token" "--server-wait=10m") $job.args | toJson }}
          volumes: # without the daemon's passwords and keys
            - {name: tmp, emptyDir: {}}
            - {name: data, emptyDir: {}}
            - name: files
              projected:
                defaultMode: 288 # 0440
                sources:
                  - configMap: {name: {{ $name }}}
                  - secret: {name: {{ quote $.Values.secret }}, items: [{key: job-token, path: job-token}]}
                  {{- with $.Values.tlsSecret }}
                  - secret: {name: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}
                  {{- end }}
          {{- else }}
                {{- include "drover.workerEnv" $ | nindent 16 }}
              args: {{ toJson $job.args }}
          {{- include "drover.worker" $ | nindent 10 }}
          {{- if include "drover.claim" $ }}
          affinity: # only one node at a time can mount the volume
            podAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {{ toJson $labels }}}}
          {{- end }}
          {{- end }}
{{- end }}
