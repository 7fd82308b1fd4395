package access

import (
	"context"
	"crypto"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

	"rollcall/internal/base/atomicfile"
	"rollcall/internal/base/notify"
	"rollcall/internal/base/sleep"
	"rollcall/internal/base/smallfile"
	"rollcall/internal/base/text"
)

// newIssuer returns an issuer with the keys that were kept in a directory.
func newIssuer(name string, conf issuerConfig, dir string, log *slog.Logger) *issuer {
	i := &issuer{name: name, conf: conf, log: log.With("issuer", name), ask: make(chan struct{}, 1), tries: make(chan struct{})}
	if dir == "" {
		return i
	}
	fileOf := func(keys string) string {
		id := sha256.Sum256([]byte(conf.URL + "\x00" + keys))
		return filepath.Join(dir, hex.EncodeToString(id[:8])+".json")
	}
	i.file = fileOf("")
	for _, file := range []string{fileOf(conf.Keys), i.file} { // Earlier releases write the first.
		text, err := smallfile.Read(file)
		info, statErr := os.Stat(file)
		if err != nil || statErr != nil {
			continue
		}
		if keys, err := parseKeys(text, info.ModTime()); err == nil && keys.end.After(i.keysEnd()) {
			i.keys.Store(keys)
		}
	}
	return i
}

// run fetches the keys regularly, and when a request asks for them, until ctx ends.
func (i *issuer) run(ctx context.Context) {
	for ctx.Err() == nil {
		wait := keysInterval
		if !i.fetch(ctx) {
			wait = keysGap
		}
		sleep.Unless(ctx, i.ask, wait)
	}
}

// fetch gets the keys and reports whether that worked. Only run calls it.
func (i *issuer) fetch(ctx context.Context) bool {
	text, keys, err := i.load(ctx)
	i.mu.Lock()
	defer i.mu.Unlock()
	i.tried = time.Now()
	close(i.tries)
	i.tries = make(chan struct{})
	if err != nil {
		i.warnLocked(ctx, err)
		return false
	}
	i.keys.Store(keys)
	i.warned = time.Time{}
	i.saveLocked(text)
	return true
}

// warnLocked logs once an hour that the keys cannot be fetched.
func (i *issuer) warnLocked(ctx context.Context, err error) {
	if ctx.Err() != nil || time.Since(i.warned) < time.Hour {
		return
	}
	i.warned = time.Now()
	if i.keys.Load() == nil {
		i.log.Error("failed to fetch the issuer's keys; its tokens are rejected", "error", err)
		return
	}
	i.log.Warn("failed to fetch the issuer's keys; keeping the previous ones", "error", err, "until", i.keysEnd().UTC().Format(time.RFC3339))
}

// saveLocked keeps the keys for the next start.
func (i *issuer) saveLocked(text []byte) {
	if i.file == "" {
		return
	}
	err := os.MkdirAll(filepath.Dir(i.file), 0o700)
	if err == nil {
		err = atomicfile.WriteBytes(i.file, text)
	}
	if err != nil {
		i.log.Warn("failed to save the issuer's keys for the next start", "error", err)
	}
}

// load reads the keys from where the configuration, or the issuer, says that they are.
func (i *issuer) load(ctx context.Context) (text []byte, keys *keySet, err error) {
	if filepath.IsAbs(i.conf.Keys) {
		text, err = smallfile.Read(i.conf.Keys)
	} else {
		text, err = i.download(ctx)
	}
	if err != nil {
		return nil, nil, err
	}
	keys, err = parseKeys(text, time.Now())
	return text, keys, err
}

func (i *issuer) download(ctx context.Context) ([]byte, error) {
	client, err := i.client()
	if err != nil {
		return nil, err
	}
	defer client.CloseIdleConnections()
	keysURL := i.conf.Keys
	if keysURL == "" {
		text, err := i.get(ctx, client, strings.TrimSuffix(i.conf.URL, "/")+"/.well-known/openid-configuration")
		if err != nil {
			return nil, err
		}
		var found struct {
			Issuer string `json:"issuer"`
			Keys   string `json:"jwks_uri"`
		}
		if err := json.Unmarshal(text, &found); err != nil {
			return nil, fmt.Errorf("discovery document: %w", err)
		}
		if found.Issuer != i.conf.URL {
			return nil, fmt.Errorf("issuer mismatch: url must be %q, as in the discovery document", found.Issuer)
		}
		if err := checkURL(found.Keys); err != nil {
			return nil, fmt.Errorf("jwks_uri: %w", err)
		}
		keysURL = found.Keys
	}
	return i.get(ctx, client, keysURL)
}

// client returns a client for one fetch, so that files which have changed are used.
func (i *issuer) client() (*http.Client, error) {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment}
	if i.conf.CA != "" {
		pem, err := smallfile.Read(i.conf.CA)
		if err != nil {
			return nil, fmt.Errorf("ca: %w", err)
		}
		roots := x509.NewCertPool()
		if !roots.AppendCertsFromPEM(text.UTF8(pem)) {
			return nil, fmt.Errorf("ca: no PEM certificate found in %s", i.conf.CA)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}
	return &http.Client{Transport: transport, Timeout: keysWait, CheckRedirect: func(r *http.Request, _ []*http.Request) error {
		return checkURL(r.URL.String())
	}}, nil
}

func (i *issuer) get(ctx context.Context, client *http.Client, from string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, from, http.NoBody)
	if err != nil {
		return nil, err
	}
	if i.conf.TokenFile != "" {
		token, err := smallfile.Read(i.conf.TokenFile)
		if err != nil {
			return nil, fmt.Errorf("token_file: %w", err)
		}
		req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: HTTP status %d", from, resp.StatusCode)
	}
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxKeys))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", from, err)
	}
	return text, nil
}

// A keySet is the public keys that an issuer had at one time. It never changes.
type keySet struct {
	jose.JSONWebKeySet
	thumbprints []string
	end         time.Time // when they are too old
}

// parseKeys reads a set of public keys. It leaves out what is no key to verify with, also keys of unknown kinds (RFC 7517, section 5).
func parseKeys(text []byte, fetched time.Time) (*keySet, error) {
	var all struct{ Keys []json.RawMessage }
	if err := json.Unmarshal(text, &all); err != nil {
		return nil, fmt.Errorf("public keys: %w", err)
	}
	usable := &keySet{end: fetched.Add(keysLife)}
	for _, text := range all.Keys {
		var key jose.JSONWebKey
		if key.UnmarshalJSON(text) == nil && key.IsPublic() && key.Valid() && key.Use != "enc" {
			usable.Keys, usable.thumbprints = append(usable.Keys, key), append(usable.thumbprints, thumbprint(key))
		}
	}
	if len(usable.Keys) == 0 {
		return nil, errors.New("public keys: no usable key found")
	}
	return usable, nil
}

// thumbprint names a key by its content (RFC 7638).
func thumbprint(key jose.JSONWebKey) string {
	sum, _ := key.Thumbprint(crypto.SHA256) // Every valid public key has one.
	return string(sum)
}

// has tells whether the key with a thumbprint still counts.
func (i *issuer) has(key string, now time.Time) bool {
	set := i.keys.Load()
	return set != nil && !now.After(set.end) && slices.Contains(set.thumbprints, key)
}

// keysFor returns the keys that a token can be signed with. For a key that is not known it asks the issuer, but not too often.
func (i *issuer) keysFor(ctx context.Context, id string) ([]jose.JSONWebKey, error) {
	keys, next := i.known(id)
	if len(keys) == 0 && next != nil {
		notify.Wake(i.ask)
		select {
		case <-next:
		case <-time.After(keysWait):
		case <-ctx.Done():
		}
		keys, _ = i.known(id)
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("unknown signing key: the token's key is not among the known keys of issuer %s", i.name)
	}
	return keys, nil
}

// known returns the known keys of an id, or without an id all. Next is closed when the next fetch ends; it is nil so soon after the last
// one that nobody should wait.
func (i *issuer) known(id string) (keys []jose.JSONWebKey, next <-chan struct{}) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if time.Since(i.tried) > keysGap {
		next = i.tries
	}
	switch set := i.keys.Load(); {
	case set == nil || time.Now().After(set.end):
		return nil, next
	case id == "":
		return set.Keys, next
	default:
		return set.Key(id), next
	}
}

// keysEnd returns until when the present keys are good, the zero time if there are none.
func (i *issuer) keysEnd() time.Time {
	if set := i.keys.Load(); set != nil {
		return set.end
	}
	return time.Time{}
}
