package status

import (
	"strings"

	"rollcall/internal/model/inventory"
)

// UnknownVersion lists the machines that have not reported yet, or only to a node of an earlier release.
const UnknownVersion = "unknown"

// mixedVersions returns the machines that run each version, or nil if all run the same. Images have 1.2.3 where packages have v1.2.3.
func mixedVersions(machines []inventory.MachineState) map[string][]string {
	spellings := map[string]string{}
	versions := map[string][]string{}
	var unknown []string
	for _, m := range machines {
		name := string(m.Role) + "/" + m.Name
		if m.Version == "" && m.State == inventory.Online {
			unknown = append(unknown, name)
		}
		if m.Version == "" {
			continue
		}
		number := strings.TrimPrefix(m.Version, "v")
		if spellings[number] == "" {
			spellings[number] = m.Version
		}
		version := spellings[number]
		versions[version] = append(versions[version], name)
	}
	if len(versions) < 2 {
		return nil
	}
	if unknown != nil {
		versions[UnknownVersion] = unknown
	}
	return versions
}
