// Package lbsync keeps load balancers up to date with the registry.
//
// A [Syncer] follows one prefix of the registry for each service, parses the entries into servers ([pool.Server]), and
// brings each target, which is one configuration file of one balancer, to the resulting pools:
//
//	list and watch -> guard -> render -> change the running balancer -> check -> replace -> reload if needed
//
// Guarantees:
//
//   - Only parsed addresses, numbers and words of the operator's configuration get into a file. An entry that is not
//     exactly an address is rejected with a [pool.Reason]; the other entries are used.
//   - A new file replaces the old one atomically, and only after the balancer's own checker has accepted it.
//   - lbsync refuses to replace a file that it did not write ([ErrForeign]), or keeps a copy of it ([Options].Adopt).
//   - A pool is never emptied by a fault: when the registry is down, wiped or lists no usable server, the last servers stay.
//   - A change counts as applied only after the reload was seen to work. After a failed reload the last good file is put
//     back, and the change is tried again.
//   - A host that was removed on purpose leaves at once. When many leases expire together, or entries vanish without a
//     reason, package guard holds the hosts until a probe fails or their time is over.
//
// Limits:
//
//   - A mounted file, or one in a read-only directory, cannot be replaced atomically, and can be incomplete after a crash.
//   - While a reload of HAProxy fails or waits, the other backends still get their changes. A service's last hosts stay if their
//     successors need that reload. No drain is confirmed while the file cannot be replaced, because a reload could bring the host back.
//   - The backend of a removed or renamed service keeps its hosts until the reload, even drained and revoked ones.
//   - If the state directory and the registry's data are lost together, the pools shrink to what the registry lists.
//
// HAProxy's servers change through its Runtime API; only other changes of the file need a reload. nginx is reloaded for
// every change. lbsync writes what each balancer serves into the registry as a [reports.Report], so that others can wait for
// it.
//
// The package knows no particular balancer: the packages haproxy and nginx implement [Driver]. Package follow sees the registry and decides
// the pools, configfile keeps the files, refused finds the entries that a balancer refuses, and serving says which hosts it serves. The
// packages routes, settings and certs below internal apply one topic each.
//
// These types each have a file of their name. Read them from the top:
//
//	Syncer                 what programs call; it has the feeds, the reporting, and one target for each file
//	target                 puts together and starts the parts below
//	loop                   the way of a change, phase by phase, at the times of its schedule
//	  wanted                 the pools that the load balancer should have
//	  renderer               the file for them, without what the load balancer refuses
//	  targetFile             that file on the disk
//	  adapter                the driver, as package live uses it
//	  targetSettings         the settings that the file gets, and the report on them
//	  targetCerts            reloads for certificates
//	published              the loop's results, for other goroutines
//	  hostReports            the reports about hosts
//	  readiness, loading     whether the machine should get visitors
//	  targetTraffic          the load balancer's counters
//	  disks                  whether a disk has stalled
package lbsync
