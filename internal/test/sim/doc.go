// Package sim searches for faults of ordering in virtual time. It has only tests.
//
// One synctest bubble runs a whole site: three nodes with disks, TLS and access rules, the hosts' agents, the lbsync of two load
// balancers, and the operator's commands. Only the network and the load balancers are models. A seed draws the events: commands, crashes,
// pauses, partitions, lost disks, restores and wrong clocks.
//
// The judge looks at all that a load balancer loads:
//
//   - What a wait has confirmed stays until the next command.
//   - A wait succeeds while two nodes work.
//   - In a calm cluster, the status is ok if and only if the load balancers run what the registry has. Otherwise the commands that it
//     prints make it so, and change nothing at a load balancer.
//
// A seed fixes the events, but not the order of goroutines within one instant, so a failure prints its trace.
//
//	go test ./internal/test/sim -sim.first=100 -sim.seeds=500    search
//	go test ./internal/test/sim -run '/seed=117$' -sim.first=117 -sim.log    add the programs' logs to the trace
package sim
