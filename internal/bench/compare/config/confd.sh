# The way of confd -watch: list, render, compare, check, reload, wait for a change. Any node may answer, also without a leader.
# Without an answer, or without any host, nothing changes. The pause batches changes.
cd DIR
while sleep 0.2; do
	for n in 1 2 3; do
		keys="http://NET.0.$n:2379/v2/keys/?recursive=true"
		curl -fsm 2 -D headers "$keys&sorted=true" >list && break
	done
	[ -s list ] || continue
	jq -rf confd.jq list >pools.new && grep -q server pools.new && ! cmp -s pools.new pools.cfg && sh reload.sh
	index=$(sed -n 's/^X-Etcd-Index: \([0-9]*\).*/\1/p' headers)
	curl -fsm 60 "$keys&wait=true&waitIndex=$((index + 1))" >/dev/null
done
