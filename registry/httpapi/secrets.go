package httpapi

import (
	"net/http"
	"net/url"

	"rollcall/registry"
)

// Programs read the root to find hosts, so a read of it leaves secrets out. A read of any other directory is complete or refused: a load
// balancer must not take a part of a service for all of it.

// omittedHeader names a key that a listing of the root lacks in whole or in part. Package client reads it.
const omittedHeader = "X-Rollcall-Omitted"

// isFiltered reports whether a read leaves out what its caller may not see.
func isFiltered(caller Caller, key registry.Key) bool {
	return caller != nil && key == registry.Root && caller.MayRead(key, true) != nil
}

// readable returns the part of a listing that a caller may see, and the topmost keys that it may not read. The name of a directory is
// no secret in a listing of one level.
func readable(caller Caller, l registry.Listing, recursive bool) (part registry.Listing, omitted []registry.Key) {
	part.Node = l.Node
	for _, e := range l.Entries {
		if e.IsDir() && !recursive || caller.MayRead(e.Key, true) == nil {
			part.Entries = append(part.Entries, e)
			continue
		}
		rest, below := readable(caller, e, recursive)
		isSecret := caller.MayRead(e.Key, false) != nil
		if isSecret {
			below = []registry.Key{e.Key}
		}
		if !isSecret || len(rest.Entries) > 0 {
			part.Entries = append(part.Entries, rest)
		}
		omitted = append(omitted, below...)
	}
	return part, omitted
}

// omitSecrets reduces the result of a read to what a caller may see, and names the rest in the response header.
func omitSecrets(h http.Header, caller Caller, r registry.Result, recursive bool) registry.Result {
	part, omitted := readable(caller, r.Listing, recursive)
	if len(omitted) == 0 {
		return r
	}
	for _, key := range omitted {
		h.Add(omittedHeader, (&url.URL{Path: string(key)}).EscapedPath())
	}
	return registry.Result{Listing: part, Index: r.Index, Rendering: new(registry.Rendering)} // All callers share the store's rendering.
}

// maySee reports whether a filtered watch gets an event. The removal of a secret directory shows only its name, and ends the caller's part of it.
func maySee(caller Caller, e *registry.Event) bool {
	key := e.Node.Key
	return caller.MayRead(key, false) == nil || isRemoval(e.Action) && e.Node.IsDir() && caller.MayRead(key.Parent(), false) == nil
}
