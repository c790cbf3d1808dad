{{- if and .Values.coordinator.enabled .Values.networkPolicy.enabled }}
{{- $policy := .Values.networkPolicy }}
{{- $sources := dict "api" $policy.apiFrom "agents" $policy.agentsFrom "status" $policy.statusFrom }}
{{- if or .Values.monitoring.metricsPort .Values.monitoring.serviceMonitor.enabled }}{{ $_ := set $sources "metrics" $policy.metricsFrom }}{{ end }}
{{- $cluster := include "parallax.isCluster" . }}
{{- $replicas := list (dict "podSelector" (dict "matchLabels" (include "parallax.selector" (list . "coordinator") | fromYaml))) }}
{{- if $cluster }}{{ $_ := set $sources "cluster" $replicas }}{{ end }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "parallax.metadata" (list . "coordinator" "-coordinator") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "parallax.selector" (list . "coordinator") | nindent 6 }}
  policyTypes: [Ingress{{ if $policy.coordinatorEgress }}, Egress{{ end }}]
  ingress:
    {{- range $port, $peers := $sources }}
    - ports: [{port: {{ $port }}}]
      {{- with $peers }}
      from:
        {{- toYaml . | nindent 8 }}
        {{- if has $port (list "api" "agents") }}
        - podSelector:
            matchLabels: {app.kubernetes.io/name: parallax, app.kubernetes.io/instance: {{ quote $.Release.Name }}}
        {{- end }}
      {{- end }}
    {{- end }}
  {{- with $policy.coordinatorEgress }}
  egress:
    - ports: {{ include "parallax.dnsPorts" . }}
    {{- toYaml . | nindent 4 }}
    {{- if $cluster }}
    {{- $toReplicas := dict "ports" (list (dict "port" "cluster")) "to" $replicas }}
    {{- toYaml (prepend ($policy.databaseEgress | default list) $toReplicas) | nindent 4 }}
    {{- end }}
  {{- end }}
{{- end }}
