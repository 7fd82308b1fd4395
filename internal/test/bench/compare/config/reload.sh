# Puts pools.new in place if HAProxy takes it, and reloads without closing a port. HAProxy's master ignores the signal while it reloads.
cd DIR
haproxy -q -c -f haproxy.cfg -f pools.new || exit 0
cp pools.new pools.tmp && mv pools.tmp pools.cfg
done=$(grep -c 'Loading success' haproxy.log)
kill -USR2 "$(cat haproxy.pid)"
for _ in $(seq 500); do sleep 0.02; [ "$(grep -c 'Loading success' haproxy.log)" = "$done" ] || break; done
