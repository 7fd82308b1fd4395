package settings

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// A script that appends its secret prefix to the file of "registry init" neither stops the node nor makes /creds public.
func TestSecretPrefixesAddUp(t *testing.T) {
	for added, want := range map[string]string{
		"secret_prefix: [/certs]\nsecret_prefix:\n- /a\n": "[/creds,/certs,/a]",
		"secret_prefix: /certs\n":                         "secret_prefix is repeated",
		"join: [b]\n":                                     "already defined",
	} {
		cmd := &cobra.Command{}
		cmd.Flags().StringSlice("secret-prefix", nil, "")
		cmd.Flags().StringSlice("join", nil, "")
		_, err := FromFile(cmd, "registry.yaml", []byte("secret_prefix: [/creds]\njoin: [a]\n"+added))
		got := cmd.Flag("secret-prefix").Value.String()
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("with %q: %s, want %s", added, got, want)
		}
	}
}
