package haproxycerts

import (
	"fmt"
	"slices"

	"rollcall/internal/model/route/haproxyrules"
	"rollcall/lbsync/internal/certs"
)

// site is the sample expression for the request's name, without a port.
const site = "var(txn.rc_site)"

// windowLine lets a visitor upload 1 MiB in each round trip of HTTP/2, in place of 64 KiB. A larger window would do harm: while a host
// reads an upload slowly, the other requests of the same connection wait behind a whole window of it.
const windowLine = "tune.h2.initial-window-size 1048576"

// GlobalLines returns the lines for the global section. The chart's are generated from them.
func GlobalLines() []string {
	return []string{
		"# Keep distant uploads by HTTP/2 fast. Later versions size this window themselves.",
		".if version_before(3.1)",
		windowLine,
		".endif",
	}
}

func tlsOptions(dir certs.Dir) string {
	return "ssl crt " + dir.Certs() + " strict-sni alpn h2,http/1.1"
}

// Lines returns the bind line for port 443, and the rules. The chart's frontend is generated from them.
func Lines(dir certs.Dir) []string { return allLines(dir, nil) }

// allLines returns what a frontend with some plain addresses needs.
func allLines(dir certs.Dir, plain []bind) (lines []string) {
	for _, b := range plain {
		lines = append(lines, b.tlsLine(dir))
	}
	if len(plain) == 0 {
		lines = append(lines, "bind :443 "+tlsOptions(dir))
	}
	return append(lines, ruleLines(dir)...)
}

// ruleLines name each table in only one rule, so that a worker has the table exactly if that rule is in effect.
func ruleLines(dir certs.Dir) []string {
	return slices.Concat(challengeLines(dir), redirectLines(dir), []string{
		"# With TLS, hosts learn the scheme from HAProxy, never from the visitor.",
		"http-request del-header ^(forwarded|x.forwarded.(proto|protocol|scheme|ssl))$ -m reg if { ssl_fc }",
		"http-request set-header X-Forwarded-Proto https if { ssl_fc }",
		"# Clients of HTTP/2 refuse a 204 that announces a body, as some frameworks send it.",
		"http-response del-header Content-Length if { ssl_fc } { status 204 }",
	})
}

func challengeLines(dir certs.Dir) []string {
	thumbprint := fmt.Sprintf("%s,map(%s)", site, challenges.path(dir))
	answer := "%[path,field(-1,/)].%[" + thumbprint + "]"
	return []string{
		"http-request set-var(txn.rc_site) " + haproxyrules.HostName,
		"# Answer the CA's challenges for the names whose certificates the nodes order.",
		"acl rc_acme path_reg ^/[.]well-known/acme-challenge/[A-Za-z0-9_-]+$",
		fmt.Sprintf("http-request return status 200 content-type text/plain lf-string %s if rc_acme { %s -m found }", answer, thumbprint),
	}
}

func redirectLines(dir certs.Dir) []string {
	exact := fmt.Sprintf("%s,map(%s)", site, redirects.path(dir))
	wildcard := fmt.Sprintf("%s,regsub(^[a-z0-9_-]+,*),map(%s)", site, redirects.path(dir))
	byName := fmt.Sprintf("!rc_stays { %s -m str yes }", exact)
	byWildcard := fmt.Sprintf("!rc_stays !{ %s -m found } { %s -m str yes }", exact, wildcard)
	return []string{
		"# Redirect the names that all load balancers serve by HTTPS.",
		"acl rc_stays ssl_fc",
		"acl rc_stays path_beg /.well-known/acme-challenge/",
		"http-request redirect prefix https://%[" + site + "] code 308 if " + byName + " || " + byWildcard,
	}
}
