package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"rollcall/registry/client"
)

const (
	// accountDir is where a pod has the token of its service account, and the authority of the API.
	accountDir = "/var/run/secrets/kubernetes.io/serviceaccount/"
	// watchTime is how long one watch lasts. Then the slices are listed again: a watch that hangs looks like one without changes.
	watchTime = 30 * time.Second
	// listTimeout bounds a listing, as the API itself does.
	listTimeout = time.Minute
)

// An API is that of a cluster.
type API struct {
	URL    string
	Client *http.Client
	Token  client.TokenSource
}

// InCluster returns the API of the cluster in which this process runs.
func InCluster(lookup func(string) (string, bool)) (*API, error) {
	host, there := lookup("KUBERNETES_SERVICE_HOST")
	port, _ := lookup("KUBERNETES_SERVICE_PORT")
	if !there {
		return nil, errors.New("not running in a pod: KUBERNETES_SERVICE_HOST is not set")
	}
	conf, err := client.TLSFiles{CACert: accountDir + "ca.crt"}.Config()
	transport := &http.Transport{
		TLSClientConfig: conf, ForceAttemptHTTP2: true, TLSHandshakeTimeout: 10 * time.Second, DialContext: (&net.Dialer{Timeout: 5 * time.Second}).DialContext,
		HTTP2: &http.HTTP2Config{SendPingTimeout: 10 * time.Second, PingTimeout: 5 * time.Second}, // A quiet watch may be a dead one.
	}
	return &API{"https://" + net.JoinHostPort(host, port), &http.Client{Transport: transport}, client.TokenFile(accountDir + "token")}, err
}

// watch calls changed with all labelled slices of a namespace, at first and after each change. It returns nil when it is time to begin again.
func (a *API) watch(ctx context.Context, namespace string, changed func(map[string]endpointSlice)) error {
	listing, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	path := "/apis/discovery.k8s.io/v1"
	if namespace != "*" {
		path += "/namespaces/" + url.PathEscape(namespace)
	}
	path += "/endpointslices?labelSelector=" + serviceLabel
	var list struct {
		Metadata struct{ ResourceVersion string }
		Items    []endpointSlice
	}
	if err := a.get(listing, path, func(d *json.Decoder) error { return d.Decode(&list) }); err != nil {
		return err
	}
	all := map[string]endpointSlice{}
	for _, s := range list.Items {
		all[s.id()] = s
	}
	changed(all)
	path += fmt.Sprintf("&watch=true&timeoutSeconds=%d&resourceVersion=%s", int(watchTime.Seconds()), url.QueryEscape(list.Metadata.ResourceVersion))
	watching, stop := context.WithTimeout(ctx, watchTime+time.Second)
	defer stop()
	return a.get(watching, path, func(d *json.Decoder) error {
		for {
			var e struct {
				Type   string
				Object endpointSlice
			}
			switch err := d.Decode(&e); {
			case errors.Is(err, io.EOF), errors.Is(err, context.DeadlineExceeded), e.Type == "ERROR": // ERROR: the version is too old.
				return nil
			case err != nil:
				return err
			case e.Type == "DELETED":
				delete(all, e.Object.id())
			default:
				all[e.Object.id()] = e.Object
			}
			changed(all)
		}
	})
}

// A statusError is a refusal by the API.
type statusError struct {
	http            string
	Message, Reason string
	Details         struct{ Kind, Name string }
}

func (e *statusError) Error() string { return fmt.Sprintf("HTTP status %s: %s", e.http, e.Message) }

func (a *API) get(ctx context.Context, path string, read func(*json.Decoder) error) error {
	token, err := a.Token()
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, a.URL+path, http.NoBody)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	resp, err := a.Client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		status := &statusError{http: resp.Status}
		_ = json.NewDecoder(resp.Body).Decode(status) // The code has to do then.
		return status
	}
	return read(json.NewDecoder(resp.Body))
}
