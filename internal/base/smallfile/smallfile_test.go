package smallfile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func sparse(t *testing.T, size int64) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, size)); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestLimits(t *testing.T) {
	for _, tt := range []struct {
		read       func(string) ([]byte, error)
		path, want string
	}{
		{Read, sparse(t, Limit), "4194304 <nil>"},
		{Read, sparse(t, Limit+1), "limit of 4 MiB"},
		{Read, "/dev/zero", "limit of 4 MiB"},
		{ReadBalancer, sparse(t, Limit+1), "4194305 <nil>"},
		{ReadBalancer, sparse(t, 5<<30), "limit of 256 MiB"},
		{ReadBalancer, "/dev/zero", "limit of 4 MiB"},
	} {
		if content, err := tt.read(tt.path); !strings.Contains(fmt.Sprint(len(content), err), tt.want) {
			t.Errorf("%s: %d bytes, %v; want %s", tt.path, len(content), err, tt.want)
		}
	}
}

// A shell passes a secret as <(command).
func TestPipe(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	go func() {
		defer w.Close()
		fmt.Fprint(w, "token")
	}()
	if got, err := Read(fmt.Sprint("/dev/fd/", r.Fd())); err != nil || string(got) != "token" {
		t.Errorf("%q, %v", got, err)
	}
}
