package haproxy

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
)

const poolLines = "backend web\n server s 127.0.0.1:1\n"

// A loadedDir is a directory with the operator's files and lbsync's among them, as HAProxy loads it.
func loadedDir(t *testing.T) (dir, own string) {
	t.Helper()
	dir = t.TempDir()
	writeFile(t, filepath.Join(dir, "10-front.cfg"), lbtest.HAProxy{Bind: `"$ROLLCALL_TEST_BIND"`, Backend: "web"}.Text()+" use_backend z if { path /z }\n")
	writeFile(t, filepath.Join(dir, "pools.cfg"), poolLines)
	writeFile(t, filepath.Join(dir, "z.cfg"), "backend z\n server s 127.0.0.1:1\n")
	writeFile(t, filepath.Join(dir, ".hidden.cfg"), "nonsense\n")
	return dir, filepath.Join(dir, "pools.cfg")
}

// The check has all that the running HAProxy has: its variables, and all files of a directory, in which the candidate takes the place of
// lbsync's file.
func TestCheckIsAboutWhatHAProxyLoads(t *testing.T) {
	t.Parallel()
	dir, own := loadedDir(t)
	program, candidate := lbtest.Program(t, "haproxy"), filepath.Join(dir, ".pools.cfg.rollcall-new")
	lbtest.Start(t, "env", "ROLLCALL_TEST_BIND=127.0.0.1:"+lbtest.FreePort(t), program, "-W", "-f", dir)
	for name, check := range map[string]config.Command{
		"a part of the files": {program, "-c", "-f", filepath.Join(dir, "10-front.cfg"), "-f", "{file}", "-V"},
		"the directory":       {program, "-c", "-f", dir, "-f", "{file}"},
	} {
		t.Run(name, func(t *testing.T) {
			target, err := NewTarget(Settings{Config: own, Services: []string{"web"}, Check: check, Reload: config.Command{"true"}}, Options{})
			if err != nil {
				t.Fatal(err)
			}
			writeFile(t, candidate, poolLines)
			lbtest.Eventually(t, waitLimit, "the check succeeds", func() bool {
				err = target.Driver.CheckCandidate(t.Context(), candidate)
				return err == nil
			})
			if err != nil {
				t.Error(err)
			}
			writeFile(t, candidate, "backend other\n")
			if err := target.Driver.CheckCandidate(t.Context(), candidate); err == nil || !strings.Contains(err.Error(), "web") {
				t.Errorf("a file without the backend: %v", err)
			}
		})
	}
}

// A check that fails names the variables that are known only where HAProxy starts.
func TestCheckNamesUnknownVariables(t *testing.T) {
	dir, own := loadedDir(t)
	target, err := NewTarget(Settings{
		Config: own, Services: []string{"web"}, Check: config.Command{lbtest.Program(t, "haproxy"), "-c", "-f", dir, "-f", "{file}"}, Reload: config.Command{"true"},
	}, Options{})
	if err != nil {
		t.Fatal(err)
	}
	err = target.Driver.CheckCandidate(t.Context(), own)
	if err == nil || !strings.Contains(err.Error(), "uses ROLLCALL_TEST_BIND, which is not set here") {
		t.Error(err)
	}
	t.Setenv("ROLLCALL_TEST_BIND", "127.0.0.1:1")
	if err := target.Driver.CheckCandidate(t.Context(), own); err != nil && os.Geteuid() == 0 {
		t.Error(err)
	}
}
