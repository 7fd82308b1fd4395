package setup_test

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"rollcall/lbsync/setup"
)

func TestNginxLacks(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	const (
		host      = `add "proxy_set_header Host $host;"`
		forged    = `add "proxy_set_header X-Forwarded-For $remote_addr;"`
		webSocket = "WebSockets fail"
		upload    = "get 413"
		timeout   = "proxy_connect_timeout 4s;"
		headers   = "proxy_set_header host $host; proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;"
		bare      = "location / { proxy_pass http://app; }"
		shared    = "server { listen 127.0.0.1:8081; proxy_connect_timeout 9s; include root; }"
	)
	for name, tt := range map[string]struct {
		http, server string
		want, not    []string
	}{
		"a bare proxy_pass": {"", bare, []string{host, forged, webSocket, upload, timeout, "counts as failed"}, nil},
		"all is inherited": {
			headers + "proxy_set_header Upgrade $http_upgrade; client_max_body_size 1m; proxy_connect_timeout 60s;", bare,
			nil,
			[]string{host, forged, webSocket, upload, timeout, "counts as failed"},
		},
		"one header hides the inherited ones": {headers, "location / { proxy_pass http://app; proxy_set_header A b; }", []string{host}, nil},
		"headers belong with the others": {
			"proxy_set_header A b;", "include root;",
			[]string{host + " to the block at /DIR/nginx.conf:", `100m;" to the block at /DIR/root:1`},
			nil,
		},
		"locations of their own": {
			"", bare + "location /ws { proxy_pass http://app; proxy_set_header Upgrade $http_upgrade; client_max_body_size 9m; }",
			[]string{host},
			[]string{webSocket, upload},
		},
		"another upstream":  {"", "location / { proxy_pass http://127.0.0.1:9; }", nil, []string{host, upload, timeout}},
		"a lone host":       {"upstream one { server 127.0.0.13; }", "location / { proxy_pass http://one; }", []string{host}, []string{timeout}},
		"no retries":        {"proxy_next_upstream error;", bare, nil, []string{timeout}},
		"a shared location": {shared, "include root;", nil, []string{timeout}},
		"two passes":        {"", "location / { proxy_pass http://app; if ($arg_a) { proxy_pass http://app; } }", []string{timeout}, nil},
		"gRPC":              {"", "location / { grpc_pass app; }", []string{"grpc_connect_timeout 4s;"}, []string{host, webSocket}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			main := filepath.Join(dir, "nginx.conf")
			write(t, filepath.Join(dir, "root"), bare+"\n")
			write(t, main, nginxHead(dir)+"http {\naccess_log off;\nupstream app { server 127.0.0.11; server 127.0.0.12; }\n"+tt.http+
				"\nserver { listen 127.0.0.1:8080; "+tt.server+" }\n}\n")
			said, err := run(t, dir, "nginx.conf", func(o *setup.Options) { o.Yes = true })
			if err != nil {
				t.Fatal(err)
			}
			do(t, dir, said, "Send requests")
			if out, err := exec.CommandContext(t.Context(), "nginx", "-t", "-c", main).CombinedOutput(); err != nil {
				t.Errorf("%v: %s", err, out)
			}
			said = strings.ReplaceAll(said, dir, "/DIR") + read(t, main) + read(t, filepath.Join(dir, "root"))
			for _, text := range tt.want {
				if !strings.Contains(said, text) {
					t.Errorf("no %q in\n%s", text, said)
				}
			}
			for _, text := range tt.not {
				if strings.Contains(said, text) {
					t.Errorf("%q in\n%s", text, said)
				}
			}
		})
	}
}
