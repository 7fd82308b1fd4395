package snapshot

import (
	"maps"
	"strings"
	"testing"
	"time"
)

func TestClassify(t *testing.T) {
	type kinds = map[string]dirKind
	// Each entry is KEY=VALUE, and has a TTL if it ends in "~".
	for _, c := range []struct {
		entries, followed, followedBefore string
		want                              kinds
	}{
		{entries: "/top=10.0.0.1 /settings/color=blue", want: kinds{}},
		{entries: "/web/a=10.0.0.1 /web/old/b=10.0.0.2", want: kinds{"/web": staticDir}},
		{entries: "/dns/zone/a=10.0.0.1", followed: "/dns /empty /dns", want: kinds{"/dns": serviceDir, "/empty": serviceDir}},
		{entries: "/web/a=10.0.0.1 /web/api/b=10.0.0.2", followed: "/web/api", want: kinds{"/web": staticDir, "/web/api": serviceDir}},
		{entries: "/web/a=10.0.0.1 /web/b=oops /web/c=10.0.0.2~", want: kinds{"/web": serviceDir}},
		{entries: "/web/a=10.0.0.1 /web/b=oops", followed: "/web", want: kinds{"/web": serviceDir}},
		{entries: "/web/a=10.0.0.1 /web/b=oops", followedBefore: "/web", want: kinds{"/web": serviceDir}},
		{entries: "/services/web/a=10.0.0.1 /services/web/b=oops", want: kinds{"/services/web": serviceDir}},
		{entries: "/db/host=10.0.0.1 /db/password=swordfish", want: kinds{"/db": mixedDir}},
		{entries: "/db/host=10.0.0.1 /db/login/password=swordfish~", want: kinds{"/db": mixedDir}},
		{entries: "/app/dns=10.0.0.1 /app/db/host=10.0.0.1 /app/db/user=shop", want: kinds{"/app": mixedDir}},
		{entries: "/app/dns=10.0.0.1 /app/user=shop /app/web/a=10.0.0.2~", want: kinds{"/app": mixedDir, "/app/web": serviceDir}},
	} {
		var files []File
		for entry := range strings.FieldsSeq(c.entries) {
			entry, hasTTL := strings.CutSuffix(entry, "~")
			key, value, _ := strings.Cut(entry, "=")
			f := File{Key: key, Value: value}
			if hasTTL {
				f.Left = time.Second
			}
			files = append(files, f)
		}
		got := classify(strings.Fields(c.followed), strings.Fields(c.followedBefore), files)
		if !maps.Equal(got, c.want) {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
