{{- if .Values.balancer.enabled }}
{{- $balancer := .Values.balancer }}
{{- $full := printf "%s-balancer" (include "rollcall.fullname" .) }}
{{- if and $balancer.podDisruptionBudget.enabled (gt (int $balancer.replicaCount) 1) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" $full "component" "balancer") | nindent 2 }}
spec:
  maxUnavailable: {{ $balancer.podDisruptionBudget.maxUnavailable }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "rollcall.selector" (dict "root" $ "component" "balancer") | nindent 6 }}
{{- end }}
{{- end }}
