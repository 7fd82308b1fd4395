// Package hostile has keys and values that somebody may write into the registry and that must not reach a balancer.
package hostile

import "strings"

// Values must never become a server. They are sorted by the reason for which package pool rejects them.
var Values = map[string][]string{
	"empty_value":    {""},
	"value_too_long": {strings.Repeat("1", 4097), strings.Repeat("a", 64<<10), `{"addr":"10.0.1.1","x":"` + strings.Repeat("a", 64<<10) + `"}`},
	"bad_syntax": {
		"10.0.1.1:80 weight 1", "10.0.1.1 80", "10.0. 1.1:80", "[2001:db8::1]:80 check", " :80", "host.example:80\nx",
		" ", "\n", `""`, "10.0.1.1\x00", "10.0.1.1\n#", `"10.0.1.1\nbackup"`, "http://10.0.1.1:80 backup", "http://:80",
		"10.0.1", "10.1", "010.1.1.1", "10.0.1.01", "10.0.0.256", "167772161", "0x0a000001", "0x0a.0.0.1", "1.2.3.4.5", "a.b.0x1",
		"10.0.1.1/24", "10.0.1.1;", "10.0.1.1#",
		"*", "*:80", "$HOME", "${HOME}", "${HOME}:80", "unix@/tmp/x", "/tmp/x", "abns@x", "ipv4@10.0.0.1", "fd@3",
		"localhost", "check", "localhost:80", "a_b.example", "-a.example", "a-.example", "a..example", ".example", "example.",
		strings.Repeat("a", 64) + ".example", strings.Repeat("a.", 127) + "aa", "h\u00f6st.example", "\uff11\uff10.0.1.1", "10\u30020.1.1",
		"10.0.1.\u0661", "\u0441.example", "host.example:80:80", "user@10.0.1.1", "host.example weight 1",
		"[[::1]]:80", "[10.0.1.1;]:80", "[::1]80", "[::1:80", "[]:80", "[host.example]:80", "2001:db8::1::2", "2001:db8::g", "'10.0.1.1", `"10.0.1.1'`,
		"\xff10.0.1.1", "10.0.1.1\xc0\x80", "null", "true", "[1]", "%31%30.0.1.1", "10.0.1.1%0a", `\n`,
		"10.66.0.1:80 ; disable frontend rollcall", "10.66.0.1:80 check port 1", "10.66.0.1:80 weight 1\n    http-request deny", "10.66.0.1:80 # evil", "10.66.0.1:80\tevil", "10.66.0.1:80\revil", "[2001:db8:66::1]:80 resolve",
		"10.66.0.1 # comment", "10.66.0.1\tcheck", "10.66.0.1\rserver evil",
		"10.66.0.1;\nerror_log /tmp/evil.log;", "load_module /tmp/evil.so", "ssl_engine /tmp/evil.so;", "lua-load /tmp/evil.lua",
		"10.66.0.1 ; disable frontend rollcall", "10.66.0.1; shutdown sessions server frontends/evil", "10.66.0.1 <<\n%evil",
		"unix@/tmp/evil", "/tmp/evil", "abns@evil", "ipv4@10.66.0.1", "ipv6@::1", "fd@3", "sockpair@3", "udp@10.66.0.1",
		"$host", "\"${HOME}\"", "`id`", "$(id)", "FRONTEND", "BACKEND",
		"10.66", "10.66.1", "172097537", "0x0a420001", "012.102.0.1", "10.66.0.1/32", "[2001:db8:66::1]evil", "[10.66.0.1 evil]:80", "10.66.0.1\x00", "\xff\xfe10.66.0.1",
		"evil\u2028server", "\uff11\uff10.66.0.1", strings.Repeat("6", 4096),
	},
	"several_addresses": {
		"10.0.0.1:80;}\nserver{listen 127.0.0.1:18199;root /etc;}\nupstream x{server 10.0.0.2:80;",
		"10.0.1.1,10.0.1.2", "10.0.1.1\nserver x 10.0.0.2:80", "10.0.1.1 172.17.0.1 ", "10.0.1.1 2001:db8::1 :8080", "10.0.1.1 172.17.0.1:8080",
		"http://10.0.1.1 172.17.0.1 :8080", "[2001:db8::1 2001:db8::2 ]:80", `{"addr":"10.0.1.1 172.17.0.1 ","port":80}`,
	},
	"bad_url": {
		"http://10.0.1.1", "https://10.0.1.1:8443", "http://10.0.1.1:80/app", "http://10.0.1.1:80//", "http://10.0.1.1:80?a", "http://10.0.1.1:80#a",
		"http://a:b@10.0.1.1:80", "unix:///tmp/x", "udp://10.0.1.1:53", "http://2001:db8::1:8080", "://10.0.1.1:80", `{"addr":"https://10.0.1.1:443"}`,
	},
	"bad_json": {
		"{", "{}x", "{}{}", `{"addr":"10.0.1.1"`, `{"addr":"10.0.1.1"} x`, `{"addr":"10.0.1.1","addr":"10.0.1.2"}`,
		`{addr:"10.0.1.1"}`, `{'addr':'10.0.1.1'}`, `{"addr":"10.0.1.1",}`, `{"x":1,"x":2,"addr":"10.0.1.1"}`, "{\"addr\":\"10.0.1.1\n\"}",
		"{\"addr\":\"10.66.0.1\n evil\"}", `{"addr":"10.66.0.1"}{"evil":1}`, `{"addr":"10.66.0.1","addr":"10.66.0.2"}`, "{evil}",
	},
	"bad_field": {
		"{}", `{"addr":null}`, `{"addr":1}`, `{"addr":["10.0.1.1"]}`, `{"Addr":"10.0.1.1"}`, `{"port":80}`,
		`{"addr":"10.0.1.1","weight":-1}`, `{"addr":"10.0.1.1","weight":257}`, `{"addr":"10.0.1.1","weight":1.5}`,
		`{"addr":"10.0.1.1","weight":"1;"}`, `{"addr":"10.0.1.1","weight":1e2}`, `{"addr":"10.0.1.1","weight":null}`,
		`{"addr":"10.0.1.1","weight":99999999999999999999}`, `{"addr":"10.0.1.1","state":"UP"}`, `{"addr":"10.0.1.1","state":""}`,
		`{"addr":"10.0.1.1","state":"up\n"}`, `{"addr":"10.0.1.1","state":1}`, `{"addr":"10.0.1.1","backup":1}`,
		`{"addr":"10.0.1.1","backup":"yes"}`, `{"addr":"10.0.1.1","backup":null}`, `{"addr":"10.0.1.1","zone":"a b"}`,
		`{"addr":"10.0.1.1","zone":"a\nb"}`, `{"addr":"10.0.1.1","zone":"a;"}`, `{"addr":"10.0.1.1","zone":"{a}"}`, `{"addr":"10.0.1.1","zone":1}`,
		`{"addr":"10.0.1.1","zone":"` + strings.Repeat("a", 129) + `"}`, `{"addr":"10.0.1.1","instance_id":"i 1"}`,
		`{"addr":"10.0.1.1","instance_id":"\u0000"}`, `{"addr":"10.0.1.1","instance_id":"` + "\u0430" + `"}`,
		`{"addr":"10.66.0.1","weight":257}`, `{"addr":"10.66.0.1","weight":"1 backup"}`, `{"addr":"10.66.0.1","weight":-1}`,
		`{"addr":"10.66.0.1","maxconn":"1 evil"}`, `{"addr":"10.66.0.1","maxconn":1000001}`, `{"addr":"10.66.0.1","slowstart":"1s evil"}`,
		`{"addr":"10.66.0.1","slowstart":0.5}`, `{"addr":"10.66.0.1","state":"maint"}`, `{"addr":"10.66.0.1","state":"up\n evil"}`,
		`{"addr":"10.66.0.1","backup":"true evil"}`, `{"addr":"10.66.0.1","zone":"a;evil"}`, `{"addr":"10.66.0.1","instance_id":"${HOME}"}`,
	},
	"bad_port": {
		"unix:/tmp/x", "http://10.0.1.1:80;", "10.0.1.1:", "10.0.1.1:0", "10.0.1.1:65536", "10.0.1.1:70000", "10.0.1.1:080", "10.0.1.1:+80", "10.0.1.1:-80",
		"10.0.1.1:8_0", "10.0.1.1:0x50", "10.0.1.1:http", "10.0.1.1:99999999999999999999", "[2001:db8::1]:", "[2001:db8::1]:0",
		"host.example:", "host.example:0", "10.0.1.1:\uff18",
		`{"addr":"10.0.1.1","port":0}`, `{"addr":"10.0.1.1","port":65536}`, `{"addr":"10.0.1.1","port":"80,\"weight\":1"}`, `{"addr":"10.0.1.1","port":""}`, `{"addr":"10.0.1.1","port":80.0}`,
		`{"addr":"10.0.1.1","port":8e1}`, `{"addr":"10.0.1.1","port":null}`, `{"addr":"10.0.1.1:80","port":81}`, `{"addr":"10.0.1.1:080"}`,
		"10.66.0.1:0", "10.66.0.1:70000", "10.66.0.1:+80", "10.66.0.1:-80", "10.66.0.1:080",
		"10.66.0.1:${PORT}", "unix:/tmp/evil", "10.66.0.1:80%0aevil", `{"addr":"10.66.0.1","port":"80;evil"}`,
		`{"addr":"10.66.0.1","port":70000}`, `{"addr":"10.66.0.1:80","port":81}`,
	},
	"address_not_allowed": {
		"0.0.0.0", "0.0.0.0:80", "0.1.2.3", "::", "[::]:80", "255.255.255.255", "240.0.0.1", "224.0.0.1", "239.1.2.3:80", "ff02::1", "[ff02::1]:80",
		"169.254.169.254", "169.254.169.254:80", "fe80::1", "fe80::1%eth0", "[fe80::1%eth0]:80", "[2001:db8::1%lo]:80", "::ffff:0.0.0.0",
		"fd00:ec2::254", "[fd00:0ec2:0::254]:80", "fd20:ce::254", "100.100.100.200", "168.63.129.16:80", "192.0.0.192", "::ffff:100.100.100.200",
		"64:ff9b::169.254.169.254", "64:ff9b::a9fe:a9fe", "::169.254.169.254", "[::a83f:8110]:80", "169.254.170.2",
		"::ffff:169.254.169.254", "http://169.254.169.254:80/", " [169.254.169.254] ", `{"addr":"0.0.0.0"}`, `{"addr":"[fe80::1%evil]:80"}`, `{"addr":"169.254.169.254","port":80}`,
	},
}

// Keys must be rejected whatever their value is.
var Keys = []string{
	"", "fe1 x", "fe1\n", "fe1\nserver x 10.0.0.1:80", "fe1\r", "fe1\t", "fe1\x00", "fe1;", "fe{1}", "fe}1", "\"fe1\"", "'fe1'", "fe#1", "${HOME}", "*",
	"f\u00e91", "\u0441\u0435", "fe1\u2028", "\xff\xfe", "fe\\1", "fe1%0Ainclude", "fe|1", "fe`id`", "$(id)", "<x>", strings.Repeat("f", 1025), strings.Repeat("f", 64<<10),
}
