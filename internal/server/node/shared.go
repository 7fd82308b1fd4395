package node

import (
	"io"
	"net/http"

	"rollcall/internal/base/sharedurl"
)

// nodeHeader names the node that responds at a shared URL, and in a request the node that the client wants.
const nodeHeader = "X-Rollcall-Node"

// withShared undoes what a shared address does to a request: it restores the machine's address, and keeps a client at its node.
func (n *Node) withShared(next http.Handler) http.Handler {
	if len(n.cfg.SharedURLs) == 0 {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if sharedurl.Find(n.cfg.SharedURLs, r.Host) != "" {
			w.Header().Set(nodeHeader, n.cfg.Name)
			if wanted := r.Header.Get(nodeHeader); wanted != "" && wanted != n.cfg.Name {
				_, _ = io.CopyN(io.Discard, r.Body, n.cfg.MaxBody) // Unread data would reset the connection, and lose the response.
				w.Header().Set("Connection", "close")
				w.WriteHeader(http.StatusMisdirectedRequest)
				return
			}
		}
		next.ServeHTTP(w, n.enroll.WithDeclaredSource(r))
	})
}
