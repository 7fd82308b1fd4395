package haproxycerts_test

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"golang.org/x/net/websocket"

	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/model/route"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/internal/haproxyconf"
	"rollcall/lbsync/internal/haproxyroutes"
)

const challenge = "/.well-known/acme-challenge/"

func TestChallengesRedirectsAndHeaders(t *testing.T) {
	t.Parallel()
	r := newRig(t, "zero-warning").start()
	r.put("a.test", issue("a.test"))
	r.applyByReload()
	r.goal.Challenges = []https.Name{"a.test"}
	r.goal.Redirects = map[https.Name]bool{"a.test": true, "*.w.test": true, "cdn.w.test": false}
	if o := r.apply(); len(o.Redirects) != 2 || !o.Answers["a.test"] || o.Thumbprint != "thumb" {
		t.Errorf("outcome: %+v", o)
	}
	for range 2 {
		r.expect("http://A.test:80"+challenge+"to-k_en", "200 to-k_en.thumb")
		r.expect("https://a.test"+challenge+"token", "200 token.thumb")
		r.expect("http://a.test"+challenge+"<b>", "200 a.test[] []")
		r.expect("http://x.w.test"+challenge+"token", "200 x.w.test[] []")
		r.expect("http://A.test.:8080/p?q=%20", "308 https://a.test/p?q=%20")
		r.expect("http://x.w.test/", "308 https://x.w.test/")
		r.expect("http://y.x.w.test/", "200 y.x.w.test[] []")
		r.expect("http://cdn.w.test/", "200 cdn.w.test[https] [on]", "X-Forwarded-Proto", "https", "X-Forwarded-Ssl", "on")
		r.expect("https://a.test/", "200 a.test[https] []", "X-Forwarded-Proto", "http", "X-Forwarded-Ssl", "off")
		r.ok(r.reload()) // The disk says the same.
	}
	r.goal.Thumbprint = "next"
	r.goal.Redirects = nil
	r.apply()
	r.expect("http://a.test"+challenge+"token", "200 token.next")
	r.expect("http://a.test/", "200 a.test[] []")
}

func (r *rig) dialTLS(protocol string) *tls.Conn {
	conn := must(tls.Dial("tcp", r.ip+":443", trusting("a.test", protocol)))
	r.ok(conn.SetDeadline(time.Now().Add(waitLimit)))
	r.Cleanup(func() { conn.Close() })
	return conn
}

// nextFrame skips those of other types.
func nextFrame[T http2.Frame](framer *http2.Framer) T {
	for {
		if frame, is := must(framer.ReadFrame()).(T); is {
			return frame
		}
	}
}

// openWebSocket opens stream 1 as browsers do, by RFC 8441.
func (r *rig) openWebSocket(authority string) *http2.Framer {
	conn := r.dialTLS("h2")
	must(io.WriteString(conn, http2.ClientPreface))
	framer := http2.NewFramer(conn, conn)
	framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	r.ok(framer.WriteSettings())
	if value, _ := nextFrame[*http2.SettingsFrame](framer).Value(http2.SettingEnableConnectProtocol); value != 1 {
		r.Fatal("HAProxy offers no WebSockets by HTTP/2")
	}
	r.ok(framer.WriteSettingsAck())
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	fields := ":method CONNECT :protocol websocket :scheme https :path /ws :authority " + authority + " sec-websocket-version 13"
	for pair := range slices.Chunk(strings.Fields(fields), 2) {
		r.ok(encoder.WriteField(hpack.HeaderField{Name: pair[0], Value: pair[1]}))
	}
	r.ok(framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: block.Bytes(), EndHeaders: true}))
	r.contains(nextFrame[*http2.MetaHeadersFrame](framer).PseudoValue("status"), "200")
	return framer
}

// routeOnly has only a route lead to the hosts.
func (r *rig) routeOnly(name string) {
	r.edit("frontend.cfg", "default_backend web", "")
	r.write("routes.map", name+"/ web:100:web\n")
}

func TestChangesKeepConnections(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	finish := make(chan struct{})
	mux := http.NewServeMux()
	mux.HandleFunc("/", echo)
	mux.Handle("/ws", websocket.Server{Handler: func(ws *websocket.Conn) { _, _ = io.Copy(ws, ws) }})
	mux.HandleFunc("/download", func(w http.ResponseWriter, _ *http.Request) {
		w.(http.Flusher).Flush()
		<-finish
		_, _ = io.WriteString(w, "the end")
	})
	r.setHosts(r.host(mux.ServeHTTP))
	r.routeOnly("a.test")
	before := r.start().applyByReload()
	r.put("a.test", issue("a.test"))
	r.apply()
	download := r.send(must(http.NewRequest(http.MethodGet, "https://a.test/download", nil)))
	defer download.Body.Close()
	classic := must(websocket.NewClient(must(websocket.NewConfig("wss://a.test/ws", "https://a.test")), r.dialTLS("http/1.1")))
	browsers := []*http2.Framer{r.openWebSocket("a.test"), r.openWebSocket("a.test:8443")}

	leaf := issue("a.test")
	for _, change := range []func(){
		func() { r.put("a.test", issueRSA(2048, "a.test")) },
		func() { r.put("a.test", leaf) },
		func() { r.put("a.test", leaf, ca) },
		func() { r.put("a.test", leaf, httpstest.NewCA("other")) },
		func() { r.put("*.w.test", issue("*.w.test")) },
		func() { r.drop("a.test") },
		func() { r.drop("*.w.test") },
	} {
		change()
		if o := r.apply(); o.Process != before.Process {
			t.Fatalf("process %s has replaced %s", o.Process, before.Process)
		}
		r.visitAll()
	}
	r.contains(r.served("a.test"), "unrecognized name")
	close(finish)
	r.contains(string(must(io.ReadAll(download.Body))), "the end")
	fmt.Fprintln(classic, "hello")
	r.contains(must(bufio.NewReader(classic).ReadString('\n')), "hello")
	for _, framer := range browsers {
		r.ok(framer.WriteData(1, false, []byte("\x81\x85\x00\x00\x00\x00hello")))
		r.contains(string(nextFrame[*http2.DataFrame](framer).Data()), "hello")
	}
}

func TestRoutesAndRetriesByHTTP2(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	var requests atomic.Int32
	flaky := func(w http.ResponseWriter, request *http.Request) {
		if request.URL.Path == "/flaky" && requests.Add(1)%3 != 0 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		echo(w, request)
	}
	r.setHosts(r.host(flaky), r.host(flaky))
	r.routeOnly("a.test")
	r.edit("frontend.cfg", "# Your http-request rules go here.", "http-request deny if { hdr(host) a.test } { path_beg /admin }")
	r.put("*.test", issue("*.test", "a.test", "b.test"))
	r.start().applyByReload()
	for _, host := range []string{"a.test", "a.test:8443", "a.test.", "A.test"} {
		r.expect("https://"+host+"/", "200 "+host+"[https] []")
		r.expect("https://"+host+"/admin", "403")
	}
	r.expect("https://b.test/", "503")
	r.expect("https://a.test/flaky", "503") // The first refusal turns retries on.
	r.expect("https://a.test/flaky", "200 a.test[https] []")
}

// curl accepts such a response by HTTP/1.1, and refuses it by HTTP/2.
func TestNoContentHasNoLength(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.setHosts(r.host(func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err == nil {
			fmt.Fprint(conn, "HTTP/1.1 204 No Content\r\nConnection: close\r\nContent-Length: 2\r\n\r\n{}")
			conn.Close()
		}
	}))
	r.put("a.test", issue("a.test"))
	r.start().applyByReload()
	response := r.send(must(http.NewRequest(http.MethodDelete, "https://a.test/", nil)))
	defer response.Body.Close()
	if response.StatusCode != http.StatusNoContent || response.Header.Get("Content-Length") != "" {
		t.Errorf("got %s with %v", response.Status, response.Header)
	}
}

func TestGRPC(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.edit("lbsync.yaml", "prefix: /services/web", "prefix: /services/web\n    protocol: h2c")
	r.open()
	r.setHosts(r.host(func(w http.ResponseWriter, request *http.Request) {
		for rows := bufio.NewScanner(request.Body); rows.Scan(); {
			fmt.Fprintln(w, request.Proto, request.Header.Get("Te"), rows.Text())
			w.(http.Flusher).Flush()
		}
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
	}))
	r.routeOnly("a.test")
	r.put("a.test", issue("a.test"))
	r.start().applyByReload()
	body, messages := io.Pipe()
	request := must(http.NewRequest(http.MethodPost, "https://a.test:443/pkg.Service/Call", body))
	request.Header = http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}}
	go fmt.Fprintln(messages, "ping")
	response := r.send(request)
	defer response.Body.Close()
	r.contains(must(bufio.NewReader(response.Body).ReadString('\n')), "HTTP/2.0 trailers ping")
	messages.Close()
	must(io.ReadAll(response.Body))
	r.contains(response.Trailer.Get("Grpc-Status"), "0")
}

// The lines cause no finding, and hide none.
func TestReviewOfRules(t *testing.T) {
	t.Parallel()
	r := newRig(t).start()
	r.put("a.test", issue("a.test"))
	r.goal.Challenges = []https.Name{"a.test"}
	r.goal.Redirects = map[https.Name]bool{"a.test": true, "*.test": true}
	r.applyByReload()
	to := must(route.ParseTarget("api"))
	for _, c := range []struct {
		name route.Name
		rule string
		want route.Reason
	}{
		{"a.test", "", ""},
		{"*.test", "", ""},
		{"a.test/.well-known/acme-challenge", "", ""},
		{"a.test", "use_backend web if { hdr(host) a.test }", route.Shadowed},
		{"a.test", "http-request deny if { hdr(host) a.test } !{ src 10.0.0.0/8 }", route.UnsafeRule},
	} {
		file := &haproxyconf.File{Text: strings.Replace(r.read("frontend.cfg"), "# use_backend api", c.rule+" #", 1)}
		config := haproxyroutes.NewConfig(haproxyconf.Parse(file).Sections, r.dir+"/routes.map")
		if got := config.Review(route.Table{{Name: c.name, Target: to, To: to}})[c.name]; got.Reason != c.want {
			t.Errorf("%s with %q: %+v, want %q", c.name, c.rule, got, c.want)
		}
	}
	isOwn := follow.Listening(t.Context(), nil, r.target.Listeners())
	if !isOwn(netip.MustParseAddrPort(r.ip+":443")) || isOwn(netip.MustParseAddrPort("192.0.2.1:443")) {
		t.Errorf("own addresses: %q", r.target.Listeners())
	}
}
