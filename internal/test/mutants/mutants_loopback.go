package main

// loopbackMutants confuse the loopback of one machine with that of another.
var loopbackMutants = []mutant{
	{"loopback: any machine has the host", "lbsync/follow/loopback.go", " || !slices.Contains(own, server.Addr.Addr())", ""},
	{"loopback: the file of any service will do", "lbsync/follow/loopback.go", ` || !isBelow(path.Clean("/"+entry.Key), s.conf.Prefix)`,
		` || path.IsAbs("")`},
	{"loopback: a wait forgets where the host is", "internal/model/hoststate/balancer.go", "h.IsElsewhere || ", ""},
}

var loopbackTests = [][]string{{"./lbsync/follow", "./internal/fleet/wait", "-run", "Loopback"}}
