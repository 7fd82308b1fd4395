package access

import "testing"

func TestFingerprint(t *testing.T) {
	t.Parallel()
	const rules = "rules: [{role: admin, token: a}, {role: reader, token: b}]\n"
	const want = "381a326c" // Nodes of different versions compare it, so it must never change.
	for text, isSame := range map[string]bool{
		rules: true,
		"# Ours.\ntokens: {}\nrules:\n  - token: 'b'\n    role: reader\n  - &a {role: admin, token: a}\n  - *a\n": true,

		"rules: [{role: admin, token: b}, {role: reader, token: a}]": false,
		rules + "tokens: {a: " + hashOf("a") + "}":                   false,
		rules + "issuers: {gcp: {type: gcp, audience: a}}":           false,
	} {
		if file, err := parseRules("a.yaml", []byte(text)); err != nil || file.fingerprint == "" || (file.fingerprint == want) != isSame {
			t.Errorf("%s: %+v, %v", text, file, err)
		}
	}
}
