package nginx

import (
	"bytes"
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"text/template"
	"time"

	"rollcall/internal/base/sleep"
)

const (
	// generationPath is the path at which nginx reports the generation.
	generationPath = "/rollcall-gen"
	// answersWanted is how many new connections must get the same answer. While nginx replaces its workers, both old
	// and new ones answer.
	answersWanted = 3
	// askTimeout limits the time for one answer, which takes less than a millisecond.
	askTimeout = time.Second
	// askLimit is how many bytes of an answer are read. Another program may listen at the address.
	askLimit = 256
	// mixedLimit is how long to wait until all answers are the same. nginx needs 100 ms to replace its workers.
	mixedLimit = 500 * time.Millisecond
	// mixedPause is the pause between attempts.
	mixedPause = 25 * time.Millisecond
)

//go:embed generation.conf.tmpl
var generationText string

var (
	generationTemplate = template.Must(template.New("generation").Parse(generationText))
	generationForm     = regexp.MustCompile(`^[0-9a-f]{16}\n$`)
)

// A marker is the part of a file that has its generation and makes nginx report it. Its names contain a hash of the
// file's path, because the same nginx may include several files of lbsync, even with the same address for Verify.
type marker struct {
	Variable   string
	ServerName string
	Verify     string // IP:PORT, or empty: nginx does not tell
	Stream     bool   // the file is for the stream block, where nginx reports the generation without HTTP
	client     *http.Client
}

func newMarker(config, verify string, stream bool) marker {
	sum := sha256.Sum256([]byte(filepath.Clean(config)))
	id := hex.EncodeToString(sum[:4])
	return marker{
		Variable:   "$rollcall_gen_" + id,
		ServerName: "rollcall-" + id,
		Verify:     verify,
		Stream:     stream,
		client: &http.Client{
			Timeout: askTimeout,
			Transport: &http.Transport{
				DisableKeepAlives: true, // A reused connection would end at an old worker.
				DialContext:       (&net.Dialer{Timeout: askTimeout}).DialContext,
			},
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
}

// write appends the marker to upstream blocks.
func (m marker) write(upstreams []byte, generation string) ([]byte, error) {
	var out bytes.Buffer
	out.Write(bytes.TrimRight(upstreams, "\n"))
	out.WriteByte('\n')
	err := generationTemplate.Execute(&out, struct {
		marker
		Path, Generation string
	}{m, generationPath, generation})
	if err != nil {
		return nil, fmt.Errorf("generation: %w", err)
	}
	return out.Bytes(), nil
}

// generationOf returns the generation of a file, or "" if it has none.
func (m marker) generationOf(file []byte) string {
	_, rest, _ := bytes.Cut(file, []byte(`map "" `+m.Variable+` { default "`))
	generation, _, found := bytes.Cut(rest, []byte(`"; }`))
	if !found {
		return ""
	}
	return string(generation)
}

// servedGeneration returns the generation that nginx serves, or "" if the answers have none. It waits while the answers
// differ, as they do while nginx replaces its workers. If they still differ at the end, it returns one that is not the
// wanted generation.
func (m marker) servedGeneration(ctx context.Context, wanted string) (string, error) {
	for deadline := time.Now().Add(mixedLimit); ; {
		answer, agree, err := m.askAll(ctx, wanted)
		if err != nil || agree || time.Now().After(deadline) {
			return answer, err
		}
		if !sleep.For(ctx, mixedPause) {
			return answer, ctx.Err()
		}
	}
}

// askAll asks several times. It returns an answer other than the wanted one if there was any, and whether all answers
// were the same.
func (m marker) askAll(ctx context.Context, wanted string) (answer string, agree bool, err error) {
	seen := map[string]bool{}
	answer = wanted
	for range answersWanted {
		one, err := m.ask(ctx)
		if err != nil {
			return "", false, err
		}
		seen[one] = true
		if one != wanted {
			answer = one
		}
	}
	return answer, len(seen) == 1, nil
}

// block is the block of nginx's configuration that the file is for.
func (m marker) block() string {
	if m.Stream {
		return "stream"
	}
	return "http"
}

func (m marker) includeHint() string {
	if m.Stream {
		return "include it in nginx's stream block"
	}
	return "include it in nginx's http block, like /etc/nginx/conf.d/*.conf"
}

// ask asks once, on a new connection.
func (m marker) ask(ctx context.Context) (string, error) {
	read := m.readHTTP
	if m.Stream {
		read = m.readStream
	}
	text, err := read(ctx)
	if err != nil || !generationForm.Match(text) {
		return "", err
	}
	return string(text[:len(text)-1]), nil
}

// readStream connects and reads what nginx sends.
func (m marker) readStream(ctx context.Context) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", m.Verify)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }() // The answer was read already.
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })()
	return io.ReadAll(io.LimitReader(conn, askLimit))
}

// readHTTP requests the generation. It returns nothing if the status is not 200.
func (m marker) readHTTP(ctx context.Context) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+m.Verify+generationPath, http.NoBody)
	if err != nil {
		return nil, err
	}
	req.Host = m.ServerName
	resp, err := m.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }() // The answer was read already.
	if resp.StatusCode != http.StatusOK {
		return nil, nil
	}
	return io.ReadAll(io.LimitReader(resp.Body, askLimit))
}

// generationMismatch says in words how the served generation differs from the wanted one; empty if they are the same.
func generationMismatch(served, wanted string) string {
	switch served {
	case wanted:
		return ""
	case "":
		return "serves no generation"
	default:
		return fmt.Sprintf("serves generation %s, not %s", served, wanted)
	}
}
