package whereami

import (
	"testing"
	"testing/fstest"
)

func TestID(t *testing.T) {
	for name, c := range map[string]struct {
		files map[string]string
		want  string
	}{
		"no cloud":                    {nil, ""},
		"Nitro":                       {map[string]string{assetTag: "i-0abc\n", cloudInit: "i-0def\n"}, "i-0abc"},
		"another maker's asset tag":   {map[string]string{assetTag: "Default string\n", cloudInit: "4711\n"}, "4711"},
		"the id of the image's maker": {map[string]string{"var/lib/cloud/data/instance-id": "i-0abc\n"}, ""},
		"no data source":              {map[string]string{cloudInit: "iid-datasource-none\n"}, ""},
		"NoCloud":                     {map[string]string{cloudInit: "nocloud\n"}, ""},
		"not an id":                   {map[string]string{cloudInit: "a\nb"}, ""},
		"a pod on EC2":                {map[string]string{assetTag: "i-0abc", account + "namespace": "edge", account + "ca.crt": "a"}, "lb-1.edge.ca978112"},
		"a pod of another cluster":    {map[string]string{account + "namespace": "edge", account + "ca.crt": "b"}, "lb-1.edge.3e23e816"},
		"a pod of an unknown cluster": {map[string]string{assetTag: "i-0abc", account + "namespace": "edge"}, "i-0abc"},
	} {
		root := fstest.MapFS{}
		for path, text := range c.files {
			root[path] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := ID(root, "lb-1"); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
