package main

// joinedNginxMutants break what "registry join" gives a fresh nginx.
var joinedNginxMutants = []mutant{
	{"joined nginx: a static site counts as the welcome page", "lbsync/setup/nginxsample.go",
		"!hasOnlySamplePages(filepath.Clean(d.Words[1]))",
		`filepath.Clean(d.Words[1]) == "never"`},
	{"joined nginx: a location is lost when the upstreams go back", "lbsync/nginx/ownlocations.go",
		"nginxlocations.File(present, upstreams)",
		"nginxlocations.File(upstreams)"},
	{"joined nginx: one unavailable page takes the hosts out", "lbsync/nginx/ownlocations.go",
		"s.MaxFails = new(0)",
		"s.MaxFails = nil"},
	{"joined nginx: HAProxy's cookie leads to another host", "lbsync/nginx/sticky.go",
		"binary.BigEndian.AppendUint32",
		"binary.LittleEndian.AppendUint32"},
}

var joinedNginxTests = [][]string{
	{"./lbsync/nginx", "./lbsync/setup", "-run", "Locations|Cookie|Fresh", "-count=1"},
	{"./internal/test/e2e", "-run", "TestJoinedNginx$", "-count=1"},
}
