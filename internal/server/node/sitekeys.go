package node

import (
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/model/https"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/sitekeys"
	"rollcall/registry"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

const (
	// maxKeysRequest is the size of the largest request for private keys in bytes.
	maxKeysRequest = 256 << 10
	// maxRepeats keeps a request from costing much more than opening all stored certificates once.
	maxRepeats = 100
)

func readKeyring(caKeyPath string) (*sitekeys.Keyring, error) {
	caKey, err := smallfile.Read(caKeyPath)
	if err != nil {
		return nil, err
	}
	return sitekeys.NewKeyring(caKey)
}

// sealSiteKeys serves [client.SealKeyPath].
func (n *Node) sealSiteKeys(w http.ResponseWriter, r *http.Request) {
	if !n.admitKeysRequest(w, r, n.access.MaySealSiteKeys) {
		return
	}
	writeSiteKeys(w, r, func(keyPEM string) (client.SiteKey, error) {
		key, err := pki.ParseKey([]byte(keyPEM))
		if err != nil {
			return client.SiteKey{}, errors.New("the key is not in PKCS #8 format")
		}
		sealed, err := n.keyring.Seal(key)
		if err != nil {
			return client.SiteKey{}, err
		}
		return client.SiteKey{PEM: string(pem.EncodeToMemory(sealed))}, nil
	})
}

// openSiteKeys serves [client.OpenKeysPath]. It opens only what this node stores. So a partitioned node that has missed a revocation
// cannot open later certificates either.
func (n *Node) openSiteKeys(w http.ResponseWriter, r *http.Request) {
	if !n.admitKeysRequest(w, r, n.access.MayOpenSiteKeys) {
		return
	}
	token := n.keyring.Account(n.storedValue(https.AccountKey)).Token
	writeSiteKeys(w, r, func(key string) (client.SiteKey, error) {
		if dir := path.Dir(key); dir != https.IssuedDir && dir != https.UploadedDir {
			return client.SiteKey{}, errors.New("the registry stores no certificate there")
		}
		certificate, err := https.ParseCertificate(n.storedValue(key))
		if err != nil {
			return client.SiteKey{}, err
		}
		opened, err := n.keyring.Open(certificate, token)
		return client.SiteKey{PEM: string(opened), Chain: string(certificate.ChainPEM())}, err
	})
}

// storedValue returns the empty string for a key that is missing or invalid.
func (n *Node) storedValue(text string) string {
	key, err := registry.ParseKey(text)
	if err != nil {
		return ""
	}
	found, err := n.store.Get(key, registry.GetOptions{Uncounted: true})
	if err != nil {
		return ""
	}
	return found.Value
}

// admitKeysRequest parses the form of a permitted request, and answers any other.
func (n *Node) admitKeysRequest(w http.ResponseWriter, r *http.Request, authorize func(*http.Request) error) bool {
	if r.Method != http.MethodPost {
		w.Header().Set("Allow", http.MethodPost)
		http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
		return false
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxKeysRequest)
	if err := r.ParseForm(); err != nil { // Before the authorization, which a slow body would otherwise outlast.
		http.Error(w, "invalid form", http.StatusBadRequest)
		return false
	}
	if err := n.synced(); err != nil { // The node may not know the latest revocations.
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return false
	}
	if err := authorize(r); err != nil {
		n.access.Refused(r, err)
		httpapi.Unauthorized(w, err, 0)
		return false
	}
	return true
}

// writeSiteKeys answers with one result for each key of the form. It streams the results, because a short key can name a large certificate.
func writeSiteKeys(w http.ResponseWriter, r *http.Request, convert func(key string) (client.SiteKey, error)) {
	keys := r.PostForm["key"]
	if countRepeats(keys) > maxRepeats {
		http.Error(w, fmt.Sprintf("the request repeats keys more than %d times; send each key once", maxRepeats), http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_, _ = io.WriteString(w, "[") // If the client is gone, a later write fails too.
	for i, key := range keys {
		result, err := convert(key)
		if err != nil {
			result.Error = err.Error()
		}
		encoded, _ := json.Marshal(result) //nolint:errchkjson // It has only strings.
		if i > 0 {
			_, _ = io.WriteString(w, ",")
		}
		if _, err := w.Write(encoded); err != nil {
			return
		}
	}
	_, _ = io.WriteString(w, "]\n")
}

// countRepeats returns how many keys are the same as an earlier one, in any spelling.
func countRepeats(keys []string) int {
	distinct := map[string]bool{}
	for _, key := range keys {
		distinct[path.Clean("/"+key)] = true
	}
	return len(keys) - len(distinct)
}
