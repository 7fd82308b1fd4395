package status

import (
	"strings"

	"rollcall/internal/security/enroll"
)

// mixedVersions returns the machines that run each version, or nil if all run the same. Images have 1.2.3 where packages have v1.2.3.
func mixedVersions(machines []enroll.MachineState) map[string][]string {
	spellings := map[string]string{}
	versions := map[string][]string{}
	for _, m := range machines {
		if m.Version == "" {
			continue
		}
		number := strings.TrimPrefix(m.Version, "v")
		if spellings[number] == "" {
			spellings[number] = m.Version
		}
		version := spellings[number]
		versions[version] = append(versions[version], string(m.Role)+"/"+m.Name)
	}
	if len(versions) < 2 {
		return nil
	}
	return versions
}
