package lbsync_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"rollcall/lbsync"
	"rollcall/lbsync/lbtest"
)

// mountAlone mounts a file by itself in the balancer's directory, as containers do, and returns its place outside.
func (r *rig) mountAlone(t *testing.T, outside string) string {
	t.Helper()
	outside = filepath.Join(outside, "outside.cfg")
	if err := os.WriteFile(outside, nil, 0o640); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount(outside, r.path, "", syscall.MS_BIND, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(r.path, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return outside
}

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// A file that is mounted by itself is written in place, also in a directory that is read-only. The next lbsync knows it. Two of them
// cannot keep it, though each container has a directory of its own around it.
func TestMountedFile(t *testing.T) {
	t.Parallel()
	if !lbtest.PrivateMounts(t) {
		return
	}
	for _, readOnly := range []bool{false, true} {
		r := newStrictRig(t)
		r.write(t, "")
		if readOnly {
			r.state = t.TempDir()
			t.Cleanup(lbtest.ReadOnly(t, filepath.Dir(r.path)))
		}
		outside := r.mountAlone(t, t.TempDir())
		stop := r.start(t)
		r.runs(t, served)
		if err := r.once(t); !errors.Is(err, lbsync.ErrLocked) {
			t.Errorf("a second lbsync: %v", err)
		}
		stop()
		r.registry.Set("/a", "fe2", "10.0.1.2")
		if err := r.once(t); err != nil {
			t.Error(err)
		}
		if got := readText(t, outside); got != "a: s_10.0.1.1_80 s_10.0.1.2_80\n" || got != r.now() {
			t.Errorf("the file is %q, and the balancer runs %q", got, r.now())
		}
		r.registry.Delete("/a", "fe2")
	}
}

// Without a place for the candidate, the error says what to do.
func TestMountedFileWithoutStateDirectory(t *testing.T) {
	t.Parallel()
	if !lbtest.PrivateMounts(t) {
		return
	}
	r := newStrictRig(t)
	r.write(t, "")
	t.Cleanup(lbtest.ReadOnly(t, filepath.Dir(r.path)))
	r.mountAlone(t, t.TempDir())
	if err := r.once(t); err == nil || !strings.Contains(err.Error(), "state_dir") {
		t.Error(err)
	}
}

// After a crash within the write, the next start writes the whole text, before it knows anything of the registry. A file that its
// owner has changed since is refused.
func TestHalfWrittenFile(t *testing.T) {
	t.Parallel()
	if !lbtest.PrivateMounts(t) {
		return
	}
	const whole = "a: s_10.0.1.1_80 s_10.0.1.2_80\n"
	for left, refused := range map[string]bool{"": false, "a: s_10.0": false, "a: s\x00\x00\x00": false, whole: false, "mine\n": true} {
		r := newStrictRig(t)
		r.write(t, "")
		outside := r.mountAlone(t, t.TempDir())
		r.write(t, left)
		if err := os.WriteFile(filepath.Join(filepath.Dir(r.path), ".balancer.cfg.rollcall-whole"), []byte(whole), 0o600); err != nil {
			t.Fatal(err)
		}
		r.registry.Fail("/a", errors.New("away"))
		want := whole
		if refused {
			want = left
		}
		if err := r.once(t); errors.Is(err, lbsync.ErrForeign) != refused || readText(t, outside) != want {
			t.Errorf("%q became %q, %v", left, readText(t, outside), err)
		}
		if !refused && r.beside(t, ".rollcall-whole") != "" {
			t.Errorf("%q: the whole text is left beside the file", left)
		}
	}
}

// If the disk is full, a file that is written in place keeps its old text.
func TestMountedFileOnFullDisk(t *testing.T) {
	t.Parallel()
	if !lbtest.PrivateMounts(t) {
		return
	}
	r := newStrictRig(t)
	r.write(t, "")
	disk := filepath.Join(t.TempDir(), "disk")
	lbtest.SmallDisk(t, disk)
	outside := r.mountAlone(t, disk)
	if err := r.once(t); err != nil {
		t.Fatal(err)
	}
	free := lbtest.Fill(t, disk)
	for i := range 500 {
		r.registry.Set("/a", fmt.Sprint("fe", i), fmt.Sprintf("10.0.%d.%d", 2+i/100, 1+i%100))
	}
	if err := r.once(t); !errors.Is(err, syscall.ENOSPC) || readText(t, outside) != served {
		t.Errorf("the file is %q, %v", readText(t, outside), err)
	}
	free()
	if err := r.once(t); err != nil || readText(t, outside) != r.now() || len(r.now()) < 4096 {
		t.Errorf("the file has %d bytes, %v", len(readText(t, outside)), err)
	}
}

// A new file keeps the access control list and the other extended attributes of the old one.
func TestAttributesAreKept(t *testing.T) {
	t.Parallel()
	if !lbtest.PrivateMounts(t) {
		return
	}
	r := newStrictRig(t)
	r.path = filepath.Join(t.TempDir(), "disk", "balancer.cfg")
	lbtest.SmallDisk(t, filepath.Dir(r.path))
	r.write(t, "")
	// Version 2: the owner rw, user 1234 rw, the group r, the mask rw, others nothing.
	acl := "\x02\x00\x00\x00" + "\x01\x00\x06\x00\xff\xff\xff\xff" + "\x02\x00\x06\x00\xd2\x04\x00\x00" +
		"\x04\x00\x04\x00\xff\xff\xff\xff" + "\x10\x00\x06\x00\xff\xff\xff\xff" + "\x20\x00\x00\x00\xff\xff\xff\xff"
	attributes := map[string]string{"system.posix_acl_access": acl, "security.selinux": "system_u:object_r:etc_t:s0\x00"}
	for name, value := range attributes {
		if err := unix.Setxattr(r.path, name, []byte(value), 0); err != nil {
			t.Fatal(name, err)
		}
	}
	if err := r.once(t); err != nil || r.file(t) != served {
		t.Fatalf("the file is %q, %v", r.file(t), err)
	}
	for name, want := range attributes {
		got := make([]byte, 200)
		if n, err := unix.Getxattr(r.path, name, got); err != nil || string(got[:n]) != want {
			t.Errorf("%s is %q, %v", name, got[:max(n, 0)], err)
		}
	}
}
