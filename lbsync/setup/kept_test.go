package setup_test

import (
	"path/filepath"
	"strings"
	"testing"

	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/setup"
)

// head is what the small inputs begin with. The defaults are those of an old file.
var head = lbtest.HAProxy{Global: []string{"external-check", "insecure-fork-wanted"}}.Text() +
	"resolvers dns\n    nameserver one 127.0.0.1:53\nfrontend www\n    bind 127.0.0.1:8080\n"

// What init makes of one peculiarity each. The balancer accepts every result, or there would be an error.
func TestPeculiarities(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	for name, tt := range map[string]struct {
		text string
		// want is in what init says or writes, and never is not in the changed file and in lbsync's.
		want, never []string
	}{
		"two listen sections keep their ports": {
			"listen smtp\n bind 127.0.0.1:2525\n server a 127.0.0.11:25 check\nlisten imap\n bind 127.0.0.1:1143\n server b 127.0.0.12:143 check\n",
			[]string{" bind 127.0.0.1:2525\n default_backend smtp-hosts\n", " bind 127.0.0.1:1143\n default_backend imap-hosts\n"},
			[]string{" server a", " server b"},
		},
		"a listen section that is a frontend already": {
			" use_backend app\nlisten app\n bind 127.0.0.1:2525\n default_backend web\n server a 127.0.0.11:25 check\nbackend web\n server w 127.0.0.12:80 check\n",
			[]string{" use_backend app\nlisten app\n bind 127.0.0.1:2525\n default_backend web-hosts\n server a", "listen app is not migrated: \"default_backend web\" (line 17) sends its requests to another backend"},
			nil,
		},
		"the options of a listen section's servers": {
			"listen mail\n mode tcp\n bind 127.0.0.1:2525\n option smtpchk HELO localhost\n option tcpka\n timeout tunnel 1h\n server a 127.0.0.11:25 check inter 7s\n",
			[]string{"\n    option smtpchk HELO localhost\n", "\n    option tcpka\n", "\n    timeout tunnel 1h\n", "\n    default-server check inter 7s\n"},
			nil,
		},
		"an external check": {
			"listen db\n mode tcp\n bind 127.0.0.1:2525\n option external-check\n external-check command /bin/true\n server a 127.0.0.11:25 check\n",
			[]string{"\n    external-check command /bin/true\n"},
			nil,
		},
		"a rule with an ACL": {
			"listen app\n bind 127.0.0.1:2525\n acl office src 127.0.9.0/24\n stick-table type ip size 10k\n stick on src if office\n server a 127.0.0.11:25 check\n",
			[]string{"\n    acl office src 127.0.9.0/24\n", "\n    stick on src table app if office\n"},
			nil,
		},
		"a name by a map": {
			" use_backend %[req.hdr(host),map_str(/dev/null,web)] if TRUE !FALSE\nbackend web\n server a 127.0.0.11:80 check\n",
			[]string{" use_backend %[req.hdr(host),map_str(/dev/null,web),regsub(^web$,web-hosts)] if TRUE !FALSE\n"},
			[]string{"\nbackend web\n"},
		},
		"a computed name that cannot be followed": {
			" use_backend %[req.hdr(host)]%[path]\n default_backend other\nbackend web\n server a 127.0.0.11:80 check\nbackend other\n server b 127.0.0.12:80\n",
			[]string{"has nothing that lbsync can manage: backend web is not migrated: \"use_backend %[req.hdr(host)]%[path]\" (line 14) may compute its name"},
			nil,
		},
		"a check that finds the primary": {
			" default_backend db\nbackend db\n option httpchk GET /primary\n server a 127.0.0.11:80 check port 8008\n server b 127.0.0.12:80 check port 8008\n",
			[]string{"fail_open: false", "default-server check port 8008\n"},
			nil,
		},
		"a server for each client": {
			" default_backend db\nbackend db\n balance source\n server a 127.0.0.12:80 check\n server b 127.0.0.11:80 check\n",
			[]string{"with \"balance source\", clients may move to another server once"},
			nil,
		},
		"a comment in an old character set": {
			" default_backend web\nbackend web\n timeout server 7s # f\xfcr Bilder\n server a 127.0.0.11:80 check\n",
			[]string{"\n    timeout server 7s # f?r Bilder\n"},
			nil,
		},
		"quotes": {
			" default_backend \"web\"\nbackend 'web'\n server \"a\" \"127.0.0.11:80\" check\n",
			[]string{" default_backend \"web-hosts\"\n", "server s_127.0.0.11_80"},
			nil,
		},
		"failover by the number of servers": {
			" monitor fail if { nbsrv(web) lt 1 }\n default_backend web\nbackend web\n server a 127.0.0.11:80 check\n",
			[]string{" monitor fail if { nbsrv(web-hosts) lt 1 }\n"},
			nil,
		},
		"a table of another backend": {
			" http-request track-sc0 src table web\n http-request deny if { src_conn_cnt(web) gt 100 }\n default_backend web\nbackend web\n stick-table type ip size 10k store conn_cnt\n server a 127.0.0.11:80 check\n",
			[]string{"backend web is not migrated: the changed configuration would be invalid: Proxy 'www': unable to find table 'web'"},
			nil,
		},
		"one backup": {
			" default_backend db\nbackend db\n server a 127.0.0.11:80 check\n server b 127.0.0.12:80 check backup\n",
			[]string{" weight 100 backup\n", "add \"option redispatch\""},
			[]string{"allbackups"},
		},
		"a statistics page for some backends": {
			" stats uri /stats\n stats scope web\n default_backend web\nbackend web\n server a 127.0.0.11:80\n",
			[]string{" stats scope web-hosts\n stats scope web\n"},
			nil,
		},
		"a tarpit": {
			"listen app\n bind 127.0.0.1:2525\n http-request tarpit if TRUE\n stats scope .\n server a 127.0.0.11:80\n",
			[]string{" timeout tarpit 1s\n default_backend app-hosts\n", " stats scope app-hosts\n"},
			nil,
		},
		"files beside the configuration": {
			" default_backend web\nglobal\n default-path config\n stats socket /tmp/a # level admin\n" +
				"frontend more\n bind 127.0.0.1:2525\n http-request deny if { path -f haproxy.cfg }\nbackend web\n server a 2001:db8::1:80\n",
			[]string{"server s_2001:db8::1_80 ", "runtime_socket: /run/haproxy-admin.sock"},
			nil,
		},
		"options that add up": {
			" default_backend web\nbackend web\n load-server-state-from-file global\n server a 127.0.0.11:80 send-proxy-v2 proxy-v2-options ssl proxy-v2-options authority\n",
			[]string{"default-server send-proxy-v2 proxy-v2-options ssl proxy-v2-options authority\n", "saved server states"},
			nil,
		},
		"the same hash for two ports": {
			"listen a\n bind 127.0.0.1:2525\n balance source\n server a 127.0.0.11:80\n server b 127.0.0.12:80\nlisten b\n bind 127.0.0.1:2526\n balance source\n server a 127.0.0.11:81\n server b 127.0.0.12:81\n",
			[]string{"a-hosts: clients reach the same machine as through listen b only if"},
			nil,
		},
		"a name for the defaults": {
			" default_backend web\nbackend web\n server a 127.0.0.11:80\ndefaults\n mode tcp\n",
			[]string{"\ndefaults defaults-web\n", "frontend www from defaults-web\n", "backend web-hosts from defaults-web\n", "truncate -s 0 /DIR/pools.cfg"},
			nil,
		},
		"a frontend that looks at the cookie": {
			" use_backend beta if { req.cook(site) -m str beta }\n default_backend web\nbackend web\n cookie site insert\n server a 127.0.0.11:80 cookie live check\n" +
				"backend beta\n cookie site insert\n server b 127.0.0.12:80 cookie beta check\n",
			[]string{"backend web is not migrated: \"use_backend beta if { req.cook(site) -m str beta }\" (line 14) may depend on the values of its cookie"},
			nil,
		},
		"a cookie of the defaults": {
			"defaults\n mode http\n timeout connect 1s\n timeout client 3s\n timeout server 3s\n cookie SRV insert\nlisten web\n bind 127.0.0.1:2525\n server a 127.0.0.11:80 check cookie a\n",
			[]string{"\n    cookie SRV insert dynamic\n"},
			nil,
		},
		"no check": {
			" default_backend web\nbackend web\n server a 127.0.0.11:80\n",
			[]string{"the servers have no health check"},
			[]string{" check", "redispatch", "balance"},
		},
		"a file of Windows": {
			" default_backend web\r\nbackend web\r\n timeout server 7s\r\n server a 127.0.0.11:80 check\r\n",
			[]string{" default_backend web-hosts\r\n", "\n    timeout server 7s\n"},
			nil,
		},
		"the family before an address": {
			" default_backend web\nbackend web\n server a ipv4@127.0.0.11:80 check resolvers dns\n", []string{"server s_127.0.0.11_80"}, nil,
		},
		"a server that DNS tells": {
			" default_backend web\nbackend web\n server-template a 3 tasks.web:80 check resolvers dns init-addr none\n server b 127.0.0.12:80 check\n",
			[]string{"\n    server-template a 3 tasks.web:80 check resolvers dns init-addr none weight 100\n", "its name is resolved through DNS at runtime"},
			nil,
		},
		"a server of the environment": {
			" default_backend web\nbackend web\n server a \"127.0.0.11${NOTHING}:80\" check\n server b 127.0.0.12:80 check\n",
			[]string{"\n    server a \"127.0.0.11${NOTHING}:80\" check weight 100\n"},
			nil,
		},
		"an address for the start": {
			" default_backend web\nbackend web\n server a localhost:80 init-addr last,127.0.0.12,libc\n", []string{"server s_127.0.0.12_80 "}, nil,
		},
		"HAProxy's own port": {
			" default_backend web\nbackend web\n server self 127.0.0.1:8080\n",
			[]string{"backend web is not migrated: the registry cannot represent \"server self 127.0.0.1:8080\": this load balancer itself listens there"},
			nil,
		},
		"a Unix socket": {
			" default_backend web\nbackend web\n server app /run/app.sock\n", []string{"the registry cannot represent \"server app /run/app.sock\": it is a Unix socket"}, nil,
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			write(t, filepath.Join(dir, "haproxy.cfg"), head+tt.text)
			checkResult(t, dir, "haproxy.cfg", tt.want, tt.never)
		})
	}
}

// A backend stays in the operator's file, with the reason, if it might behave otherwise in lbsync's.
func TestReasonsToStay(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	const a, b = " server a 127.0.0.11:80", " server b 127.0.0.12:80"
	for reason, lines := range map[string]string{
		"shares a stick table with backend ws":         " stick-table type ip size 1k\n stick on src\n" + a + "\nbackend ws\n stick on src table web\n" + a + "81",
		"sends all clients to the first server":        " stick-table type ip size 1\n stick on dst\n" + b + "\n" + a,
		"no longer agree with that of backend ws":      " balance source\n hash-type consistent\n" + a + "\n" + b + "\nbackend ws\n balance source\n" + a + "81",
		"resolved through DNS at runtime":              " server a localhost:80 resolvers dns\n" + b + " backup",
		"its address is not HOST:PORT":                 " server a 127.0.0.11",
		"all its servers are out of service":           a + " disabled",
		"it has only backups":                          a + " backup",
		"is not valid UTF-8":                           " http-request deny if { path /b\xfcro }\n" + a,
		"only HAProxy knows":                           " server a \"127.0.0.11:${APP_PORT-99}\"\nglobal\n setenv APP_PORT 80",
		"%[srv_name]\" (line 17) may depend":           " option httpchk\n http-check send hdr Host %[srv_name]\n" + a + " check",
		"sni srv_name\" (line 16) may depend":          a + " ssl verify none sni srv_name",
		"(%s)\" (line 16) may depend":                  " http-response set-header By lb(%s)\n" + a,
		"disables it":                                  " disabled\n" + a,
		"sends the names of its servers":               " http-send-name-header Host\n" + a,
		"selects servers by their names":               " use-server %[req.hdr(to)] if TRUE\n" + a,
		"depends on the order of its servers":          " balance first\n" + a + "\n" + b,
		"applies to only some of its servers":          a + "\n default-server check\n" + b,
		"is checked at another server or address":      a + " check addr 127.0.0.99",
		"its servers may set the cookie's values":      " cookie SRV\n" + a + " cookie a",
		"only some of its servers have a cookie value": " cookie SRV insert\n" + a + " cookie a\n" + b + " backup",
		"share a cookie value":                         " cookie SRV insert\n" + a + " cookie a\n" + b + " cookie a backup",
		"backend ws has the same values":               " cookie SRV insert\n" + a + " cookie a\nbackend ws\n cookie SRV insert\n" + a + "81 cookie a",
		"(line 16) may depend on its name":             " http-request deny if { str(web),nbsrv lt 1 }\n" + a,
		"(line 17) may depend on its name":             " option external-check\n external-check command DIR/check\n" + a + " check",
		"(line 18) may depend on its name":             a + "\nglobal\n lua-load DIR/script.lua",
		"two defaults sections have the name":          "defaults d\n mode http\nlisten l\n bind 127.0.0.1:2525\n" + a + "\ndefaults d\n mode tcp",
		"may belong to its frontend or to its backend": "listen l\n bind 127.0.0.1:2525\n no option transparent\n" + a,
		"unable to find server 'a'":                    " http-request deny if { srv_conn(a) gt 9 }\n" + a,
	} {
		dir := t.TempDir()
		write(t, filepath.Join(dir, "check"), "test $HAPROXY_SERVER_NAME = a\n")
		write(t, filepath.Join(dir, "script.lua"), "local function servers() return core.backends['web'].servers end\n")
		write(t, filepath.Join(dir, "haproxy.cfg"), head+" default_backend web\nbackend web\n"+strings.ReplaceAll(lines, "DIR", dir)+"\n")
		if _, err := run(t, dir, "haproxy.cfg", nil); err == nil || !strings.Contains(err.Error(), "is not migrated") || !strings.Contains(err.Error(), reason) {
			t.Errorf("%q: got %v, want the reason %q", lines, err, reason)
		}
	}
}

// checkResult runs init, and looks for texts in what it says and writes.
func checkResult(t *testing.T, dir, file string, want, never []string) {
	t.Helper()
	said, err := run(t, dir, file, func(o *setup.Options) { o.Yes = true })
	if err != nil && !strings.Contains(err.Error(), "nothing that lbsync can manage") {
		t.Fatal(err)
	}
	var found []string
	for path, text := range tree(t, dir) {
		if strings.Contains(path, "with-lbsync") || strings.Contains(path, "/pools") && !strings.HasPrefix(path, "/.") {
			found = append(found, text)
		}
	}
	files := strings.Join(found, "\n")
	if err != nil {
		said += err.Error()
	}
	for _, text := range want {
		if !strings.Contains(said+files, text) {
			t.Errorf("no %q in\n%s\n%s", text, said, files)
		}
	}
	for _, text := range never {
		if strings.Contains(files, text) {
			t.Errorf("%q in\n%s", text, files)
		}
	}
}

// nginxHead returns the beginning of an nginx.conf in dir, which loads the stream module.
func nginxHead(dir string) string {
	modules, _, _ := strings.Cut(lbtest.NginxStreamConf(dir, "1"), "\n")
	return modules + "\nerror_log stderr;\npid " + dir + "/pid;\nevents {}\n"
}

// The same with nginx, where everything that names an upstream stays as it is.
func TestNginxPeculiarities(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	for name, tt := range map[string]struct {
		text        string
		want, never []string
	}{
		"all on one line": {
			"http { upstream web { ip_hash; server 127.0.0.11:80; server 127.0.0.12:80 weight=3; } server { listen 127.0.0.1:8080; location / { proxy_pass http://web; } } }\n",
			[]string{"\n    ip_hash;\n", "server 127.0.0.11:80 weight=1 ", "server 127.0.0.12:80 weight=3 ", "{ proxy_pass http://web; } }"},
			[]string{"127.0.0.12:80; }"},
		},
		"a variable, a path and a Host": {
			"http {\n map $http_host $pool { default my_web; }\n upstream my_web { server 127.0.0.11:80; }\n server { listen 127.0.0.1:8080; location / { proxy_pass http://$pool; }\n  location /a { proxy_pass http://my_web$request_uri; } }\n}\n",
			[]string{"default my_web;", "http://my_web$request_uri;", "upstream my_web {"},
			[]string{"hosts"},
		},
		"a stream": {
			"stream {\n upstream db { server 127.0.0.11:3306; server 127.0.0.12:3306 backup; }\n server { listen 127.0.0.1:3306; proxy_pass db; }\n}\n",
			[]string{"mode: tcp", "include /DIR/pools-stream.conf;", "\nupstream db {"},
			nil,
		},
		"http and stream": {
			"http { upstream db { server 127.0.0.13:80; } }\nstream { upstream db { server 127.0.0.11:3306; } }\n",
			[]string{"include /DIR/pools.conf;", "include /DIR/pools-stream.conf;", "upstream: \"db\""},
			nil,
		},
		"a Unix socket": {
			"http { upstream app { server unix:/run/app.sock; } }\n", []string{"nothing that lbsync can manage: the upstream app is not migrated: the registry cannot represent \"server unix:/run/app.sock;\": it is a Unix socket"}, nil,
		},
		"options of servers": {
			"http { upstream app { server 127.0.0.11:80 max_fails=0; } }\n", []string{"server 127.0.0.11:80 weight=1 max_fails=0 fail_timeout=10s;"}, nil,
		},
		"a connection for each request": {
			"http { upstream app { server 127.0.0.11:80; } }\n", []string{"upstream app {"}, []string{"keepalive", "zone"},
		},
		"kept connections": {
			"http { upstream app { server 127.0.0.11:80; keepalive 8; } }\n", []string{"\n    keepalive 8;\n"}, []string{"keepalive_timeout"},
		},
		"a host name": {
			"http { upstream app { server localhost:81; } }\n", []string{"server 127.0.0.1:81 ", "localhost:81 is registered with its current IP address, 127.0.0.1"}, nil,
		},
		"servers in a file of their own": {
			"http { upstream app { include servers; } }\n", []string{"server 127.0.0.14:80 "}, []string{"include servers"},
		},
		"hidden files": {
			"http { include sites/*; }\n", []string{"server 127.0.0.15:80 "}, []string{"127.0.0.16"},
		},
		"comments and quotes": {
			"http { upstream app { server 127.0.0.11:80; }\n # upstream old { server 127.0.0.12:80; }\n log_format x '{ \"a\": \"$host\" }';\n}\n", []string{"upstream app {"}, []string{"\nupstream old"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			write(t, filepath.Join(dir, "servers"), "server 127.0.0.14;\n")
			write(t, filepath.Join(dir, "sites", "app"), "upstream app { server 127.0.0.15; }\n")
			write(t, filepath.Join(dir, "sites", ".app.old"), "upstream app { server 127.0.0.16; }\n")
			write(t, filepath.Join(dir, "nginx.conf"), nginxHead(dir)+tt.text)
			checkResult(t, dir, "nginx.conf", tt.want, tt.never)
		})
	}
}
