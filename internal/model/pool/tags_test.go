package pool

import (
	"encoding/json"
	"regexp"
	"slices"
	"testing"

	"rollcall/lbsync/lbtest/hostile"
)

func TestTags(t *testing.T) {
	for text, want := range map[string]Tags{
		`{"team":"shop","canary":"true"}`:                     "canary=true,team=shop",
		`["ssd","canary"]`:                                    "canary=true,ssd=true",
		`{"canary":true,"old":false}`:                         "canary=true",
		`{"a":"","":"b","c":1,"d":["x"],"e":"x y","f g":"x"}`: "",
		`["a b","ok","urlprefix-/x","traefik.enable=true",1]`: "ok=true",
		`null`: "", `"ssd"`: "", `1`: "", `[]`: "", `{}`: "",
	} {
		s, err := ParseValue(`{"addr":"10.0.1.1:80","tags":`+text+`}`, 0)
		if err != nil || s.Tags != want {
			t.Errorf("%s: %q, %v; want %q", text, s.Tags, err, want)
		}
		if again, err := ParseValue(s.Value(), 0); err != nil || again != s {
			t.Errorf("%s became %+v, %v", s.Value(), again, err)
		}
	}
	tags := Tags("canary=true,team=shop").Map()
	if len(tags) != 2 || tags["canary"] != "true" || tags["team"] != "shop" || Tags("").Map() != nil {
		t.Errorf("%q", tags)
	}
}

func TestKeyName(t *testing.T) {
	for key, want := range map[string]string{
		"fe1": "fe1", "zone-a/fe1": "fe1", "10.0.1.1:8080": "10.0.1.1:8080", "a/": "", "": "", "a@b": "", "[::1]": "", "a/~b": "", "a/b=c": "",
	} {
		if got := KeyName(key); got != want {
			t.Errorf("%q: %q, want %q", key, got, want)
		}
	}
	usable, _ := Parser{}.Parse([]Entry{{Key: "a/fe1", Value: "10.0.1.1:80"}})
	if len(usable) != 1 || usable[0].Server.Key != "fe1" {
		t.Errorf("%+v", usable)
	}
}

// Whatever stands in a key or a tag, a template gets safe characters only.
func TestHostileKeysAndTags(t *testing.T) {
	safe := regexp.MustCompile(`^[A-Za-z0-9._:-]*$`)
	texts := slices.Clone(hostile.Keys)
	for _, values := range hostile.Values {
		texts = append(texts, values...)
	}
	for _, text := range texts {
		if got := KeyName(text); !safe.MatchString(got) {
			t.Errorf("key %.80q: %q", text, got)
		}
		for _, tags := range []any{[]string{text}, map[string]string{text: "x"}, map[string]string{"x": text}} {
			value, err := json.Marshal(map[string]any{"addr": "10.0.1.1:80", "tags": tags})
			if err != nil {
				t.Fatal(err)
			}
			s, err := ParseValue(string(value), 0)
			if err != nil && len(value) <= maxValueLen {
				t.Errorf("%.80s: %v", value, err)
			}
			for name, word := range s.Tags.Map() {
				if !safe.MatchString(name + word) {
					t.Errorf("%.80s: %q=%q", value, name, word)
				}
			}
		}
	}
}
