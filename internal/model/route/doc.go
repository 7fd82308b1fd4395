// Package route says which service gets a request: a host name and a path prefix lead to one service, or to two with shares.
//
// It is pure. It has the form of routes in the registry ([ParseEntry]), the limits of lbsync.yaml ([Limits]), the decision of what one
// load balancer runs ([Resolve]), and the form in which lbsync reports that ([Report]). Drivers translate a [Table]; they get only
// names that this package has parsed, so no text from the registry becomes configuration.
package route
