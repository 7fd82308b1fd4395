package haproxy

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/model/healthcheck"
	"rollcall/internal/model/route"
	"rollcall/internal/model/traffic"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/internal/haproxyconf"
	"rollcall/lbsync/internal/haproxyroutes"
)

// ReadTraffic implements [lbsync.TrafficCounter]. It has the backends that are named as their services.
func (d *Driver) ReadTraffic(ctx context.Context) (traffic.Reading, error) {
	if d.runtime == nil {
		return traffic.Reading{}, errors.New(reasonNoSocket)
	}
	_, reply, err := d.runtime.Ask(ctx, haproxyapi.CmdTraffic)
	if err != nil {
		return traffic.Reading{}, err
	}
	r, err := parseTraffic(reply, d.serviceNames())
	for name, b := range r.Backends {
		b.ResponseTimeout = d.responseTimeout(name)
		if r.Unrouted > 0 && b.Requests == 0 { // Only then are the files worth reading.
			b.NoRoute = d.routes.lacks(name, d.loading)
		}
		r.Backends[name] = b
	}
	d.addRefusals(ctx, r.Frontends)
	d.outliers.annotate(r)
	return r, err
}

// A trafficColumn is an index into trafficColumns. To look up 20 columns by name in each row would take longer than all the rest.
type trafficColumn int

const (
	colProxy trafficColumn = iota
	colServer
	colType
	colMode
	colAddr
	colStatus
	colTotal
	colOpen
	colQueued
	colCached
	colResponseTime
	colConnectErrors
	colResponseErrors
	colRetries
	colRedispatches
	colAborted
	col1xx
	col2xx
	col3xx
	col4xx
	col5xx
	colOtherStatus
	colCheckStatus
	colCheckDescription
	colCheckCode
	colCheckOutput
	colTruncated
	colWeight
	colUserWeight
	colBalanced
	colSent
	colConnections
	colRequests
	colRequestErrors
)

var trafficColumns = []string{
	colProxy: "pxname", colServer: "svname", colType: "type", colMode: "mode", colAddr: "addr",
	colStatus: "status", colTotal: "stot", colOpen: "scur", colQueued: "qcur", colCached: "cache_hits",
	colResponseTime: "rtime", colConnectErrors: "econ", colResponseErrors: "eresp", colRetries: "wretr", colRedispatches: "wredis",
	colAborted: "cli_abrt", col1xx: "hrsp_1xx", col2xx: "hrsp_2xx", col3xx: "hrsp_3xx", col4xx: "hrsp_4xx",
	col5xx: "hrsp_5xx", colOtherStatus: "hrsp_other", colCheckStatus: "check_status", colCheckDescription: "check_desc", colCheckCode: "check_code",
	colCheckOutput: "last_chk", colTruncated: "srv_abrt", colWeight: "weight", colUserWeight: "uweight", colBalanced: "lbtot",
	colSent: "bout", colConnections: "conn_tot", colRequests: "req_tot", colRequestErrors: "ereq",
}

// A statRow is a row of show stat, with the places of trafficColumns.
type statRow struct {
	tableRow
	places []int
}

// text returns "" for a column that this HAProxy does not have.
func (r *statRow) text(c trafficColumn) string { return r.field(r.places[c]) }

// sum adds columns. Those that do not apply to the row are empty.
func (r *statRow) sum(columns ...trafficColumn) (sum int64) {
	for _, column := range columns {
		if text := r.text(column); text != "" && text != "0" {
			n, _ := strconv.ParseInt(text, 10, 64)
			sum += n
		}
	}
	return sum
}

func parseTraffic(reply string, services []string) (traffic.Reading, error) {
	t := table{haproxyapi.CmdTraffic, ',', trafficColumns}
	header, rows, err := t.split(reply)
	if err != nil {
		return traffic.Reading{}, err
	}
	row, servers := statRow{places: t.places(header)}, make(map[string]map[string]traffic.Server, len(services))
	for _, name := range services {
		servers[name] = map[string]traffic.Server{}
	}
	r, fields := traffic.Reading{Backends: make(map[string]traffic.Backend, len(services))}, slices.Max(row.places)+1
	r.Frontends = map[string]traffic.Frontend{}
	for line := range strings.Lines(rows) {
		row.cut(line, t.separator, fields)
		name := row.text(colProxy)
		switch kind, own := row.text(colType), servers[name]; {
		case kind == "0": // Frontend.
			r.Unrouted += row.sum(col5xx)
			if row.text(colMode) == "http" {
				r.Frontends[strings.Clone(name)] = row.frontend()
			}
		case kind == "1": // Backend.
			if r.Unrouted -= row.sum(col5xx); own != nil {
				r.Backends[strings.Clone(name)] = row.backend(own)
			}
		case kind == "2" && own != nil && !isTemporary(row.text(colServer)):
			own[strings.Clone(row.text(colServer))] = row.server()
		}
	}
	r.Unrouted = max(r.Unrouted, 0)
	return r, nil
}

// backend reads the row of a backend. Its 5xx include HAProxy's own: 502, 503 without a server, and 504 at a timeout. It counts only final
// responses, when their requests end.
func (r *statRow) backend(servers map[string]traffic.Server) traffic.Backend {
	b := traffic.Backend{
		TCP: r.text(colMode) == "tcp", Requests: r.sum(colTotal), Failed: r.sum(col5xx), Cached: r.sum(colCached), Queued: r.sum(colQueued),
		ResponseTime: time.Duration(r.sum(colResponseTime)) * time.Millisecond, Upgraded: r.sum(col1xx), Servers: servers,
	}
	if b.TCP {
		b.Failed = r.sum(colConnectErrors)
	}
	return b
}

// server reads the row of a server. Its responses are counted when their headers arrive, and have none of HAProxy's own.
//
// An attempt that is retried is in none of the responses. It adds 1 to wredis, or to wretr if the next attempt goes to the same server, and
// another 1 to wretr if it had connected. Whether an empty or invalid response is also in eresp depends on HAProxy's version.
// HAProxy 3 has an empty response there twice if it is not retried.
func (r *statRow) server() traffic.Server {
	s := traffic.Server{
		Requests: r.sum(colTotal), Retries: r.sum(colRetries, colRedispatches), Answered: r.sum(col2xx, col3xx, col4xx, colOtherStatus),
		Failed: r.sum(col5xx, colConnectErrors, colResponseErrors), Aborted: r.sum(colAborted), Open: r.sum(colOpen), Check: r.failedCheck(),
		Invalid: r.sum(colResponseErrors), Truncated: r.sum(colTruncated), Informational: r.sum(col1xx), Balanced: r.sum(colBalanced),
		Rejected: r.sum(col4xx), Sent: r.sum(colSent),
	}
	// HAProxy clears the status code when the next check begins.
	s.CheckIsPartial = s.Check != "" && r.text(colCheckStatus) == "* L7STS" && r.sum(colCheckCode) == 0
	if s.Check != "" && strings.HasSuffix(r.text(colCheckStatus), "L7TOUT") {
		s.Timeout = healthcheck.Stalled
	}
	s.Out = r.text(colWeight) == "0" || !strings.HasPrefix(r.text(colStatus), "UP") && r.text(colStatus) != "no check"
	s.Addr, _ = netip.ParseAddrPort(r.text(colAddr)) // Invalid for a Unix socket.
	return s
}

// failedCheck returns the output of the latest check if that has failed, also if the server is up because its backend fails open.
func (r *statRow) failedCheck() string {
	status := strings.TrimPrefix(r.text(colCheckStatus), "* ") // The next check is running.
	if slices.Contains([]string{"", "UNK", "INI", "CHECKED", "L4OK", "L6OK", "L7OK", "L7OKC", "PROCOK"}, status) ||
		strings.HasPrefix(r.text(colStatus), "MAINT") {
		return ""
	}
	output := []string{r.text(colCheckDescription)}
	if code := r.text(colCheckCode); code != "" && code != "0" {
		output[0] += " " + code
	}
	if detail := r.text(colCheckOutput); detail != "" {
		output = append(output, detail)
	}
	return strings.Clone(strings.Join(output, ": "))
}

// routesInterval is how often the files are read for their routes at most.
const routesInterval = time.Minute

// routes are the backends that HAProxy's files send requests to.
type routes struct {
	readAt time.Time
	names  map[string]bool // those of [haproxyroutes.Targets]
}

// lacks reports whether it is known that no frontend leads to a backend.
func (r *routes) lacks(backend string, load func() loading) bool {
	if time.Since(r.readAt) >= routesInterval {
		r.readAt, r.names = time.Now(), haproxyroutes.Targets(haproxyconf.Read(load().files), "")
	}
	return !r.names[route.AnyService] && !r.names[backend]
}
