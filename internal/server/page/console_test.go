package page_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
)

// press follows the link, or presses the button, with a text, and waits until the next page has some texts.
func (b *tab) press(text string, then ...string) {
	b.t.Helper()
	eval[any](b, fmt.Sprintf(`[...document.querySelectorAll("a, button, summary")].find(e => e.textContent.startsWith(%q)).focus()`, text))
	b.do(chromedp.KeyEvent(kb.Enter))
	b.sees(then...)
}

// fill types into a field.
func (b *tab) fill(name, text string) {
	b.t.Helper()
	eval[any](b, fmt.Sprintf(`{ const field = document.getElementsByName(%q)[0]; field.value = ""; field.focus() }; null`, name))
	b.do(chromedp.KeyEvent(text))
}

// A person without JavaScript adds, edits and removes a host, and drains a machine. The page says each change first, and the audit log has it.
func TestConsole(t *testing.T) {
	t.Parallel()
	audit := filepath.Join(t.TempDir(), "audit")
	n, stop := nodetest.Run(t, node.Config{Name: "n1", AuditLog: audit})
	c := nodetest.NewClient(t, n.URL())
	nodetest.Set(t, c, "/web/fe1", `{"addr":"10.0.1.1","port":80,"tags":{"team":"shop"},"own":9007199254740993}`)
	nodetest.Set(t, c, "/xmpp/fe1", "10.0.1.1")
	has := func(key, want string) {
		t.Helper()
		if got := nodetest.Value(t, n, key); got != want {
			t.Fatalf("%s is %s, want %s", key, got, want)
		}
	}
	b := open(t, "about:blank")
	if _, err := chromedp.Call(b.ctx, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: true}); err != nil {
		t.Fatal(err)
	}
	b.do(chromedp.Navigate(n.URL()))
	b.press("Add a host", "Add a host to /web", "Preview")
	b.fill("name", "fe2")
	b.fill("addr", " 10.0.1.2:80")
	b.press("Preview", "Value: 10.0.1.2:80", "Cancel")
	has("/web/fe2", "404")
	b.press("Add /web/fe2", "State up", "Remove")
	has("/web/fe2", "10.0.1.2:80")
	b.press("Remove", "no outage", "Cancel")
	b.press("Remove /web/fe2", "State gone")
	has("/web/fe2", "404")

	b.do(chromedp.Navigate(n.URL() + "/ui/edit?key=/web/fe1"))
	b.fill("weight", "50")
	b.press("Preview", "New value", "Cancel")
	b.press("Change", "Weight 50", "Drain the whole machine")
	has("/web/fe1", `{"addr":"10.0.1.1:80","own":9007199254740993,"tags":{"team":"shop"},"weight":50}`)
	b.press("Drain the whole machine", "/web/fe1 gets no new requests", "/xmpp/fe1 gets no new requests", "/xmpp has no other healthy host", "Cancel")
	b.fill("reason", "new disk")
	b.press("Drain the machine fe1", "(new disk)", "All hosts of the machine fe1 get requests again")

	if err := stop(); err != nil {
		t.Fatal(err)
	}
	log, err := os.ReadFile(audit)
	if err != nil || !regexp.MustCompile(`(?s)create.*/web/fe2.*Delete.*/web/fe2.*Swap.*/web/fe1.*/_drain/fe1`).Match(log) {
		t.Errorf("the audit log, %v:\n%s", err, log)
	}
}

// What the console refuses changes nothing, and it says why.
func TestConsoleRefuses(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{Name: "n1", Access: rules(t), SecretPrefix: []string{"/web/secret"}})
	const admin, reader = "Authorization: Bearer admin-token", "Authorization: Bearer reader-token"
	for key, form := range map[string]string{"web/fe1": "value=10.0.1.1", "web/alive": "value=10.0.1.2&ttl=600", "web/secret": "value=10.9.9.9", "conf/a": "value=b"} {
		ask(t, http.MethodPut, n.URL()+"/v2/keys/"+key, form, admin)
	}
	before, _ := ask(t, http.MethodGet, n.URL()+"/v2/keys/", "", admin)
	const add = "do=add&service=/web&name="
	for _, tt := range []struct{ who, form, want string }{
		{reader, add + "fe2&addr=10.0.1.3", "permission denied"},
		{reader, "do=remove&key=/web/fe1", "permission denied"},
		{reader, "do=drain-machine&key=/web/fe1", "permission denied"},
		{admin, add + "fe1&addr=10.0.1.3", "already exists"},
		{admin, add + "..&addr=10.0.1.3", "invalid name"},
		{admin, add + "fe2&addr=:80", "invalid host entry"},
		{admin, add + "fe2&addr=10.0.1.3&weight=0", "from 1 to 256"},
		{admin, "do=add&service=/conf&name=x&addr=10.0.1.3", "no such service"},
		{admin, "do=edit&key=/web/fe1&was=0&addr=10.0.1.3", "was modified after"},
		{admin, "do=edit&key=/web/alive&addr=10.0.1.3", "renewed by token &#34;admin&#34; 127.0.0.1"},
		{admin, "do=remove&key=/web/alive", "renewed by"},
		{admin, "do=remove&key=/web/secret", "no such host"},
		{admin, "do=remove&key=/conf/a", "no such host"},
		{admin, "do=x", "unknown action"},
	} {
		if resp, body := ask(t, http.MethodPost, n.URL()+"/ui/change", tt.form, tt.who); resp.StatusCode < 400 || !strings.Contains(body, tt.want) {
			t.Errorf("%s: %d %s", tt.form, resp.StatusCode, textOf(body))
		}
	}
	if after, _ := ask(t, http.MethodGet, n.URL()+"/v2/keys/", "", admin); after.Header.Get("X-Etcd-Index") != before.Header.Get("X-Etcd-Index") {
		t.Error("something was changed")
	}
}
