package node

import (
	"context"
	"time"

	"rollcall/internal/server/issuer"
)

// issuerSearchPeriod is how often the issuer searches all keys for further directories of reports.
const issuerSearchPeriod = 10 * time.Second

// runIssuer obtains and renews the certificates for visitors, if the node has the CA key.
func (n *Node) runIssuer(ctx context.Context) {
	if n.keyring == nil {
		return
	}
	issuer.Run(ctx, issuer.Options{
		Name: n.cfg.Name, Store: n.store, Keyring: n.keyring, Log: n.log, IsReady: n.isReadyToIssue, Peers: n.peerNames,
		Elsewhere: func() []string { return n.elsewhere.get(n.store, issuerSearchPeriod) },
	})
}

// isReadyToIssue reports whether the node can rely on its keys and its clock.
func (n *Node) isReadyToIssue() bool {
	if n.readyToEnroll() != nil {
		return false
	}
	return n.cluster == nil || !n.cluster.contact.hasJustWoken(time.Since(n.cluster.contact.began))
}

func (n *Node) peerNames() (alive, missing []string) {
	if n.cluster == nil {
		return nil, nil
	}
	for _, m := range n.cluster.others() {
		if m.MissingSince.IsZero() {
			alive = append(alive, m.Name)
		} else {
			missing = append(missing, m.Name)
		}
	}
	return alive, missing
}
