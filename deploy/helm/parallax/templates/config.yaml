{{- if and .Values.coordinator.enabled (not .Values.existingConfigMap) }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "parallax.metadata" (list . "coordinator" "-config") | nindent 2 }}
data:
  parallax.yaml: |
    {{- toYaml .Values.config | nindent 4 }}
{{- end }}
{{- if and .Values.coordinator.enabled .Values.coordinator.settings }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "parallax.metadata" (list . "coordinator" "-settings") | nindent 2 }}
data:
  coordinator.toml: {{ toJson .Values.coordinator.settings }}
{{- end }}
