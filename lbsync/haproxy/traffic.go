package haproxy

import (
	"context"
	"encoding/csv"
	"errors"
	"io"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/traffic"
)

// cmdTraffic asks for the statistics of frontends, backends and servers.
const cmdTraffic = "show stat -1 7 -1"

// ReadTraffic implements [lbsync.TrafficCounter]. It has the backends that are named as their services.
func (d *Driver) ReadTraffic(ctx context.Context) (traffic.Reading, error) {
	if d.runtime == nil {
		return traffic.Reading{}, errors.New(reasonNoSocket)
	}
	reply, err := d.runtime.send(ctx, cmdTraffic)
	if err != nil {
		return traffic.Reading{}, err
	}
	r, err := parseTraffic(reply, d.serviceNames())
	for name, b := range r.Backends {
		if r.Unrouted > 0 && b.Requests == 0 { // Only then are the files worth reading.
			b.NoRoute = d.routes.lacks(name, d.loading)
			r.Backends[name] = b
		}
	}
	return r, err
}

// A statRow is a row of show stat. Unlike a [record], it has the columns that follow quoted texts.
type statRow struct {
	places map[string]int
	fields []string
}

// text returns "" for a column that this HAProxy does not have.
func (r statRow) text(column string) string {
	if i, there := r.places[column]; there && i < len(r.fields) {
		return r.fields[i]
	}
	return ""
}

// sum adds columns. Those that do not apply to the row are empty.
func (r statRow) sum(columns ...string) (sum int64) {
	for _, column := range columns {
		if text := r.text(column); text != "" {
			n, _ := strconv.ParseInt(text, 10, 64)
			sum += n
		}
	}
	return sum
}

func parseTraffic(reply string, services []string) (traffic.Reading, error) {
	body, ok := strings.CutPrefix(reply, "# ")
	rows := csv.NewReader(strings.NewReader(body))
	rows.ReuseRecord, rows.LazyQuotes, rows.FieldsPerRecord = true, true, -1
	header, err := rows.Read()
	if !ok || err != nil || !strings.HasSuffix(body, "\n\n") {
		return traffic.Reading{}, &replyError{command: cmdTraffic, reply: reply}
	}
	row, servers := statRow{places: map[string]int{}}, make(map[string]map[string]traffic.Server, len(services))
	for i, column := range header {
		row.places[column] = i
	}
	for _, name := range services {
		servers[name] = map[string]traffic.Server{}
	}
	r := traffic.Reading{Backends: map[string]traffic.Backend{}}
	for row.fields, err = rows.Read(); err == nil; row.fields, err = rows.Read() {
		name := row.text("pxname")
		switch kind := row.text("type"); {
		case kind == "0": // Frontend.
			r.Unrouted += row.sum("hrsp_5xx")
		case kind == "1": // Backend.
			if r.Unrouted -= row.sum("hrsp_5xx"); servers[name] != nil {
				r.Backends[strings.Clone(name)] = row.backend(servers[name])
			}
		case kind == "2" && servers[name] != nil && !strings.HasSuffix(row.text("svname"), copySuffix):
			servers[name][strings.Clone(row.text("svname"))] = row.server()
		}
	}
	if !errors.Is(err, io.EOF) {
		return traffic.Reading{}, &replyError{command: cmdTraffic, reply: reply}
	}
	r.Unrouted = max(r.Unrouted, 0)
	return r, nil
}

// backend reads the row of a backend. Its 5xx include HAProxy's own: 502, 503 without a server, and 504 at a timeout.
func (r statRow) backend(servers map[string]traffic.Server) traffic.Backend {
	b := traffic.Backend{
		TCP: r.text("mode") == "tcp", Requests: r.sum("stot"), Failed: r.sum("hrsp_5xx"), Cached: r.sum("cache_hits"), Queued: r.sum("qcur"),
		ResponseTime: time.Duration(r.sum("rtime")) * time.Millisecond, Servers: servers,
	}
	if b.TCP {
		b.Failed = r.sum("econ")
	}
	return b
}

// server reads the row of a server. Its responses are counted when their headers arrive, and have none of HAProxy's own.
func (r statRow) server() traffic.Server {
	s := traffic.Server{
		Requests: r.sum("stot") - r.sum("wretr", "wredis"), Answered: r.sum("hrsp_1xx", "hrsp_2xx", "hrsp_3xx", "hrsp_4xx", "hrsp_other"),
		Failed: r.sum("hrsp_5xx", "econ", "eresp"), Aborted: r.sum("cli_abrt"), Open: r.sum("scur"), Check: r.failedCheck(),
	}
	s.Addr, _ = netip.ParseAddrPort(r.text("addr")) // Invalid for a Unix socket.
	return s
}

// failedCheck returns the output of the latest check if that has failed, also if the server is up because its backend fails open.
func (r statRow) failedCheck() string {
	status := strings.TrimPrefix(r.text("check_status"), "* ") // The next check is running.
	if slices.Contains([]string{"", "UNK", "INI", "CHECKED", "L4OK", "L6OK", "L7OK", "L7OKC", "PROCOK"}, status) ||
		strings.HasPrefix(r.text("status"), "MAINT") {
		return ""
	}
	output := []string{r.text("check_desc")}
	if code := r.text("check_code"); code != "" && code != "0" {
		output[0] += " " + code
	}
	if detail := r.text("last_chk"); detail != "" {
		output = append(output, detail)
	}
	return strings.Clone(strings.Join(output, ": "))
}

// routesInterval is how often the files are read for their routes at most.
const routesInterval = time.Minute

// routes are the backends that HAProxy's files send requests to.
type routes struct {
	readAt time.Time
	// names is nil if any backend may get requests: a rule computes the name, or not all files are known.
	names map[string]bool
}

// lacks reports whether it is known that no frontend leads to a backend.
func (r *routes) lacks(backend string, load func() loading) bool {
	if time.Since(r.readAt) >= routesInterval {
		r.readAt, r.names = time.Now(), readRoutes(load().files)
	}
	return r.names != nil && !r.names[backend]
}

func readRoutes(files []string) map[string]bool {
	names, hasFrontend := map[string]bool{}, false
	for _, path := range files {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil
		}
		for _, s := range Sections(string(text)) {
			hasFrontend = hasFrontend || s.Kind() == "frontend" || s.Kind() == "listen"
			if s.Kind() == "listen" {
				names[s.Name()] = true
			}
			for _, l := range s.Lines {
				if len(l.Words) < 2 || l.Words[0] != "use_backend" && l.Words[0] != "default_backend" {
					continue
				}
				if strings.ContainsAny(strings.Fields(l.Text)[1], "%$") {
					return nil
				}
				names[l.Words[1]] = true
			}
		}
	}
	if !hasFrontend { // It stands in a file that lbsync does not know.
		return nil
	}
	return names
}
