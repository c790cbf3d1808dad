{{- /* files/ links to deploy/prometheus and deploy/grafana. `helm package` copies their contents. */ -}}
{{- $missing := "are missing because symbolic links were dropped; install an archive made by `helm package`" }}
{{- with .Values.monitoring.serviceMonitor }}
{{- if and .enabled $.Values.coordinator.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "parallax.metadata" (list $ "coordinator" "") | nindent 2 }}
  {{- with .labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels:
      {{- include "parallax.selector" (list $ "coordinator") | nindent 6 }}
  endpoints:
    - port: metrics
      interval: {{ .interval }}
      params: {detail: [{{ .detail | default "standard" }}]}
      scheme: {{ include "parallax.scheme" $ }}
      {{- if $.Values.tls.enabled }}
      tlsConfig:
        serverName: {{ include "parallax.serverName" $ }}
        ca: {secret: {name: {{ include "parallax.tlsSecret" $ }}, key: ca.crt}}
      {{- end }}
      # The default `instance` is the Pod's address, which would start new series at each restart.
      relabelings:
        - {sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance, action: replace}
{{- end }}
{{- end }}
{{- with .Values.monitoring.rules }}
{{- if .enabled }}
{{- $grafana := .grafanaUrl | default "https://grafana.example.com" | trimSuffix "/" }}
{{- $runbooks := .runbookUrl | default "https://runbooks.example.com" | trimSuffix "/" }}
{{- $groups := list }}
{{- range $path, $_ := $.Files.Glob "files/prometheus/*.rules.yml" }}
{{- $text := $.Files.Get $path | replace "https://grafana.example.com" $grafana | replace "https://runbooks.example.com" $runbooks }}
{{- $groups = concat $groups (fromYaml $text).groups }}
{{- end }}
{{- if not $groups }}{{ fail (print "monitoring.rules: the rule files " $missing) }}{{ end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "parallax.metadata" (list $ "monitoring" "") | nindent 2 }}
  {{- with .labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  groups:
    {{- toYaml $groups | nindent 4 }}
{{- end }}
{{- end }}
{{- with .Values.monitoring.dashboards }}
{{- if .enabled }}
{{- $values := . }}
{{- range $path, $_ := $.Files.Glob "files/dashboards/*.json" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "parallax.metadata" (list $ "monitoring" (print "-dashboard-" (base $path | trimSuffix ".json"))) | nindent 2 }}
  {{- with $values.labels }}{{ toYaml . | nindent 4 }}{{ end }}
  {{- with $values.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  parallax-{{ base $path }}: {{ $.Files.Get $path | toJson }}
{{- else }}
{{- fail (print "monitoring.dashboards: the dashboards " $missing) }}
{{- end }}
{{- end }}
{{- end }}
