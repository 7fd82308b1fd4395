package lbtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// ShortDir makes a directory that anybody may read, for the sockets of balancers: the paths of t.TempDir are too long for them.
func ShortDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "rc") //nolint:usetesting // See above.
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) }) // What is left lies in the system's directory for that.
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return dir
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// StartHAProxy starts HAProxy with [HAProxyConf] in a file and some more flags. It returns when it answers.
func StartHAProxy(t *testing.T, file, port string, flags ...string) Daemon {
	t.Helper()
	write(t, file, HAProxyConf(port))
	d := Start(t, append([]string{Program(t, "haproxy"), "-W", "-f", file}, flags...)...)
	awaitStatus(t, "HAProxy", port, "503")
	return d
}

// StartNginx starts nginx with [NginxConf] in dir/nginx.conf and an upstream without a server in a file of dir/conf.d. It returns when it answers.
func StartNginx(t *testing.T, dir, file, port string) Daemon {
	t.Helper()
	if err := os.Mkdir(filepath.Join(dir, "conf.d"), 0o755); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "conf.d", file), "upstream frontends { server 127.0.0.1:1 down; }\n")
	write(t, filepath.Join(dir, "nginx.conf"), NginxConf(dir, port))
	d := Start(t, Program(t, "nginx"), "-c", filepath.Join(dir, "nginx.conf"))
	awaitStatus(t, "nginx", port, "502")
	return d
}

func awaitStatus(t *testing.T, balancer, port, status string) {
	t.Helper()
	Eventually(t, 20*time.Second, balancer+" answers "+status, func() bool {
		_, trouble := Get(t.Context(), port)
		return strings.HasPrefix(trouble, status)
	})
}

// NginxConf returns the operator's part of an nginx configuration: all of it in dir, a server on 127.0.0.1:port for the
// upstream frontends, and the files of dir/conf.d, of which lbsync's is one.
func NginxConf(dir, port string) string {
	return strings.NewReplacer("DIR", dir, "PORT", port).Replace(nginxConf)
}

const nginxConf = `daemon off;
worker_processes 1;
error_log DIR/error.log;
pid DIR/pid;
events {}
http {
    access_log off;
    client_body_temp_path DIR/body;
    proxy_temp_path DIR/proxy;
    fastcgi_temp_path DIR/fastcgi;
    uwsgi_temp_path DIR/uwsgi;
    scgi_temp_path DIR/scgi;
    include DIR/conf.d/*.conf;
    server {
        listen 127.0.0.1:PORT;
        location / { proxy_pass http://frontends; }
    }
}
`

// NginxStreamConf is NginxConf with a stream block instead of the http block. It loads the stream module as Debian does, from the
// package of the nginx in the path.
func NginxStreamConf(dir, port string) string {
	program, err := exec.LookPath("nginx")
	if err == nil {
		program, err = filepath.EvalSymlinks(program)
	}
	if err != nil {
		program = "/usr/sbin/nginx"
	}
	share := filepath.Join(filepath.Dir(program), "../share/nginx")
	return strings.NewReplacer("DIR", dir, "PORT", port, "SHARE", share).Replace(nginxStreamConf)
}

const nginxStreamConf = `include SHARE/modules-available/mod-stream.conf;
daemon off;
worker_processes 1;
error_log DIR/error.log;
pid DIR/pid;
events {}
stream {
    include DIR/conf.d/*.conf;
    server {
        listen 127.0.0.1:PORT;
        proxy_pass frontends;
    }
}
`
