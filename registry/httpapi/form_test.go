package httpapi

import (
	"errors"
	"io"
	"mime"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"

	"rollcall/registry"
)

// parse reads the form of a PUT.
func parseForm(t *testing.T, query, contentType, body string) (*form, error) {
	t.Helper()
	r := httptest.NewRequest(http.MethodPut, "/v2/keys/a", strings.NewReader(body))
	r.URL.RawQuery = query
	r.Header.Set("Content-Type", contentType)
	f := new(form)
	return f, f.read(httptest.NewRecorder(), r, DefaultMaxBody)
}

// FuzzForm compares our parser with net/http's, which etcd uses. Where that one passes over a body, ours refuses it.
func FuzzForm(f *testing.F) {
	f.Add("prevExist=true&ttl=1", formType, "value=a&ttl=5")
	f.Add("value=%zz&value=1", formType, "value=a+b%20c&&=x&ttl")
	f.Add("a;b=1&dir=true", "application/x-www-form-urlencoded; param=value", "value=1;2&dir=%")
	f.Add("value=%E4%B8%96", "text/plain", "value=lost")
	f.Add("", "a;;b", "value=1")
	f.Add("", formType+"; charset", "value=1")
	f.Fuzz(func(t *testing.T, query, contentType, body string) {
		if strings.HasPrefix(contentType, "multipart/") {
			return // parsed only on request, by neither
		}
		got, err := parseForm(t, query, contentType, body)

		oracle := httptest.NewRequest(http.MethodPut, "/v2/keys/a", strings.NewReader(body))
		oracle.URL.RawQuery = query
		oracle.Header.Set("Content-Type", contentType)
		oracleErr := oracle.ParseForm()
		if kind, _, typeErr := mime.ParseMediaType(contentType); typeErr != nil || kind != formType {
			if err == nil && (len(body) > 0 || query == "") {
				t.Fatalf("a body %q of type %q is passed over", body, contentType)
			}
			return
		}

		if errors.Is(err, errNoParameters) {
			return // net/http has no opinion on those
		}
		if (err == nil) != (oracleErr == nil) || err != nil && err.Error() != oracleErr.Error() {
			t.Fatalf("error %v, net/http says %v", err, oracleErr)
		}
		if err != nil {
			return // the request is refused, whatever has been parsed
		}
		for id, name := range fieldNames {
			want, given := oracle.Form[name]
			if given != got.given[id] || given && want[0] != got.values[id] {
				t.Errorf("%s: got %q (given %v), net/http has %q", name, got.values[id], got.given[id], want)
			}
		}
	})
}

// A write whose parameters got lost on the way changes nothing and says why; so does one whose body is cut short.
func TestLostParametersAreRefused(t *testing.T) {
	store := registry.New(registry.Options{})
	h := New(store, Options{})
	call(h, "PUT", "/v2/keys/a", "value=old")
	index := store.Index()
	send := func(method, target, contentType string, body io.Reader) *httptest.ResponseRecorder {
		r := httptest.NewRequest(method, target, body)
		if contentType != "" {
			r.Header.Set("Content-Type", contentType)
		}
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return w
	}
	multipart := "--b\r\nContent-Disposition: form-data; name=\"value\"\r\n\r\n10.0.0.1\r\n--b--\r\n"
	for _, tt := range []struct{ name, method, target, contentType, body, says string }{
		{"after a redirect", "PUT", "/v2/keys/a", "", "", "no known parameter"},
		{"after a redirect, with a type", "PUT", "/v2/keys/a", "application/json", "", "no known parameter"},
		{"in order after a redirect", "POST", "/v2/keys/q", "", "", "no known parameter"},
		{"misspelt", "PUT", "/v2/keys/a", formType, "valu=10.0.0.1", "no known parameter"},
		{"misspelt in the query", "PUT", "/v2/keys/a?valu=10.0.0.1", "", "", "no known parameter"},
		{"JSON", "PUT", "/v2/keys/a", "application/json", `{"value":"10.0.0.1"}`, `"application/json"`},
		{"JSON beside a query", "PUT", "/v2/keys/a?ttl=5", "application/json", `{"value":"10.0.0.1"}`, `"application/json"`},
		{"multipart", "PUT", "/v2/keys/a", "multipart/form-data; boundary=b", multipart, "not a form"},
		{"no type", "PUT", "/v2/keys/a", "", "value=10.0.0.1", "not a form"},
		{"JSON in order", "POST", "/v2/keys/q", "application/json", `{"value":"10.0.0.1"}`, "not a form"},
		{"a condition as JSON", "DELETE", "/v2/keys/a", "application/json", `{"prevValue":"other"}`, "not a form"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := send(tt.method, tt.target, tt.contentType, strings.NewReader(tt.body))
			if got := decode(t, w); w.Code != http.StatusBadRequest || got.Code != 210 || !strings.Contains(got.Cause, tt.says) {
				t.Errorf("%d %s, want 400, errorCode 210 and %q", w.Code, w.Body, tt.says)
			}
		})
	}
	cut := io.MultiReader(strings.NewReader("value=10.0."), iotest.ErrReader(io.ErrUnexpectedEOF)) // as net/http has it
	if w := send("PUT", "/v2/keys/a", formType, cut); w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), "truncated after 11 bytes") {
		t.Errorf("a body cut short: %d %s", w.Code, w.Body)
	}
	if w := send("DELETE", "/v2/keys/a", formType, strings.NewReader("prevValue=other")); w.Code != http.StatusPreconditionFailed {
		t.Errorf("a DELETE with another condition in its form: %d %s", w.Code, w.Body)
	}
	if store.Index() != index {
		t.Error("a refused write changed something")
	}
	if w := send("PUT", "/v2/keys/a", formType, http.NoBody); w.Code != http.StatusOK || !strings.Contains(w.Body.String(), `"value":""`) {
		t.Errorf("go-etcd's way to set an empty value: %d %s", w.Code, w.Body)
	}
}
