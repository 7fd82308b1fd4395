package pool

import (
	"errors"
	"fmt"
)

// A Reason says why an entry was rejected. The set is closed, so that it can label a metric.
type Reason string

// The reasons, in the order in which an entry is examined.
const (
	// ReasonKey is a key that is too long or has other characters than letters, digits and "_:@+=~[]-" and a dot.
	ReasonKey Reason = "bad_key"
	// ReasonEmpty is a value of no bytes.
	ReasonEmpty Reason = "empty_value"
	// ReasonTooLong is a value of more than 4096 bytes.
	ReasonTooLong Reason = "value_too_long"
	// ReasonSyntax is a value of none of the accepted forms.
	ReasonSyntax Reason = "bad_syntax"
	// ReasonSeveral is a value with more than one IP address.
	ReasonSeveral Reason = "several_addresses"
	// ReasonURL is a URL that says more or less than a host and a port.
	ReasonURL Reason = "bad_url"
	// ReasonJSON is a value that begins as JSON and is not one object with unique fields.
	ReasonJSON Reason = "bad_json"
	// ReasonField is a known field of a JSON value with a wrong type or out of range.
	ReasonField Reason = "bad_field"
	// ReasonPort is a port that is not a plain number from 1 to 65535, or two that disagree.
	ReasonPort Reason = "bad_port"
	// ReasonNoPort is an address without a port in a service that has no default port.
	ReasonNoPort Reason = "no_port"
	// ReasonAddress is an address that no server can have: unspecified, multicast, link-local, reserved, of a cloud's metadata service or with a zone id.
	ReasonAddress Reason = "address_not_allowed"
	// ReasonHostName is a host name where the service allows IP addresses alone.
	ReasonHostName Reason = "host_name_not_allowed"
	// ReasonHost is a host name that cannot be resolved to an allowed address.
	ReasonHost Reason = "unresolvable_host"
	// ReasonOwn is an address of which [Parser].Own says that no host can have it.
	ReasonOwn Reason = "own_address"
	// ReasonLoopback is a server that listens only on the loopback of another machine.
	ReasonLoopback Reason = "loopback_only"
	// ReasonDuplicate is an address and port that another entry has, too, and that entry counts.
	ReasonDuplicate Reason = "duplicate_address"
	// ReasonFull is an entry for which a pool has no room.
	ReasonFull Reason = "pool_full"
	// ReasonRefused is an entry for which a balancer refuses its file.
	ReasonRefused Reason = "refused_by_balancer"
)

// Reasons lists all reasons, for metrics that show each of them from the start.
func Reasons() []Reason {
	return []Reason{
		ReasonKey, ReasonEmpty, ReasonTooLong, ReasonSyntax, ReasonSeveral, ReasonURL, ReasonJSON, ReasonField,
		ReasonPort, ReasonNoPort, ReasonAddress, ReasonHostName, ReasonHost, ReasonOwn, ReasonLoopback, ReasonDuplicate,
		ReasonFull, ReasonRefused,
	}
}

// Help says in words what the right form is.
func (r Reason) Help() string {
	switch r {
	case ReasonKey:
		return "a key may contain only letters, digits and ._:@+=~[]- and be at most 1024 bytes long"
	case ReasonEmpty, ReasonTooLong, ReasonSyntax:
		return "write 10.0.1.1:8080, [2001:db8::1]:8080 or {\"addr\":\"10.0.1.1\",\"port\":8080}; " +
			"an address must not contain spaces, and a host name needs a dot"
	case ReasonSeveral:
		return "the value has several addresses, as \"hostname -I\" prints them: write one, or use {ip} with \"registry register\""
	case ReasonURL:
		return "write HOST:PORT: a URL needs a port, and cannot have https, a path or a user; TLS to the hosts is a setting of the service"
	case ReasonJSON:
		return "write one JSON object, like {\"addr\":\"10.0.1.1\",\"port\":8080}"
	case ReasonField:
		return "a field has the wrong type or is out of range; see docs/reference/lbsync-yaml.md#values"
	case ReasonPort:
		return "the port must be a number from 1 to 65535, and must match if it is given twice"
	case ReasonNoPort:
		return "write the port: 10.0.1.1:8080 or [2001:db8::1]:8080; or give the service a port in lbsync.yaml"
	case ReasonAddress:
		return "write an address that the load balancers can reach: not 0.0.0.0, link-local, multicast, reserved or a cloud metadata service"
	case ReasonHostName:
		return "write an IP address, or set host_names: true for the service in lbsync.yaml"
	case ReasonHost:
		return "the host name must resolve to an address that the load balancers can reach"
	case ReasonOwn:
		return "a local load balancer, lbsync or the registry listens on this address: write the address of the host's own service; " +
			"to load-balance the registry nodes, set registry_nodes: true for the service in lbsync.yaml"
	case ReasonLoopback:
		return "the application listens on loopback only, so only a load balancer on its own machine can reach it: " +
			"make it listen on the machine's address, and repeat \"registry join\" there"
	case ReasonDuplicate:
		return "another entry has this address: remove one of them"
	case ReasonFull:
		return "remove entries that are not hosts, or raise the service's max_servers in lbsync.yaml"
	case ReasonRefused:
		return "\"registry lbsync explain KEY\" shows the load balancer's error"
	}
	return ""
}

// A RejectError is the answer to an entry that is not a server.
type RejectError struct {
	Reason Reason
}

// Error says only the reason: the entry's own text never travels in an error.
func (e *RejectError) Error() string { return "entry rejected: " + string(e.Reason) }

// Explain adds to the error of a rejected entry what the right form is. It returns other errors unchanged.
func Explain(err error) error {
	if rejected, ok := errors.AsType[*RejectError](err); ok {
		return fmt.Errorf("%w: %s", err, rejected.Reason.Help())
	}
	return err
}

func reject(reason Reason) error { return &RejectError{Reason: reason} }
