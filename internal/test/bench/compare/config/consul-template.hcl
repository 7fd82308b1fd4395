# Any server may answer, also without a leader. It never gives up, and batches changes as lbsync does before a reload.
# The template uses all hosts when none is healthy, and skips invalid addresses.
max_stale = "87600h"
wait {
  min = "200ms"
  max = "2s"
}
consul {
  address = "NET.0.9:8500"
  retry {
    attempts    = 0
    max_backoff = "2s"
  }
}
template {
  destination = "DIR/pools.new"
  command     = "sh DIR/reload.sh"
  contents    = <<END
{{ range $name := split "," "web,a,b" }}
backend {{ $name }}
    balance roundrobin
    option redispatch
{{- range or (service $name) (service (print $name "|any")) }}{{ if .Address | regexMatch "^[0-9.]+$" }}
    server {{ .ID }} {{ .Address }}:{{ .Port }} init-addr libc,none check inter 2s fastinter 500ms downinter 1s fall 2 rise 2
{{- end }}{{ end }}
{{ end }}
END
}
