// Package haproxyapi is the one client of HAProxy's Runtime API and of its master's socket. The driver, the certificates and the set-up use
// it. It knows how to send commands, and their callers know which: "add server" is in lbsync/haproxy/serveroptions.go.
//
// A reload can replace the worker between any two commands. So a [Client] hands out a [Round], whose commands all reach one worker, and
// repeats the round if that worker no longer serves afterwards.
//
//	Client -> Round -> Connection -> Socket
package haproxyapi
