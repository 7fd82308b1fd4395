package compare

import (
	"crypto/tls"
	"fmt"
	"slices"
	"time"

	"rollcall/registry/client"
)

// connect returns clients of etcd's keys API. Each prefers another of three nodes.
func connect(endpoints []string, conf *tls.Config) (clients [3]*client.Client, err error) {
	for i := 0; i < len(clients) && err == nil; i++ {
		clients[i], err = client.New(slices.Concat(endpoints[i:], endpoints[:i]), client.Options{TLS: conf, Timeout: 2 * time.Second, Rounds: 1})
	}
	return clients, err
}

// crowdEntry returns the key and the value of the i-th host of a crowd in a directory.
func crowdEntry(i int, dir, ip string) (key, value string) {
	return fmt.Sprintf("%s/h%d", dir, i), fmt.Sprint(ip, ":", crowdPort)
}
