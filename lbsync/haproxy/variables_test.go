package haproxy

import (
	"os"
	"path/filepath"
	"testing"

	"rollcall/lbsync/internal/haproxyconf"
	"rollcall/lbsync/lbtest"
)

// The words of a line have the values that the running HAProxy has, and its text stays as the operator wrote it.
func TestWordsHaveTheValuesOfVariables(t *testing.T) {
	path := filepath.Join(t.TempDir(), "haproxy.cfg")
	text := lbtest.HAProxy{}.Text() + "listen web\n bind 127.0.0.1:" + lbtest.FreePort(t) +
		"\n server a \"${ROLLCALL_TEST_WEB}:8080\" weight ${ROLLCALL_TEST_NONE-7}\n"
	writeFile(t, path, text)
	t.Setenv("ROLLCALL_TEST_WEB", "") // It is taken back when the test ends.
	if err := os.Unsetenv("ROLLCALL_TEST_WEB"); err != nil {
		t.Fatal(err)
	}
	lbtest.Start(t, "env", "ROLLCALL_TEST_WEB=127.0.1.1", lbtest.Program(t, "haproxy"), "-W", "-f", path)
	lbtest.Eventually(t, waitLimit, "HAProxy tells the value", func() bool {
		SetVariables(path)
		return os.Getenv("ROLLCALL_TEST_WEB") == "127.0.1.1"
	})
	sections := haproxyconf.Parse(&haproxyconf.File{Text: text}).Sections
	line := sections[len(sections)-1].Lines[1]
	if line.Words[2] != `"127.0.1.1:8080"` && line.Words[2] != "127.0.1.1:8080" || line.Words[4] != "7" {
		t.Errorf("the words are %q", line.Words)
	}
	if want := `server a "${ROLLCALL_TEST_WEB}:8080" weight ${ROLLCALL_TEST_NONE-7}`; line.Text != want {
		t.Errorf("the text is %s", line.Text)
	}
}
