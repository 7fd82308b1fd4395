# Three servers, and an agent on each machine, that of the load balancer too.
retry_join           = ["NET.0.1", "NET.0.2", "NET.0.3"]
retry_interval       = "1s"
disable_update_check = true
disable_host_node_id = true
log_level            = "warn"
performance { raft_multiplier = 1 } # for production; the default is for small machines
