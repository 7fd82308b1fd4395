{{- if and .Values.podDisruptionBudget.enabled (gt (int .Values.replicaCount) 1) (not (include "rollcall.joins" .)) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" (include "rollcall.fullname" .) "component" "node") | nindent 2 }}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  # A node that is not ready may always be evicted.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "rollcall.selector" (dict "root" $ "component" "node") | nindent 6 }}
{{- end }}
