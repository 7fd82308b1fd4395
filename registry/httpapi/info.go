package httpapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/sharedurl"
	"rollcall/registry"
)

// The last version of etcd that had the v2 API alone. Clients that ask for a version
// decide by it what they may send: one from 3 on would promise the v3 API, too.
const (
	etcdServerVersion  = "2.3.8"
	etcdClusterVersion = "2.3.0"
)

func writeJSON(w http.ResponseWriter, v any) {
	w.Header()["Content-Type"] = jsonType
	json.NewEncoder(w).Encode(v) //nolint:errcheck,errchkjson // plain structs; the client is gone then
}

func writeText(w http.ResponseWriter, code int, text string) {
	h := w.Header()
	h.Set("Content-Type", "text/plain; charset=utf-8")
	h.Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(code)
	w.Write([]byte(text)) //nolint:errcheck // the client is gone then
}

func (a *api) version(w http.ResponseWriter, _ *http.Request) {
	writeJSON(w, struct {
		Server   string `json:"etcdserver"`
		Cluster  string `json:"etcdcluster"`
		Rollcall string `json:"rollcall"`
	}{etcdServerVersion, etcdClusterVersion, a.opts.Version})
}

// health answers as etcd's /health does. /readyz says what is missing.
func (a *api) health(w http.ResponseWriter, _ *http.Request) {
	a.store.Index() // A client that probes the node must wait if its requests do.
	if a.opts.Refuse != nil && a.opts.Refuse() != nil {
		writeText(w, http.StatusServiceUnavailable, `{"health":"false"}`)
		return
	}
	writeText(w, http.StatusOK, `{"health":"true"}`)
}

// machines lists where clients can go now. /v2/members also has the nodes that are missing.
func (a *api) machines(w http.ResponseWriter, r *http.Request) {
	if shared := sharedurl.Find(a.opts.SharedURLs, r.Host); shared != "" {
		writeText(w, http.StatusOK, shared)
		return
	}
	urls := slices.Clone(a.opts.ClientURLs)
	for _, m := range a.others() {
		if m.MissingSince.IsZero() {
			urls = append(urls, m.ClientURLs...)
		}
	}
	writeText(w, http.StatusOK, strings.Join(urls, ", "))
}

// member is a node as /v2/members shows it. The time is ours, the rest is etcd's.
type member struct {
	ID           string    `json:"id"`
	Name         string    `json:"name"`
	PeerURLs     []string  `json:"peerURLs"`
	ClientURLs   []string  `json:"clientURLs"`
	MissingSince time.Time `json:"missingSince,omitzero"`
}

func (m Member) id() string { return hashID("node " + m.Name) }

func (a *api) self() member {
	return member{ID: a.id, Name: a.opts.Name, PeerURLs: nonNil(a.opts.PeerURLs), ClientURLs: nonNil(a.opts.ClientURLs)}
}

// membership is the answer of /v2/members.
type membership struct {
	Members    []member `json:"members"`
	SharedURLs []string `json:"sharedURLs,omitempty"`
}

// seenBy returns a member with the URLs that work for the sender of a request.
func (a *api) seenBy(r *http.Request, m member) member {
	if shared := sharedurl.Find(a.opts.SharedURLs, r.Host); shared != "" {
		m.ClientURLs = []string{shared}
	}
	return m
}

// others returns the other nodes.
func (a *api) others() []Member {
	if a.opts.Members == nil {
		return nil
	}
	return a.opts.Members()
}

// nonNil makes an empty list show as [] in JSON.
func nonNil(urls []string) []string { return append([]string{}, urls...) }

// members lists the nodes. /v2/members/leader is the node that answers, because every node can do
// what clients need a leader for. The statistics say the same.
func (a *api) members(w http.ResponseWriter, r *http.Request) {
	w.Header()["X-Etcd-Cluster-Id"] = a.clusterID
	which := strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, "/v2/members"), "/")
	if r.Method == http.MethodDelete {
		a.forget(w, r, which)
		return
	}
	switch which {
	case "":
		all := []member{a.seenBy(r, a.self())}
		for _, m := range a.others() {
			all = append(all, a.seenBy(r, member{m.id(), m.Name, nonNil(m.PeerURLs), nonNil(m.ClientURLs), m.MissingSince}))
		}
		if a.opts.Access != nil && CallerOf(r) == nil { // Clients have no use for the gossip addresses.
			for i := range all {
				all[i].PeerURLs = []string{}
			}
		}
		writeJSON(w, membership{Members: all, SharedURLs: a.opts.SharedURLs})
	case "leader":
		writeJSON(w, a.seenBy(r, a.self()))
	default:
		writeMessage(w, http.StatusNotFound, "Not found")
	}
}

// forget removes a node that is missing. etcd's clients do that with "member remove".
func (a *api) forget(w http.ResponseWriter, r *http.Request, id string) {
	others := a.others()
	i := slices.IndexFunc(others, func(m Member) bool { return m.id() == id })
	switch {
	case i < 0 && id != a.id:
		writeMessage(w, http.StatusNotFound, "No such member: "+id)
	case i < 0 || !a.opts.Forget(others[i].Name):
		writeMessage(w, http.StatusConflict, "The member is alive. Stop it, and it leaves the cluster by itself")
	default:
		a.report(r, CallerOf(r), Change{Action: "forget", Key: others[i].Name})
		w.WriteHeader(http.StatusNoContent)
	}
}

// writeMessage answers with an error of the endpoints beside the keys API.
func writeMessage(w http.ResponseWriter, code int, text string) {
	b, _ := json.Marshal(map[string]string{"message": text}) //nolint:errchkjson // strings
	w.Header()["Content-Type"] = jsonType
	w.WriteHeader(code)
	w.Write(b) //nolint:errcheck // the client is gone then
}

// statsSelf answers as etcd's leader: clients look there for the member that is one.
func (a *api) statsSelf(w http.ResponseWriter, _ *http.Request) {
	type leaderInfo struct {
		Leader    string    `json:"leader"`
		Uptime    string    `json:"uptime"`
		StartTime time.Time `json:"startTime"`
	}
	writeJSON(w, struct {
		Name                 string     `json:"name"`
		ID                   string     `json:"id"`
		State                string     `json:"state"`
		StartTime            time.Time  `json:"startTime"`
		LeaderInfo           leaderInfo `json:"leaderInfo"`
		RecvAppendRequestCnt uint64     `json:"recvAppendRequestCnt"`
		SendAppendRequestCnt uint64     `json:"sendAppendRequestCnt"`
	}{
		Name: a.opts.Name, ID: a.id, State: "StateLeader", StartTime: a.started,
		LeaderInfo: leaderInfo{Leader: a.id, Uptime: time.Since(a.started).String(), StartTime: a.started},
	})
}

// statsLeader answers as an etcd that is alone.
func (a *api) statsLeader(w http.ResponseWriter, _ *http.Request) {
	writeJSON(w, struct {
		Leader    string   `json:"leader"`
		Followers struct{} `json:"followers"`
	}{Leader: a.id})
}

func (a *api) statsStore(w http.ResponseWriter, _ *http.Request) {
	s := a.store.Stats()
	ops := s.Operations
	var b strings.Builder
	b.WriteByte('{')
	for _, row := range []struct {
		name   string
		action registry.Action
	}{
		{"gets", registry.Get},
		{"sets", registry.Set},
		{"delete", registry.Delete},
		{"update", registry.Update},
		{"create", registry.Create},
		{"compareAndSwap", registry.CompareAndSwap},
		{"compareAndDelete", registry.CompareAndDelete},
	} {
		fmt.Fprintf(&b, `"%sSuccess":%d,"%sFail":%d,`, row.name, ops[row.action].Success, row.name, ops[row.action].Fail)
	}
	fmt.Fprintf(&b, `"expireCount":%d,"watchers":%d}`, s.Expirations, s.Watchers)
	w.Header()["Content-Type"] = jsonType
	w.Write([]byte(b.String())) //nolint:errcheck // the client is gone then
}
