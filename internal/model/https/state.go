package https

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"strings"
)

// A State is the content of [dirs.HTTPS]. It does not change after [NewState].
type State struct {
	IsEnabled                                bool
	Email, CA, ScriptCA, Account, Thumbprint string
	// AccountURL is empty until a node has found the present account at the present CA.
	AccountURL string

	Issued, Uploaded map[Name]Stored
	Modes            map[Name]Mode
	Added, Confirmed map[Name]bool
	Requests         map[Name]Request
	Orders           map[Name]Order

	values map[string]string
}

// Stored is a value of [IssuedDir] or [UploadedDir]: a certificate, a removal or an error. It is zero for a missing key.
type Stored struct {
	Certificate *Certificate
	IsRemoved   bool
	Err         error

	value string
}

// NewState takes values by absolute key. It parses only the certificates that differ from the previous state's, which may be nil.
func NewState(values map[string]string, previous *State) *State {
	get := func(key string) string { return strings.TrimSpace(values[key]) }
	s := &State{
		IsEnabled: get(EnabledKey) == Yes, Email: get(EmailKey), CA: get(CAKey), ScriptCA: cmp.Or(get(ScriptCAKey), get(CAKey)),
		Account: get(AccountKey), Issued: map[Name]Stored{}, Uploaded: map[Name]Stored{}, Modes: map[Name]Mode{},
		Added: map[Name]bool{}, Confirmed: map[Name]bool{}, Requests: map[Name]Request{}, Orders: map[Name]Order{},
		values: values,
	}
	if IsThumbprint(get(ThumbprintKey)) {
		s.Thumbprint = get(ThumbprintKey)
	}
	var account AccountURL
	_ = json.Unmarshal([]byte(get(AccountURLKey)), &account) // An invalid value is for no CA.
	if account.CA == s.CA && account.Thumbprint == s.Thumbprint {
		s.AccountURL = account.URL
	}
	previous = cmp.Or(previous, &State{})
	for key := range values {
		name, err := ParseName(path.Base(key))
		if err == nil && string(name) == path.Base(key) {
			s.add(path.Dir(key), name, get(key), previous)
		}
	}
	return s
}

// With returns the state that some changes to the values of [NewState] lead to. An empty value deletes its key.
func (s *State) With(changes map[string]string) *State {
	values := map[string]string{}
	maps.Copy(values, s.values)
	maps.Copy(values, changes)
	maps.DeleteFunc(values, func(_, value string) bool { return value == "" })
	return NewState(values, s)
}

// IsThumbprint reports whether a text is a SHA-256 in base64url, and so safe in a load balancer's files.
func IsThumbprint(text string) bool {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	return len(text) == 43 && strings.Trim(text, alphabet) == ""
}

func (s *State) add(dir string, name Name, value string, previous *State) {
	switch dir {
	case IssuedDir:
		s.Issued[name] = parseStored(name, value, previous.Issued[name])
	case UploadedDir:
		s.Uploaded[name] = parseStored(name, value, previous.Uploaded[name])
	case ModesDir:
		if mode, err := ParseMode(value); err == nil {
			s.Modes[name] = mode
		}
	case AddedDir:
		s.Added[name] = value == Yes
	case ConfirmedDir:
		s.Confirmed[name] = value == Yes
	case RequestsDir:
		addJSON(s.Requests, name, value)
	case OrdersDir:
		addJSON(s.Orders, name, value)
	}
}

func addJSON[T Request | Order](to map[Name]T, name Name, value string) {
	var parsed T
	if json.Unmarshal([]byte(value), &parsed) == nil {
		to[name] = parsed
	}
}

func parseStored(name Name, value string, previous Stored) Stored {
	if value != "" && value == previous.value {
		return previous
	}
	if value == Removed {
		return Stored{IsRemoved: true, value: value}
	}
	c, err := ParseCertificate(value)
	if err == nil && !Covers(c.Leaf(), name) {
		err = fmt.Errorf("the certificate is not for %s", name)
	}
	if err != nil {
		return Stored{Err: err, value: value}
	}
	return Stored{Certificate: c, value: value}
}

// CanOrder reports whether an operator has accepted the terms of a CA.
func (s *State) CanOrder() bool { return s.CA != "" && s.Email != "" }

// IsUsed reports whether the cluster has HTTPS, by "registry https" or by rollcall-https. Otherwise nothing listens on port 443.
func (s *State) IsUsed() bool { return s.CanOrder() || s.IsOptedIn() }

// IsOptedIn reports whether an operator has asked for HTTPS on all load balancers. rollcall-https alone sets them up one by one.
// It stays true after "registry https disable", because the certificates are still served.
func (s *State) IsOptedIn() bool {
	return s.IsEnabled || s.values[EnabledKey] == No || len(s.Uploaded) > 0
}

// ModeOf returns the mode that applies to a name.
func (s *State) ModeOf(name Name) Mode { return cmp.Or(s.Modes[name], s.Modes[name.Wildcard()], On) }

// CAOf returns the URL that a certificate was ordered at; empty for an upload.
func (s *State) CAOf(c *Certificate) string {
	if c.IsUploaded {
		return ""
	}
	return cmp.Or(c.CA, s.ScriptCA)
}
