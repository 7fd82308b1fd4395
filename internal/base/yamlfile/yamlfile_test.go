package yamlfile

import (
	"strings"
	"testing"
)

type span string

func (s *span) UnmarshalYAML(text []byte) error {
	*s = span(text)
	return nil
}

type sample struct {
	On     bool              `yaml:"on"`
	Port   uint16            `yaml:"port"`
	Name   string            `yaml:"name"`
	Span   span              `yaml:"span"`
	Names  []string          `yaml:"names"`
	Labels map[string]string `yaml:"labels"`
	Sub    *sample           `yaml:"sub"`

	unset []string
}

func decode(text string) (s sample, err error) {
	doc, err := Parse("f.yaml", []byte(text))
	if err != nil {
		return s, err
	}
	unset, err := doc.Decode(&s)
	for _, u := range unset {
		s.unset = append(s.unset, u.Key)
	}
	return s, err
}

const saved = "# für Büro\nport: 80\nname: 'a\u00a0b'\n"

// A file is read whatever its encoding is.
func TestTextOfEditors(t *testing.T) {
	for _, content := range []string{saved, "\ufeff" + saved} {
		if got, err := decode(content); got.Port != 80 || got.Name != "a\u00a0b" || err != nil {
			t.Errorf("%+v, %v", got, err)
		}
	}
}

// Characters that people do not see have a place and a name, where they change what the file says.
func TestTextThatMisleads(t *testing.T) {
	for text, want := range map[string]string{
		"a: 1\nb:\u00a02\n":              "f.yaml:2:3: found a no-break space",
		"a:\n\u00a0 b: 1\n":              "f.yaml:2:1: found a no-break space",
		"a: [b,\u202fc]\n":               "f.yaml:1:7: found an invisible character, U+202F",
		"a: b\u200b\n":                   "f.yaml:1:5: found an invisible character, U+200B",
		"a: “b”\n":                       "f.yaml:1:4: “ is not a quote in YAML",
		"a: caf\xe9\n":                   "f.yaml:1:7: invalid UTF-8",
		"a: 'caf\xe9'\n":                 "f.yaml:1:8: invalid UTF-8",
		"a: b # caf\xe9\u00a0“\n":        "",
		"a: \"b\u00a0c\" # d\n":          "",
		"a: |\n  “b”\u00a0c\nd: Zürich”": "",
		"a: | # b\n  “c”\u00a0d\n":       "",
	} {
		_, err := Parse("f.yaml", []byte(text))
		if want == "" && err != nil || want != "" && (err == nil || !strings.HasPrefix(err.Error(), want)) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// A fault names the key and what it takes, and not the types of the program.
func TestFault(t *testing.T) {
	for text, want := range map[string]string{
		"labels:\n\ta: b":         "f.yaml:2:1: found a tab; indent with spaces",
		"on: yes":                 "f.yaml:1:5: on must be true or false",
		"port: web":               "f.yaml:1:7: port must be a whole number",
		"port: 70000":             "f.yaml:1:7: port must be a whole number up to 65535",
		"names: a":                "f.yaml:1:8: names must be a list, such as [a, b]",
		"labels: a":               "f.yaml:1:9: labels must be a mapping, such as {a: b}",
		"names: [a, [b]]":         "f.yaml:1:12: this must be a string",
		"names: [a:1, {}]":        "f.yaml:1:14: a string that contains a colon must be quoted here",
		"sub: {1: a}":             `f.yaml:1:7: unknown field "1"`,
		"span: *a":                `f.yaml:1:8: could not find alias "a"`,
		"on: true\n---\non: true": "f.yaml:3:3: more than one YAML document",
		"other: 1":                `f.yaml:1:1: unknown field "other"`,
	} {
		if _, err := decode(text); err == nil || err.Error() != want {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

// Keys without a value keep their defaults, and all but headings are reported.
func TestKeysWithoutValues(t *testing.T) {
	for text, want := range map[string]string{
		"on:\nport: 1":                     "on",
		"on: # true":                       "on",
		"sub: {on: }":                      "on",
		"sub: &s\n  on:\n<<: *s":           "on",
		"on: null\nsub: ~":                 "on sub",
		"name:\nspan:\nlabels:\n  a:\n":    "name span a",
		"names:\nlabels:\n# a: b\nport: 1": "",
	} {
		if got, err := decode(text); err != nil || strings.Join(got.unset, " ") != want {
			t.Errorf("%q: %v, unset %v; want %q", text, err, got.unset, want)
		}
	}
}

// A value that unmarshals itself gets its text, also through an alias or a merge.
func TestOwnUnmarshaler(t *testing.T) {
	for _, text := range []string{"span: 5m # c\nsub: {span: '5m'}", "span: &a 5m\nsub: {span: *a}", "name: &a 5m\nspan: *a\nsub: {span: *a}", "sub: &s {span: 5m}\n<<: *s"} {
		if got, err := decode(text); err != nil || got.Span != "5m" || got.Sub.Span != "5m" {
			t.Errorf("%q: %+v, %v", text, got, err)
		}
	}
}

// A leading zero does not make a number octal.
func TestIntegersAreDecimal(t *testing.T) {
	for text, want := range map[string]uint16{
		"port: 0443": 443, "port: 08080": 8080, "port: '0443'": 443, "port: 0x10": 16, "port: 0": 0,
		"sub: {port: &p 0443}\nport: *p": 443, "name: &p 0443\nport: *p": 443,
	} {
		if got, err := decode(text); err != nil || got.Port != want {
			t.Errorf("%q: %d, %v", text, got.Port, err)
		}
	}
	if got, err := decode("port: 070000"); err == nil || !strings.HasPrefix(err.Error(), "f.yaml:1:7") {
		t.Errorf("%d, %v", got.Port, err)
	}
}
