package procs

import "testing"

func TestMountsAgree(t *testing.T) {
	const root = "1 0 8:1 / / rw\n"
	unit := parseMounts(root + "2 1 8:1 /etc/nginx /etc/nginx rw\n")
	for name, tt := range map[string]struct {
		mounts string
		want   bool
	}{
		"the same machine":           {root, true},
		"a container":                {"1 0 0:50 / / rw\n", false},
		"a container with our files": {"1 0 0:50 / / rw\n2 1 8:1 /etc/nginx /etc/nginx ro\n", true},
		"another file on top":        {root + "2 1 8:1 /srv/nginx.conf /etc/nginx/nginx.conf rw\n", false},
		"a chroot":                   {"", false},
	} {
		if got := unit.agree(parseMounts(tt.mounts), "/etc/nginx/nginx.conf"); got != tt.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
