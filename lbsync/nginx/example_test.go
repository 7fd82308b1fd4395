package nginx_test

import (
	"fmt"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
	"rollcall/lbsync/nginx"
)

// A target is what a syncer keeps in step with the registry: one file for one nginx.
// Its driver makes the file from pools. A configuration of the operator includes the
// file and passes requests on to http://frontends.
func Example() {
	target, err := nginx.NewTarget(nginx.Settings{
		Config:   "/etc/nginx/conf.d/frontends.conf",
		Services: []string{"frontends"},
		Verify:   "127.0.0.1:9913",
		Check:    config.Command{"nginx", "-t"},
		Reload:   config.Command{"nginx", "-s", "reload"},
	}, nginx.Options{})
	if err != nil {
		panic(err)
	}

	p := pool.Pool{Name: "frontends"}
	for _, value := range []string{"10.0.1.1", `{"addr":"10.0.1.2","port":81,"weight":50,"maxconn":200}`, `{"addr":"10.0.1.3","state":"drain"}`} {
		server, err := pool.ParseValue(value, 8080)
		if err != nil {
			panic(err)
		}
		p.Servers = append(p.Servers, server)
	}
	file, err := target.Driver.Render([]pool.Pool{p})
	if err != nil {
		panic(err)
	}
	fmt.Println(string(file))

	// Output:
	// # Written by registry lbsync. It replaces the whole file at every change: do not edit.
	// # For inclusion inside the http block.
	//
	// upstream frontends {
	//     zone rollcall.frontends 128k;
	//     server 10.0.1.1:8080 weight=100 max_fails=3 fail_timeout=1s;
	//     server 10.0.1.2:81 weight=50 max_conns=200 max_fails=3 fail_timeout=1s;
	//     server 10.0.1.3:8080 weight=100 max_fails=3 fail_timeout=1s down;
	//     keepalive 16;
	//     keepalive_timeout 4s;
	// }
	//
	// # The generation of this file: 16 hexadecimal digits that change with anything else in it.
	// map "" $rollcall_gen_2cb0111b { default "d485825e41d0824f"; }
	//
	// server {
	//     listen 127.0.0.1:9913;
	//     server_name rollcall-2cb0111b;
	//     access_log off;
	//     keepalive_timeout 0;
	//     location = /rollcall-gen { return 200 "$rollcall_gen_2cb0111b\n"; }
	//     location / { return 404; }
	// }
	//
	// # End of the file.
}
