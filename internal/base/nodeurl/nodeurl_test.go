package nodeurl

import "testing"

func TestSecureAndShort(t *testing.T) {
	for _, c := range []struct{ address, secure, short string }{
		{"10.0.0.1", "https://10.0.0.1:4001", "10.0.0.1"},
		{" vm1:5001/", "https://vm1:5001", "vm1:5001"},
		{"fd00::1", "https://[fd00::1]:4001", "fd00::1"},
		{"[fd00::1]", "https://[fd00::1]:4001", "fd00::1"},
		{"[fd00::1]:5001", "https://[fd00::1]:5001", "[fd00::1]:5001"},
		{"https://vm1", "https://vm1", "vm1:443"},
		{"http://vm1:4001", "http://vm1:4001", "http://vm1:4001"},
		{"vm1/registry", "vm1/registry", "vm1/registry"},
		{"me:secret@vm1", "me:secret@vm1", "me:secret@vm1"},
		{"", "", ""},
	} {
		secure := Secure(c.address)
		if short := Short(secure); secure != c.secure || short != c.short {
			t.Errorf("%+v: got %q and %q", c, secure, short)
		}
	}
}
