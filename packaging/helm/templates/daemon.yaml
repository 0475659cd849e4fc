{{- /* SPDX-License-Identifier: Apache-2.0 */}}
{{- if eq .Values.mode "daemon" }}
{{- $name := include "drover.name" . }}
{{- $selector := include "drover.selector" . }}
{{- $scheme := empty .Values.tlsSecret | ternary "HTTP" "HTTPS" }}
{{- $isSeveral := gt (int .Values.replicas) 1 }}
{{- if and $isSeveral (include "drover.claim" .) }}
{{- fail "daemons cannot share a volume; for more replicas, set config.state and leave out volume.existingClaim" }}
{{- end }}
{{- if not (or .Values.tlsSecret .Values.allowPlainHttp) }}
{{- fail "tokens would cross the network in clear; set tlsSecret, or allowPlainHttp if something else encrypts the traffic" }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata: {name: {{ $name }}}
spec:
  replicas: {{ .Values.replicas }}
  # A new version does not start while an older one works on the state, so a rolling update would never end.
  strategy: {type: Recreate}
  selector: {matchLabels: {{ $selector }}}
  template:
    metadata:
      labels: {{ merge (fromYaml $selector) .Values.podLabels | toJson }}
      annotations: {{ merge (dict "checksum/config" (toJson .Values.config | sha256sum)) .Values.podAnnotations | toJson }}
    spec:
      {{- include "drover.pod" . | nindent 6 }}
      {{- include "drover.worker" . | nindent 6 }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {{ $selector }}}
      containers:
        - {{- include "drover.container" . | nindent 10 }}
          args:
            - serve
            - --listen=0.0.0.0:8350
            - --tokens=/run/drover/tokens
            {{- if not (include "drover.claim" .) }}
            - --no-catalog
            {{- end }}
            {{- if .Values.tlsSecret }}
            - --tls-cert=/run/drover/tls.crt
            - --tls-key=/run/drover/tls.key
            {{- else }}
            - --allow-plain-http
            {{- end }}
          envFrom: {{ .Values.envFrom | default list | toJson }}
          env: {{- include "drover.workerEnv" . | nindent 12 }}
          ports: [{name: api, containerPort: 8350}]
          # While the state is not reachable, a daemon gets no requests, but it is not restarted.
          startupProbe:
            httpGet: {path: /livez, port: api, scheme: {{ $scheme }}}
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /livez, port: api, scheme: {{ $scheme }}}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: api, scheme: {{ $scheme }}}
            periodSeconds: 5
            timeoutSeconds: 5
---
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}, labels: {{ $selector }}}
spec:
  selector: {{ $selector }}
  ports: [{name: api, port: 8350, targetPort: api}]
{{- if $isSeveral }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: {{ $name }}}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {{ $selector }}}
{{- end }}
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {name: {{ $name }}, labels: {{ toJson .Values.serviceMonitor.labels }}}
spec:
  selector: {matchLabels: {{ $selector }}}
  endpoints:
    - port: api
      path: /metrics
      scheme: {{ lower $scheme }}
      authorization: {credentials: {name: {{ quote .Values.secret }}, key: metrics-token}}
      {{- with .Values.tlsSecret }}
      tlsConfig: {serverName: {{ $name }}, ca: {secret: {name: {{ quote . }}, key: ca.crt}}}
      {{- end }}
{{- end }}
{{- else if .Values.serviceMonitor.enabled }}
{{- fail "only a daemon has metrics; with mode cronjob, add a job that runs `alerts check`" }}
{{- else if not .Values.jobs }}
{{- fail "mode cronjob needs jobs; see example-cronjob.yaml" }}
{{- end }}
