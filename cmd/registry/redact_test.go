package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const (
	secretPart  = "secretsecretsecretsecret22"
	readerToken = "rc-reader-abcdefgh-" + secretPart
	hostToken   = "rc-host-abcdefgh-" + secretPart + "-pinpinpinpinpinpinpinpinpi"
)

func TestMisplacedTokenIsNotPrinted(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	for _, token := range []string{readerToken, hostToken} {
		file := filepath.Join(t.TempDir(), "settings.yaml")
		if err := os.WriteFile(file, []byte("max_body: "+token+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		fill := strings.NewReplacer("SECRET", token, "FILE", file).Replace
		for _, line := range []string{
			"SECRET",
			"status SECRET",
			"status --SECRET",
			"status --timeout SECRET",
			"status --token-file SECRET",
			"status --endpoints ftp://SECRET",
			"get SECRET",
			"drain SECRET",
			"token revoke SECRET",
			"machines revoke SECRET",
			"join 127.0.0.1:1 --token-file SECRET",
			"serve --check-config --config FILE",
			"lbsync --config SECRET",
			"ROLLCALL_TIMEOUT=SECRET status",
			"ROLLCALL_LOG_LEVEL=SECRET status",
		} {
			got := f.runWithVariables(fill(line))
			if got.code == 0 || strings.Contains(got.stdout+got.stderr, secretPart) {
				t.Errorf("%s: %+v", line, got)
			}
		}
	}
}

func TestStoredTokenIsPrinted(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.want("set /ci/token "+readerToken, 0, readerToken)
	f.want("get /ci/token", 0, readerToken)
}

func TestTokenIsNoName(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	for _, line := range []string{
		"join SECRET",
		"join 127.0.0.1:1 --name SECRET",
		"join 127.0.0.1:1 --service SECRET",
		"ROLLCALL_NAME=SECRET join 127.0.0.1:1",
		"status --endpoints http://127.0.0.1:1,SECRET",
		"token create --role host --service SECRET",
		"drain SECRET",
		"service set SECRET --sticky cookie",
		"route set a.test SECRET",
	} {
		got := f.runWithVariables(strings.Replace(line, "SECRET", readerToken, 1))
		if got.code != exitFailure || !strings.Contains(got.stderr, "is a token") || strings.Contains(got.stderr, secretPart) {
			t.Errorf("%s: %+v", line, got)
		}
	}
}

func TestConfigPrintsNoToken(t *testing.T) {
	t.Parallel()
	got := runCommand(t.Context(), testEnv([]string{"config", "--gossip-key-file", readerToken}))
	if !strings.Contains(got.stdout, "rc-reader-abcdefgh-REDACTED") {
		t.Errorf("%+v", got)
	}
}
