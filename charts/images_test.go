package charts_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// All pods get the pull secrets, and all images come from image.registry, unless the balancer's says where it is.
func TestImages(t *testing.T) {
	t.Parallel()
	for settings, want := range map[string]string{
		"":                                  "r.example/rollcall-balancer:v2 r.example/rollcall:v1",
		"balancer.image.tag=":               "r.example/rollcall-balancer:v1 r.example/rollcall:v1",
		"global.imageRegistry=m.example":    "m.example/rollcall-balancer:v2 m.example/rollcall:v1",
		"balancer.image.registry=docker.io": "docker.io/rollcall-balancer:v2 r.example/rollcall:v1",
		"balancer.image.repository=acme/lb": "acme/lb:v2 r.example/rollcall:v1",
		"balancer.image.repository=b.example:5000/lb":                  "b.example:5000/lb:v2 r.example/rollcall:v1",
		"balancer.image.repository=team/lb,image.repository=team/node": "r.example/team/lb:v2 r.example/team/node:v1",
	} {
		text, err := render(t, "access", "image.registry=r.example,image.tag=v1,balancer.image.tag=v2,global.imagePullSecrets={pull}", settings)
		if err != nil {
			t.Fatal(err)
		}
		var images []string
		for _, o := range objects(t, text) {
			pod := podOf(o)
			if pod == nil {
				continue
			}
			if secrets := fmt.Sprint(list(pod, "spec", "imagePullSecrets")); secrets != "[map[name:pull]]" {
				t.Errorf("%s has the pull secrets %s", o, secrets)
			}
			for _, c := range slices.Concat(list(pod, "spec", "initContainers"), list(pod, "spec", "containers")) {
				images = append(images, at[string](c, "image"))
			}
		}
		slices.Sort(images)
		if got := strings.Join(slices.Compact(images), " "); got != want {
			t.Errorf("%s: %s, want %s", settings, got, want)
		}
	}
}
