package nginxcerts_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/https"
)

// wantForCDN fetches a challenge by HTTPS without verifying the certificate. The result is the response, or the error.
func (r *rig) wantForCDN(name, part string) {
	r.t.Helper()
	conn, err := tls.Dial("tcp", r.addr+":443", &tls.Config{ServerName: name, InsecureSkipVerify: true})
	result := fmt.Sprint(err)
	if err == nil {
		defer conn.Close()
		fmt.Fprintf(conn, "GET %s HTTP/1.0\r\nHost: %s\r\n\r\n", challenge, name)
		response, _ := io.ReadAll(conn)
		result = string(response)
	}
	if !strings.Contains(result, part) {
		r.t.Errorf("%s: got %q, want %q", name, result, part)
	}
}

func TestChallengeIsAnsweredByHTTPSBeforeTheFirstCertificate(t *testing.T) {
	t.Parallel()
	const own = "own.example.org"
	r := newRig(t)
	r.goal.Challenges = []https.Name{blog, own, shop}
	r.start("server {\nlisten ADDR:443 ssl;\n" + ownSite + catchAll)
	r.paste()
	r.apply()

	r.goal.Placeholders = r.goal.Challenges
	if r.sync().Answers[shop] {
		t.Error("the nodes would order before the handshake works")
	}
	if out := r.apply(); !out.Answers[shop] || !out.Answers[own] || out.Loaded[shop] {
		t.Errorf("outcome: %+v", out)
	}
	r.restartLbsync()
	synctest.Test(t, func(*testing.T) { // The copy must not count as unused.
		r.sync()
		time.Sleep(time.Hour)
		if out := r.sync(); out.ReloadReason != "" {
			t.Errorf("after a restart: %+v", out)
		}
	})
	r.wantForCDN(shop, "to-Ken_1.thumb")
	r.wantForCDN(blog, "to-Ken_1.thumb")
	r.wantForCDN("other.example.com", "remote error")
	r.want("http://"+shop, "200 host:http")
	r.want("https://"+own, "200")

	r.goal.Placeholders = nil
	r.remove(blog)
	r.issue(shop)
	r.apply()
	r.wantSite(shop)
	r.wantForCDN(blog, "remote error")
}
