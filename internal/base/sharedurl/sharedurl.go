// Package sharedurl recognises requests that came through an address which leads to any one of the nodes, such as a Kubernetes Service.
package sharedurl

import "strings"

// Find returns the one of some https URLs that a Host header names, or an empty string. The client chooses that header, so the result does
// not prove which way a request came.
func Find(urls []string, host string) string {
	host = strings.TrimSuffix(host, ":443")
	for _, url := range urls {
		url = strings.TrimSuffix(url, "/")
		if strings.EqualFold(strings.TrimSuffix(strings.TrimPrefix(url, "https://"), ":443"), host) {
			return url
		}
	}
	return ""
}
