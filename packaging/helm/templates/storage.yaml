{{- /* SPDX-License-Identifier: Apache-2.0 */}}
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ include "drover.name" . }}}
data: {{- merge (dict "drover.json" (toPrettyJson .Values.config)) .Values.files | toYaml | nindent 2 }}
{{- if not (or .Values.config.state .Values.volume.existingClaim) }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ include "drover.claim" . }}
  annotations: {helm.sh/resource-policy: keep}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: {{ quote .Values.volume.size }}}}
  {{- with .Values.volume.storageClass }}
  storageClassName: {{ quote . }}
  {{- end }}
{{- end }}
