package nginx

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/nginxconf"
	"rollcall/lbsync/lint"
)

// View is the data for a template. Its texts need no quotes: they are addresses, numbers, or words of a few safe
// characters. lbsync appends the generation by itself.
type View struct {
	// Block is the block that the file is for: "http" or, with mode: tcp, "stream".
	Block string
	// Pools are in the order of the target's services, never none. A pool may have no servers yet.
	Pools []Pool
}

// Pool is one service: one upstream block.
type Pool struct {
	service string
	// Name is that of the upstream: the service's own, unless lbsync.yaml says otherwise.
	Name string
	// Zone is the name of the upstream's shared memory. An upstream of a stream block may have the same Name.
	Zone string
	// ZoneSize is the shared memory that the upstream's zone needs, such as 128k.
	ZoneSize string
	// NoZone is set if lbsync is to write no zone.
	NoZone bool
	// Lines are the other directives of the upstream, from lbsync.yaml: how a server is chosen, and the operator's own lines.
	// They belong before keepalive.
	Lines []string
	// KeepAlive is how many idle connections to the servers each worker keeps; 0 if Lines or nginx's default say it, and in a stream block.
	KeepAlive int
	// KeepAliveTimeout is how long they stay, such as 4s; empty in the same cases.
	KeepAliveTimeout string
	Servers          []Server
	// LastResort is always empty. nginx retries a request at each server line, so a second line for a server would run it twice there.
	LastResort []Server
	// Placeholder is set when there is no server, which nginx does not take: it then needs a line such as
	// "server 127.0.0.1:1 down;".
	Placeholder bool
}

// Server is one server.
type Server struct {
	Name    string // s_10.0.1.1_8080
	Address string // 10.0.1.1:8080 or [2001:db8::1]:8080
	IP      string
	Port    int
	Weight  int    // 1 to 256
	MaxConn int    // 0 is no limit
	State   string // up, drain or down
	Down    bool   // Gets no requests: nginx has no drain, so that it is down, and no weight of 0.
	// Backup is never set for all servers of a pool, nor where Lines choose servers in a way with which nginx refuses backups. There,
	// a backup is down while another server is up.
	Backup bool
	// MaxFails is how many failed requests take the server out; 0 is never.
	MaxFails int
	// FailTimeout is for how long nginx takes the server out when it fails, such as 5s. It is short if nothing stands in for the server.
	FailTimeout string
	Zone        string
	// Cookie is the value of the sticky cookie for this server; empty without sticky sessions.
	Cookie string
	// Key is the last part of the entry's key, such as fe1; empty if it has unusual characters, and for fallback servers.
	Key string
	// Tags are those of the entry's value. A tag that is missing is empty.
	Tags map[string]string
}

// Service returns the pool of a service.
func (v View) Service(name string) (Pool, error) {
	i := slices.IndexFunc(v.Pools, func(p Pool) bool { return p.service == name })
	if i < 0 {
		return Pool{}, fmt.Errorf("%q is not among the services of this file", name)
	}
	return v.Pools[i], nil
}

// templateHints are for mistakes in templates of the operator's.
var templateHints = lint.Hints{
	ServerLine: "server {{.Address}} weight={{.Weight}}{{if .Backup}} backup{{end}}{{if .Down}} down{{end}};",
	Refusals: map[string]string{
		"no servers are inside upstream": "write {{if .Placeholder}}server 127.0.0.1:1 down;{{end}} in the upstream",
		`does not support parameter`: "leave {{if .Backup}} backup{{end}} out of the server's line, " +
			"or write {{range .Lines}}{{.}}{{end}} and name the method in extra.nginx of lbsync.yaml",
	},
}

const (
	// keepAlive is the usual value of [Pool].KeepAlive.
	keepAlive = 16
	// keepAliveTimeout is shorter than that of common web servers, of which Node's takes 5 s. If a server closes a connection while nginx
	// sends a POST, the request fails.
	keepAliveTimeout = "4s"
	// keepNone is a line of the operator's that has nginx keep no connections.
	keepNone = "keepalive_timeout 0;"
)

func newPool(p pool.Pool, service config.Service) Pool {
	b := service.Balancing
	out := Pool{
		service: p.Name, Name: upstreamName(p.Name, b), Zone: "rollcall." + p.Name,
		ZoneSize: zoneSize(len(p.Servers)), Lines: upstreamLines(b), Placeholder: len(p.Servers) == 0,
	}
	if b.Verbatim {
		out.useOwnZone(len(p.Servers))
	}
	keeps := !isTCP(b) && !b.Verbatim
	if keeps && !hasDirective(out.Lines, "keepalive") && !slices.Contains(out.Lines, keepNone) {
		out.KeepAlive = keepAlive
	}
	if keeps && !hasDirective(out.Lines, "keepalive_timeout") {
		out.KeepAliveTimeout = keepAliveTimeout
	}
	canBackUp := !hasDirective(out.Lines, nginxconf.MethodsWithoutBackup...)
	primary := func(s pool.Server) bool { return !s.Backup }
	serving := func(s pool.Server) bool { return s.State == pool.Up && s.Weight > 0 }
	anyPrimary := slices.ContainsFunc(p.Servers, primary)
	anyServing := slices.ContainsFunc(p.Servers, func(s pool.Server) bool { return primary(s) && serving(s) })
	unit := 1
	if b.Verbatim {
		unit = nginxconf.WeightUnit(p.Servers)
	}
	for _, s := range p.Servers {
		out.Servers = append(out.Servers, Server{
			Name: s.Name(), Address: s.Addr.String(), IP: s.Addr.Addr().String(), Port: int(s.Addr.Port()),
			Weight: max(s.Weight/unit, 1), MaxConn: s.MaxConn, State: string(s.State), Zone: s.Zone, Key: s.Key, Tags: s.Tags.Map(),
			Down:   !serving(s) || s.Backup && !canBackUp && anyServing,
			Backup: s.Backup && canBackUp && anyPrimary,
		})
	}
	if b.Cookie != "" {
		for i, s := range p.Servers {
			out.Servers[i].Cookie = cookieValue(p.Name, s.Addr)
		}
	}
	out.limitFailures(b)
	return out
}

const (
	// maxFails is the usual value of [Server].MaxFails.
	maxFails = 3
	// failTimeout is for how long nginx takes out a server while others stand in for it.
	failTimeout = "5s"
	// lastFailTimeout is the same for servers without such others. After it, one request a second tries a dead server.
	lastFailTimeout = "1s"
)

// limitFailures says when nginx takes out a server, and for how long. When all are out, nginx answers 502 without trying one. So the last
// servers are out briefly. Values in lbsync.yaml win, except for the only server that is up.
func (p *Pool) limitFailures(b config.Balancing) {
	up := slices.DeleteFunc(slices.Clone(p.Servers), func(s Server) bool { return s.Down })
	anyBackup := slices.ContainsFunc(up, func(s Server) bool { return s.Backup })
	isAlone := len(up) == 1 && p.hasOtherLinesDown()
	for i := range p.Servers {
		s := &p.Servers[i]
		s.MaxFails, s.FailTimeout = maxFails, failTimeout
		switch {
		case b.Verbatim:
			s.MaxFails, s.FailTimeout = nginxconf.DefaultMaxFails, seconds(nginxconf.DefaultFailTimeout)
		case s.Backup == anyBackup:
			s.FailTimeout = lastFailTimeout
		}
		if b.MaxFails != nil {
			s.MaxFails = *b.MaxFails
		}
		if b.FailTimeout != nil {
			s.FailTimeout = seconds(time.Duration(*b.FailTimeout))
		}
		// nginx never takes out a lone server, whatever its max_fails says. But it counts the lines that are down as servers, too.
		if isAlone && !s.Down {
			s.MaxFails = 0
		}
	}
}

// hasOtherLinesDown reports whether the upstream has several server lines, and none of the operator's is in service.
func (p *Pool) hasOtherLinesDown() bool {
	lines := len(p.Servers)
	for statement := range strings.SplitSeq(comment.ReplaceAllString(strings.Join(p.Lines, "\n"), ""), ";") {
		words := strings.Fields(statement)
		if len(words) == 0 || words[0] != "server" {
			continue
		}
		if !slices.Contains(words, "down") {
			return false
		}
		lines++
	}
	return lines > 1
}

func seconds(d time.Duration) string { return fmt.Sprintf("%ds", d/time.Second) }

const (
	// zoneBase and zonePerServer are the shared memory that nginx needs, plus a half. They were measured with 64 to
	// 2600 servers of both address families.
	zoneBase      = 32 << 10
	zonePerServer = 1280 * 3 / 2
	// The size is a multiple of zoneUnit and at least zoneMin, in bytes.
	zoneUnit = 64 << 10
	zoneMin  = 128 << 10
)

// zoneSize returns the size of the shared memory for a number of servers. If it were too small, nginx would refuse the
// configuration.
func zoneSize(servers int) string {
	need := max(zoneBase+servers*zonePerServer, zoneMin)
	return fmt.Sprintf("%dk", (need+zoneUnit-1)/zoneUnit*zoneUnit>>10)
}

var zoneLine = regexp.MustCompile(`^zone\s+\S+\s+(\d+)([kKmM]?)\s*;`)

// useOwnZone leaves the zone to the operator's lines, which may have none. Only one that is too small for the servers is replaced.
func (p *Pool) useOwnZone(servers int) {
	lines := len(p.Lines)
	p.Lines = slices.DeleteFunc(p.Lines, func(line string) bool {
		found := zoneLine.FindStringSubmatch(line)
		if found == nil {
			return false
		}
		size, _ := strconv.Atoi(found[1]) // It has only digits.
		return size<<map[string]int{"k": 10, "m": 20}[strings.ToLower(found[2])] < zoneBase+servers*zonePerServer
	})
	p.NoZone = len(p.Lines) == lines
}
