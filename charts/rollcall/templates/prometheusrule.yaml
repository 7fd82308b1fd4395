{{- if .Values.metrics.prometheusRule.enabled }}
{{- $full := include "rollcall.fullname" . }}
{{- $rule := .Values.metrics.prometheusRule }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" $full "component" "node" "labels" $rule.labels) | nindent 2 }}
spec:
  groups:
    {{- /* The file is written for jobs called rollcall, rollcall-agent and rollcall-lbsync, and three nodes. */}}
    {{- range (.Files.Get "files/alerts.yaml" | fromYaml).groups }}
    {{- $alerts := list }}
    {{- range .rules }}
    {{- if not (has .alert $rule.disabled) }}
    {{- $expr := .expr
      | replace "job=\"rollcall\"" (printf "namespace=%q,job=%q" $.Release.Namespace $full)
      | replace "job=\"rollcall-agent\"" (printf "namespace=%q,job=%q" $.Release.Namespace (printf "%s-agent" $full))
      | replace "job=\"rollcall-lbsync\"" (printf "namespace=%q,job=%q" $.Release.Namespace (printf "%s-lbsync" $full)) }}
    {{- if eq .alert "RollcallMembersMissing" }}
    {{- $expr = $expr | replace "< 3" (printf "< %d" (int $.Values.replicaCount)) }}
    {{- end }}
    {{- $annotations := merge (dict "runbook_url" (printf "%s%s" $rule.runbookBase .annotations.runbook_url)) .annotations }}
    {{- $alerts = append $alerts (merge (dict "expr" $expr "annotations" $annotations "labels" (merge (deepCopy .labels) $rule.alertLabels)) .) }}
    {{- end }}
    {{- end }}
    {{- $lacksNodes := and (include "rollcall.joins" $) (has .name (list "rollcall" "rollcall-status")) }}
    {{- if and $alerts (not $lacksNodes) (or $.Values.balancer.enabled (ne .name "rollcall-lbsync")) }}
    - name: {{ .name }}
      rules:
        {{- toYaml $alerts | nindent 8 }}
    {{- end }}
    {{- end }}
{{- end }}
