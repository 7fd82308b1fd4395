package hooks

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/internal/ops/machines"
)

// lowestPort is the number from which a third column is more likely a port than a zone.
const lowestPort = 80

var (
	// isArray matches the beginning of a JSON array, and not that of an IPv6 address.
	isArray = regexp.MustCompile(`^\s*\[\s*[\]{"]`)
	// hashInWord matches 10.0.0.1#8080 and web#1, where # is not meant to begin a comment.
	hashInWord = regexp.MustCompile(`^[^#]*[^#\s]#\d`)
	lineEnds   = strings.NewReplacer("\r\n", "\n", "\r", "\n")
	nameOfAddr = strings.NewReplacer(":", "-", "[", "", "]", "")
	// listFields are the fields of JSON that have an effect.
	listFields = []string{"name", "addr", "port", "zone", "weight", "state", "backup", "maxconn", "slowstart"}
)

// A list is what a command has printed.
type list struct {
	port    uint16 // for members without one
	members map[string]Member
	// ignored names what has no effect, or may not have the intended one.
	ignored map[string]bool
}

// parseList reads a JSON array of members, or one in each line. One fault refuses all of it.
func parseList(text []byte, port uint16) (*list, error) {
	l := &list{port: port, members: map[string]Member{}, ignored: map[string]bool{}}
	var all []listed
	var err error
	if isArray.Match(text) {
		err = json.Unmarshal(text, &all)
	} else {
		all, err = l.parseLines(string(text))
	}
	if err != nil {
		return nil, fmt.Errorf("invalid list: %w", err)
	}
	if len(all) == 0 {
		return nil, errors.New("the list is empty")
	}
	for _, one := range all {
		if err := l.add(one); err != nil {
			return nil, fmt.Errorf("invalid list entry %.200q: %w", strings.TrimSpace(one.text("name")+" "+one.text("addr")), err)
		}
	}
	return l, l.checkWhole()
}

// checkWhole refuses a list that would empty the service, and notes addresses that come twice.
func (l *list) checkWhole() error {
	names, serves := map[netip.AddrPort]string{}, false
	for _, name := range slices.Sorted(maps.Keys(l.members)) {
		m := l.members[name]
		addr := netip.AddrPortFrom(m.Addr, m.Port)
		if other, twice := names[addr]; twice {
			l.ignoref("%s and %s have the same address %s, so only one counts", other, name, addr)
		}
		names[addr], serves = name, serves || m.State == ""
	}
	if !serves {
		return errors.New(`every machine in the list has weight 0, or is drained or down; to remove the last one, use "registry drain"`)
	}
	return nil
}

func (l *list) ignoref(format string, args ...any) { l.ignored[fmt.Sprintf(format, args...)] = true }

// parseLines reads lines of the forms ADDRESS, NAME ADDRESS and NAME ADDRESS ZONE, or with a JSON object each.
func (l *list) parseLines(text string) (all []listed, err error) {
	for line := range strings.Lines(lineEnds.Replace(text)) {
		var one listed
		words, _, _ := strings.Cut(line, "#")
		switch columns := strings.Fields(words); {
		case !strings.HasSuffix(line, "\n"):
			err = errors.New("the last line has no newline, so the list may be truncated")
		case len(columns) == 0:
			continue
		case columns[0][0] == '{':
			err = json.Unmarshal([]byte(line), &one)
		case hashInWord.MatchString(line):
			err = errors.New("# begins a comment: put a space before it, or write ADDRESS:PORT")
		default:
			one, err = l.parseColumns(columns)
		}
		if err != nil {
			return nil, fmt.Errorf("%.200q: %w", line, err)
		}
		all = append(all, one)
	}
	return all, nil
}

// parseColumns refuses several addresses: they may be several machines, or the private and public address of one.
func (l *list) parseColumns(columns []string) (listed, error) {
	addrs := map[netip.Addr]bool{}
	for _, column := range columns {
		if server, err := hoststate.Parse(strings.Trim(column, ",;")); err == nil && server.Host == "" {
			addrs[server.Addr.Addr()] = true
		}
	}
	switch {
	case len(addrs) > 1:
		return nil, errors.New(`several addresses on one line; print one machine per line, for example with | tr -s '[:space:]' '\n'`)
	case len(columns) > 3:
		return nil, errors.New("expected NAME ADDRESS, or NAME ADDRESS ZONE")
	case len(columns) == 1:
		return listed{"addr": quote(columns[0])}, nil
	case len(columns) == 2:
		return listed{"name": quote(columns[0]), "addr": quote(columns[1])}, nil
	}
	return listed{"name": quote(columns[0]), "addr": quote(columns[1]), "zone": quote(columns[2])}, l.checkZone(columns[1], columns[2])
}

// checkZone refuses a third column that is not meant as a zone.
func (l *list) checkZone(addr, zone string) error {
	_, noPort := pool.ParseValue(addr, 0)
	if port, err := pool.ParsePort(zone); err == nil && port >= lowestPort && port != l.port && noPort != nil {
		return errors.New("the third column is a zone: write a port as ADDRESS:PORT, and a weight in JSON")
	}
	if slices.Contains([]string{"drain", "down", "backup"}, strings.ToLower(zone)) {
		return errors.New("the third column is a zone: write state and backup in JSON")
	}
	return nil
}

// add checks a member. Without a name, the address is one.
func (l *list) add(one listed) error {
	l.dropIgnored(one)
	server, err := one.server(l.port)
	if err != nil {
		return err
	}
	if hint := pool.PortHint(server.Addr); hint != "" && one["port"] == nil && !strings.HasPrefix(one.text("addr"), "[") {
		l.ignoref("%s has no port %s", server.Addr.Addr(), hint)
	}
	name := nameOfAddr.Replace(one.text("addr"))
	if !text.IsWord(name) {
		name = nameOfAddr.Replace(server.Addr.String())
	}
	name = cmp.Or(one.text("name"), name)
	if machines.CheckID(name) != nil {
		return errors.New("a name may contain only letters, digits and ._-")
	}
	if _, twice := l.members[name]; twice {
		return errors.New("duplicate name")
	}
	m := Member{Addr: server.Addr.Addr(), Port: server.Addr.Port(), Zone: server.Zone, Backup: server.Backup, MaxConn: server.MaxConn, SlowStart: int(server.SlowStart / time.Second)}
	if server.Weight != pool.DefaultWeight {
		m.Weight = server.Weight
	}
	if server.State != pool.Up {
		m.State = server.State
	}
	l.members[name] = m
	return nil
}

// dropIgnored removes and notes what has no meaning here. It is no fault: a cloud's own output has many fields, and states such as "running".
func (l *list) dropIgnored(one listed) {
	for field := range one {
		if !slices.Contains(listFields, field) {
			l.ignoref("the field %.40q is ignored", field)
			delete(one, field)
		}
	}
	if one.text("port") == "0" {
		l.ignoref("port 0 is ignored")
		delete(one, "port")
	}
	switch state := pool.State(strings.ToLower(one.text("state"))); state {
	case pool.Up, pool.Drain, pool.Down:
		one["state"] = quote(string(state))
	case "":
		delete(one, "state")
	default:
		l.ignoref("unknown state %.40q is treated as up: use up, drain or down", state)
		delete(one, "state")
	}
}

// A listed is a member as a command prints it: its fields that are not null, by their names in lower case.
type listed map[string]json.RawMessage

// UnmarshalJSON refuses a field that comes twice.
func (l *listed) UnmarshalJSON(text []byte) error {
	d := json.NewDecoder(bytes.NewReader(text))
	if first, _ := d.Token(); first != json.Delim('{') {
		return fmt.Errorf(`%.100s is not an object such as {"addr":"10.0.1.1"}`, text)
	}
	*l = listed{}
	for d.More() {
		token, err := d.Token()
		var value json.RawMessage
		if err = errors.Join(err, d.Decode(&value)); err != nil {
			return err
		}
		field := strings.ToLower(fmt.Sprint(token))
		if (*l)[field] != nil && slices.Contains(listFields, field) {
			return fmt.Errorf("duplicate field %q in %.200s", field, text)
		}
		if string(value) != "null" {
			(*l)[field] = value
		}
	}
	return nil
}

// text returns a field without its quotes and the white space around it.
func (l listed) text(field string) string {
	var s string
	if json.Unmarshal(l[field], &s) != nil {
		s = string(l[field])
	}
	return strings.TrimSpace(s)
}

// server reads the fields as those of an entry's value. It adds one after the other, so that an error can name the field.
func (l listed) server(port uint16) (server pool.Server, err error) {
	if server, err = hoststate.Parse(l.text("addr")); err != nil || server.Host != "" || strings.HasPrefix(l.text("addr"), "{") {
		return server, fmt.Errorf("an IP address is required%s", help(err))
	}
	addr := server.Addr.Addr().String()
	if own, err := pool.ParseValue(l.text("addr"), 0); err == nil {
		addr = own.Addr.String()
	}
	fields := []string{`"addr":` + string(quote(addr))}
	value := func() string { return "{" + strings.Join(fields, ",") + "}" }
	for _, field := range listFields[2:] {
		if l[field] == nil {
			continue
		}
		fields = append(fields, `"`+field+`":`+l.literal(field))
		if _, err := hoststate.Parse(value()); err != nil {
			return server, fmt.Errorf("invalid %s %.100s%s", field, l[field], help(err))
		}
	}
	if server, err = pool.ParseValue(value(), port); err != nil {
		return server, errors.New("a port is required unless --port is set")
	}
	return server, nil
}

// literal returns a field as a value has it: numbers and truth values without quotes, and a zone with them.
func (l listed) literal(field string) string {
	text := l.text(field)
	if _, err := strconv.ParseUint(text, 10, 32); field != "zone" && (err == nil || text == "true" || text == "false") && json.Valid([]byte(text)) {
		return text
	}
	return string(quote(text))
}

func quote(s string) json.RawMessage {
	text, _ := json.Marshal(s) // A string always has a JSON form.
	return text
}

// help returns what to add to a message about a rejected value.
func help(err error) string {
	if rejected, ok := errors.AsType[*pool.RejectError](err); ok {
		return ": " + rejected.Reason.Help()
	}
	return ""
}
