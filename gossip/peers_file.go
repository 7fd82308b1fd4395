package gossip

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"rollcall/internal/base/atomicfile"
)

const (
	// maxSavedPeers bounds the number of peers in the file.
	maxSavedPeers = 64
	// savedPeerTries is how many of them are tried in one attempt to join.
	savedPeerTries = 16
	// savedPeerAge is how long a peer that is gone is kept while there are others.
	savedPeerAge = 24 * time.Hour
	// saveTimeout is how long a write of the file is waited for.
	saveTimeout = time.Second
)

// clusterLine begins the line of the file with the cluster's id.
const clusterLine = "cluster "

// peersFile keeps the cluster's id, the addresses of current and former peers, one a line, and the members
// with their names, in JSON, in a file. Programs that know only addresses skip the other lines.
type peersFile struct {
	file    string   // "" if they are not kept on disk
	members []Member // of the former run
	log     *slog.Logger

	mu        sync.Mutex
	seen      map[string]time.Time // when it was last a live member, or refused as one
	clusterID uint64               // 0 if there is none yet
	keepsID   bool                 // the id is this node's own, and not only that of its peers

	// Only the goroutine that saves has what follows.
	saved   []byte
	failed  bool
	writing chan error                 // gets the result of the current write; nil if there is none
	replace func(string, []byte) error // atomicfile.WriteBytes; tests set it
}

// savedMember is the line of a member. It has no time while the member is alive.
type savedMember struct {
	Name         string    `json:"name"`
	Addr         string    `json:"addr"`
	ClientURLs   []string  `json:"clientURLs"`
	MissingSince time.Time `json:"missingSince,omitzero"`
}

// openPeersFile reads the file if it exists. It skips lines that it cannot read.
func openPeersFile(file string, log *slog.Logger, now time.Time) (*peersFile, error) {
	k := &peersFile{file: file, log: log, seen: make(map[string]time.Time), replace: atomicfile.WriteBytes}
	if file == "" {
		return k, nil
	}
	content, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	k.saved = content
	for line := range bytes.Lines(content) {
		host, port, err := splitAddr(string(bytes.TrimSpace(line)))
		var m savedMember
		id, isID := bytes.CutPrefix(line, []byte(clusterLine))
		switch {
		case isID:
			k.clusterID, _ = strconv.ParseUint(string(bytes.TrimSpace(id)), 16, 64) // 0, as if there were none, if the line is damaged
		case err == nil && net.ParseIP(host) != nil && len(k.seen) < maxSavedPeers:
			k.seen[joinAddr(host, port)] = now
		case json.Unmarshal(line, &m) == nil && m.Name != "":
			if m.MissingSince.IsZero() || m.MissingSince.After(now) {
				m.MissingSince = now
			}
			k.members = append(k.members, Member{Name: m.Name, Addr: m.Addr, ClientURLs: m.ClientURLs, Since: m.MissingSince})
		}
	}
	return k, nil
}

// forget removes an address.
func (k *peersFile) forget(addr string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.seen, addr)
}

// isEmpty reports whether there is no peer.
func (k *peersFile) isEmpty() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.seen) == 0
}

// note adds peers that are live now, or refused, and drops old ones. If none is live, it keeps all others.
func (k *peersFile) note(addrs []string, now time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(addrs) == 0 {
		return
	}
	for _, a := range addrs {
		k.seen[a] = now
	}
	byAge := make([]string, 0, len(k.seen))
	for a := range k.seen {
		byAge = append(byAge, a)
	}
	slices.SortFunc(byAge, func(a, b string) int { return k.seen[b].Compare(k.seen[a]) })
	for i, a := range byAge {
		if i >= maxSavedPeers || now.Sub(k.seen[a]) > savedPeerAge {
			delete(k.seen, a)
		}
	}
}

// pick returns some of the peers at random, without those in skip.
func (k *peersFile) pick(skip map[string]bool) []string {
	all := slices.DeleteFunc(k.list(), func(addr string) bool { return skip[addr] })
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all[:min(len(all), savedPeerTries)]
}

// list returns all peers, sorted.
func (k *peersFile) list() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := make([]string, 0, len(k.seen))
	for a := range k.seen {
		all = append(all, a)
	}
	slices.Sort(all)
	return all
}

// save writes the file if the peers or the members have changed. It logs the first of several failures. A
// disk that hangs gets one write at a time and delays nothing for longer than saveTimeout.
func (k *peersFile) save(members []Member) {
	if k.file == "" {
		return
	}
	var content []byte
	if id := k.shownClusterID(); id != 0 {
		content = fmt.Appendf(content, "%s%016x\n", clusterLine, id)
	}
	for _, a := range k.list() {
		content = append(append(content, a...), '\n')
	}
	for _, m := range members {
		if m.Self || m.Status == Left {
			continue
		}
		saved := savedMember{Name: m.Name, Addr: m.Addr, ClientURLs: m.ClientURLs}
		if m.Status == Dead {
			saved.MissingSince = m.Since.UTC().Truncate(time.Second)
		}
		line, _ := json.Marshal(saved) //nolint:errchkjson // strings and a time
		content = append(append(content, line...), '\n')
	}
	if bytes.Equal(content, k.saved) {
		return
	}
	err := k.write(content)
	if err == nil {
		k.saved = content
	} else if !k.failed {
		k.log.Error("failed to save the peers file", "file", k.file, "error", err)
	}
	k.failed = err != nil
}

// write replaces the file. If an earlier write has not returned, it waits for that first.
func (k *peersFile) write(content []byte) error {
	timeout := time.After(saveTimeout)
	for {
		under := k.writing != nil
		if !under {
			done := make(chan error, 1)
			k.writing = done
			go func() { done <- k.replace(k.file, content) }()
		}
		select {
		case err := <-k.writing:
			if k.writing = nil; !under {
				return err
			}
		case <-timeout:
			return fmt.Errorf("the disk has not responded for %v", saveTimeout)
		}
	}
}
