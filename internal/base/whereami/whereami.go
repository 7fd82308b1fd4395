// Package whereami finds the id of the machine or pod that this process runs in. It reads files and never uses the network.
package whereami

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"regexp"
	"strings"

	"rollcall/internal/base/text"
)

// Paths below the root directory.
const (
	// assetTag is the instance id on EC2's Nitro machines, also in their containers.
	assetTag = "sys/class/dmi/id/board_asset_tag"
	// cloudInit is written at each boot. The copy below /var/lib/cloud may be that of the machine that an image was made of.
	cloudInit = "run/cloud-init/.instance-id"
	// account is where a pod has its namespace and the CA of its cluster.
	account = "var/run/secrets/kubernetes.io/serviceaccount/"
)

var ec2 = regexp.MustCompile(`^i-[0-9a-f]+$`)

// IsEC2 reports whether an id has the form of an EC2 instance's.
func IsEC2(id string) bool { return ec2.MatchString(id) }

// ID returns the id of the pod, which is its host name and the [PodSuffix], or else that of the machine; empty for unknown.
func ID(root fs.FS, hostname string) string {
	if _, suffix := PodSuffix(root); suffix != "" && hostname != "" {
		return hostname + suffix
	}
	if id := read(root, assetTag); IsEC2(id) {
		return id
	}
	id := read(root, cloudInit)
	if isPlaceholder := id == "nocloud" || strings.HasPrefix(id, "iid-"); isPlaceholder || !text.IsWord(id) {
		return ""
	}
	return id
}

// PodSuffix returns the namespace of this pod, and how the ids of all pods there end; both are empty outside of a pod. The suffix has a
// hash of the cluster's CA, because several clusters with the same namespaces may use one registry.
func PodSuffix(root fs.FS) (namespace, suffix string) {
	namespace, ca := read(root, account+"namespace"), read(root, account+"ca.crt")
	if namespace == "" || ca == "" {
		return "", ""
	}
	sum := sha256.Sum256([]byte(ca))
	return namespace, fmt.Sprintf(".%s.%x", namespace, sum[:4])
}

func read(root fs.FS, name string) string {
	text, _ := fs.ReadFile(root, name) // Most machines have none of the files.
	return strings.TrimSpace(string(text))
}
