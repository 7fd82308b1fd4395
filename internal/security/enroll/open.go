package enroll

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
)

// secureAdvice is for the operator of a cluster that admits no machines.
const secureAdvice = `Register hosts there with "registry register" (docs/guides/by-hand.md), or set up a secure cluster: ` +
	`with "registry init", or in Kubernetes with the chart's cluster.existingSecret (docs/guides/kubernetes.md)`

// errNoCAKey is the response of a node that has a certificate of the cluster, and no routes for joins.
var errNoCAKey = errors.New("the node runs without --ca-key, so it admits no machines; join at another node")

// errForeignTLS is [ErrWrongCA] for a server that is no node of any cluster with a CA.
var errForeignTLS = fmt.Errorf("%w.\nIf it is a node, it has TLS but no cluster CA, and admits no machines. The token was not sent. %s",
	ErrWrongCA, secureAdvice)

// A noJoinsError is an [ErrUnreachable] that will not end by itself: all servers respond, and none admits machines.
type noJoinsError struct{ error }

func (noJoinsError) Is(target error) bool { return target == ErrUnreachable }

// unreachable returns the error for the failures of all nodes.
func unreachable(failures []error) error {
	all := errors.Join(failures...)
	mayRecover := func(err error) bool { return !errors.Is(err, http.ErrSchemeMismatch) && !errors.Is(err, errNoCAKey) }
	if errors.Is(all, http.ErrSchemeMismatch) {
		all = fmt.Errorf("%w\nA node that speaks plain HTTP is open: it has no TLS and no CA, and admits no machines. "+
			"The token was not sent there. %s", all, secureAdvice)
	}
	if all == nil || slices.ContainsFunc(failures, mayRecover) {
		return fmt.Errorf("%w; check the address and the firewall:\n%w", ErrUnreachable, all)
	}
	return noJoinsError{all}
}
