# The way of confd -watch: list, render, compare, check, reload, wait for a change. Any node may answer, also without a leader.
# Without an answer, or without any host, nothing changes. The pause batches changes.
# It stays with the node that answered last, and ends a watch at one that hangs.
cd DIR
n=1
while sleep 0.2; do
	for n in $n $((n % 3 + 1)) $(((n + 1) % 3 + 1)); do
		keys="http://NET.0.$n:2379/v2/keys/?recursive=true"
		curl -fsm 2 -D headers "$keys&sorted=true" >list && break
	done
	[ -s list ] || continue
	jq -rf confd.jq list >pools.new && grep -q server pools.new && ! cmp -s pools.new pools.cfg && sh reload.sh
	index=$(sed -n 's/^X-Etcd-Index: \([0-9]*\).*/\1/p' headers)
	curl -fsm 60 "$keys&wait=true&waitIndex=$((index + 1))" >/dev/null &
	watch=$!
	(while sleep 1 && curl -fsm 1 "http://NET.0.$n:2379/version" >/dev/null; do :; done; kill $watch) &
	wait $watch || [ $? -lt 128 ] || n=$((n % 3 + 1))
	kill $! 2>/dev/null
done
