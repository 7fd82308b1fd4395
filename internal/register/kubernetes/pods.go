package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"
)

// podTimeout bounds the request for one pod.
const podTimeout = 10 * time.Second

// Pods is a [hooks.EndSource] for the pods of one Deployment. It needs the right to get pods in its namespace.
type Pods struct {
	API                   *API
	Namespace, Deployment string
	// Suffix follows the name of a pod in its instance id, in this namespace of this cluster.
	Suffix string
}

// Ended returns the instance ids of the pods that the API no longer has. A pod that is terminating, or on a lost node, may still serve.
func (p Pods) Ended(ctx context.Context, ids []string) (ended []string, err error) {
	for _, id := range ids {
		name, isHere := strings.CutSuffix(id, p.Suffix)
		if !isHere || !strings.HasPrefix(name, p.Deployment+"-") {
			continue
		}
		switch isGone, err := p.isGone(ctx, name); {
		case err != nil:
			return ended, fmt.Errorf("get pod %s: %w", name, err)
		case isGone:
			ended = append(ended, id)
		}
	}
	return ended, nil
}

// isGone accepts only an answer that names the pod: a proxy before the API can say 404, too.
func (p Pods) isGone(ctx context.Context, name string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, podTimeout)
	defer cancel()
	err := p.API.get(ctx, "/api/v1/namespaces/"+url.PathEscape(p.Namespace)+"/pods/"+url.PathEscape(name), func(*json.Decoder) error { return nil })
	if s, is := errors.AsType[*statusError](err); is && s.Reason == "NotFound" && s.Details.Kind == "pods" && s.Details.Name == name {
		return true, nil
	}
	return false, err
}
