{{- /* SPDX-License-Identifier: Apache-2.0 */}}

{{- define "drover.name" }}
{{- contains "drover" .Release.Name | ternary .Release.Name (print .Release.Name "-drover") }}
{{- end }}

{{- define "drover.selector" -}}
{app.kubernetes.io/name: drover, app.kubernetes.io/instance: {{ quote .Release.Name }}, app.kubernetes.io/component: daemon}
{{- end }}

{{- /* The claim of the data folder, or nothing if the state is shared. */}}
{{- define "drover.claim" }}
{{- .Values.volume.existingClaim | default (empty .Values.config.state | ternary (include "drover.name" .) "") }}
{{- end }}

{{- define "drover.pod" -}}
enableServiceLinks: false
automountServiceAccountToken: {{ not (empty .Values.serviceAccountName) }}
terminationGracePeriodSeconds: 60 # drover finishes its batches
securityContext: {{ toJson .Values.podSecurityContext }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
imagePullSecrets: [{{ range .Values.image.pullSecrets }}{name: {{ quote . }}}, {{ end }}]
{{- end }}

{{- define "drover.container" }}
{{- if eq .Values.image.tag "latest" }}
{{- fail "image.tag must name a version, or a pod that restarts could get another one than the others" }}
{{- end -}}
name: drover
image: {{ print .Values.image.repository ":" (.Values.image.tag | default .Chart.AppVersion) | quote }}
workingDir: /run/drover
resources: {{ toJson .Values.resources }}
securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
volumeMounts:
  - {name: files, mountPath: /run/drover, readOnly: true}
  - {name: data, mountPath: /var/lib/drover}
  - {name: tmp, mountPath: /tmp}
{{- end }}

{{- /* A worker is a pod that reaches the databases itself. */}}
{{- define "drover.workerEnv" -}}
- {name: DROVER_DATA, value: /var/lib/drover/data}
- {name: DROVER_CONFIG, value: /run/drover/drover.json}
{{- if and (hasKey .Values.files "policies.yaml") (not .Values.config.policies) (not .Values.env.DROVER_POLICIES) }}
- {name: DROVER_POLICIES, value: /run/drover/policies.yaml}
{{- end }}
{{- range $name, $value := .Values.env }}
- {{ dict "name" $name "value" $value | toJson }}
{{- end }}
{{- end }}

{{- define "drover.worker" -}}
serviceAccountName: {{ .Values.serviceAccountName | default "default" | quote }}
volumes:
  - {name: tmp, emptyDir: {}}
  - name: data
    {{- with include "drover.claim" . }}
    persistentVolumeClaim: {claimName: {{ quote . }}}
    {{- else }}
    emptyDir: {}
    {{- end }}
  - name: files
    projected:
      defaultMode: 288 # 0440
      sources:
        - configMap: {name: {{ include "drover.name" . }}}
        {{- range concat (list .Values.secret .Values.tlsSecret) .Values.moreSecrets | compact | uniq }}
        - secret: {name: {{ quote . }}}
        {{- end }}
{{- end }}
