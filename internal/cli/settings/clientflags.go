package settings

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// endpointsFlag marks the commands that are clients of a registry.
const endpointsFlag = "endpoints"

// credentialFlags identify the caller. If one is given, the client settings add none of theirs. See also [Client.keyFlag].
var credentialFlags = []string{"cert", "token-file", "token", "identity"}

// appliesClient marks the commands that call [Client.Apply] themselves.
const appliesClient = "applies-client-settings"

// DeferClient keeps [Complete] from applying the client settings to a command that has several sets of endpoints.
func DeferClient(cmd *cobra.Command) { annotate(cmd, appliesClient, "") }

const storesEndpoints = "stores-endpoints"

// StoreEndpoints marks the flags of a command that writes its endpoints into a file, so that none may be a guess.
func StoreEndpoints(flags *pflag.FlagSet) {
	_ = flags.SetAnnotation(endpointsFlag, storesEndpoints, []string{"true"}) // It fails only without the flag.
}

// A Client takes default endpoints and credentials from the client settings file.
type Client struct {
	// Flags get the values. Those that are set already keep theirs.
	Flags *pflag.FlagSet
	// Inherited has the origins of values that Flags have as their defaults. They count as set.
	Inherited Origins
	Lookup    Lookup
	// Probe permits a TLS handshake with endpoints that the file does not list, to find other nodes of its cluster.
	Probe bool
}

// Apply sets the flags, and returns the path of the file that it has read, or "". It does nothing without the flag --endpoints.
func (c Client) Apply() (path string, err error) { return c.apply(ClientFile) }

func (c Client) apply(machineFile string) (string, error) {
	flag := c.Flags.Lookup(endpointsFlag)
	if flag == nil {
		return "", nil
	}
	list, isList := flag.Value.(pflag.SliceValue)
	if !isList {
		return "", nil
	}
	endpoints := list.GetSlice()
	isPinned, err := c.hasPinnedToken(endpoints)
	if err != nil {
		return "", err
	}
	file, err := c.read(machineFile, isPinned)
	if err != nil {
		return "", err
	}
	switch {
	case c.isSet(endpointsFlag):
	case len(file.endpoints) == 0:
		file.endpoints = endpoints // The credentials are for the default endpoint.
	default:
		endpoints = file.endpoints
		flag.Changed = true
	}
	endpoints, err = c.completeEndpoints(endpoints, file, isPinned)
	if err != nil {
		return "", err
	}
	return file.path, errors.Join(list.Replace(endpoints), c.useCredentials(file, endpoints))
}

// completeEndpoints turns bare addresses into URLs.
func (c Client) completeEndpoints(endpoints []string, file *clientFile, isPinned bool) ([]string, error) {
	secure := secureEndpoints(endpoints)
	if isPinned || file.listsAll(secure) && tokenIn(file.tokenFile).Pin != "" {
		return secure, nil
	}
	known := survey{hasCA: c.isSet("cacert") || file.isOwnCluster(secure, false), isAgent: !c.Probe}
	urls := known.complete(endpoints)
	isGuess := known.nodes == nil && !slices.Equal(urls, endpoints)
	if isGuess && c.Flags.Lookup(endpointsFlag).Annotations[storesEndpoints] != nil {
		return nil, fmt.Errorf("--endpoints: no node answers at %s, so write URLs, such as %s", strings.Join(endpoints, ", "), secure[0])
	}
	return urls, nil
}

// hasPinnedToken reports whether the command has a token that names its cluster, in the variable or in a token file.
func (c Client) hasPinnedToken(endpoints []string) (bool, error) {
	if c.Flags.Lookup(endpointsFlag).Annotations[usesConnection] == nil {
		return false, nil
	}
	given := Connection{Endpoints: endpoints, HasEndpoints: c.isSet(endpointsFlag)}
	given.Variable, _ = c.Lookup(TokenVariable)
	given.TokenFile, _ = c.Flags.GetString("token-file")
	given.TLS.Cert, _ = c.Flags.GetString("cert")
	token, err := given.token()
	return token.Pin != "", err
}

// read returns the client settings, which are empty if there are none or if the command needs none.
func (c Client) read(machineFile string, isPinned bool) (*clientFile, error) {
	isComplete := c.isSet(endpointsFlag) && c.isSet("cacert") && c.hasCredential()
	usesVariable := isPinned && !c.hasCredential()
	path, named := clientPath(c.Lookup, machineFile)
	if path == "" || isComplete || usesVariable {
		return new(clientFile), nil
	}
	file, err := readClientFile(path)
	if errors.Is(err, fs.ErrPermission) && (c.isSet(endpointsFlag) || isPinned) && !named {
		return new(clientFile), nil // It is another user's file, and this one has said where to go.
	}
	return file, err
}

// useCredentials gives the token only to endpoints that the file lists, and the TLS files only to its cluster.
func (c Client) useCredentials(file *clientFile, endpoints []string) error {
	listed := file.listsAll(endpoints)
	// The file's CA keeps its certificate from servers of other clusters. Another CA does not.
	useTLS := slices.ContainsFunc(endpoints, isHTTPS) && (listed || !c.isSet("cacert") && file.isOwnCluster(endpoints, c.Probe))
	anonymous := !c.hasCredential()
	for _, s := range []struct {
		key, flag, path string
		applies         bool
	}{
		{"cacert", "cacert", file.cacert, useTLS},
		{"key", c.keyFlag(), file.key, useTLS && anonymous},
		{"cert", "cert", file.cert, useTLS && anonymous},
		{"token-file", "token-file", file.tokenFile, listed && anonymous},
	} {
		if !s.applies || s.path == "" || c.Flags.Lookup(s.flag) == nil || c.isSet(s.flag) {
			continue
		}
		if err := errors.Join(file.checkReadable(s.key, s.path), c.Flags.Set(s.flag, s.path)); err != nil {
			return err
		}
	}
	return nil
}

func (c Client) isSet(flag string) bool {
	return c.Flags.Changed(flag) || c.Inherited.of(flag).Source != Default
}

func (c Client) hasCredential() bool {
	return c.isSet(c.keyFlag()) || slices.ContainsFunc(credentialFlags, c.isSet)
}

// keyFlag is the flag for the certificate's private key. Where there is --cert-key, --key is the key of an entry.
func (c Client) keyFlag() string {
	if c.Flags.Lookup("cert-key") != nil {
		return "cert-key"
	}
	return "key"
}
