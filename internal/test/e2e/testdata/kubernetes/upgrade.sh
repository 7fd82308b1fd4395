# The steps of TestKubernetesUpgrade. They run in the folder of the cluster, with $OUTSIDE, a web server beside the cluster.
CHART=$REPOSITORY/charts/rollcall

show() { kubectl get pods -o wide; }

# upgrade FLAGS changes the release r, and keeps its other values.
upgrade() {
	helm upgrade r "$CHART" --reset-then-reuse-values "$@"
	rolled
}
rolled() { for o in $(kubectl get statefulset,deployment -o name); do kubectl rollout status "$o" --timeout 4m; done; }

# ask COMMAND asks the nodes of r.
ask() {
	if [ -e tls.crt ]; then set -- "$@" --endpoints https://r-rollcall:4001 --cacert tls.crt; else set -- "$@" --endpoints http://r-rollcall:4001; fi
	registry "$@" --token-file token
}

# has NUMBER EXPRESSION COMMAND waits until so many lines of an answer match.
has() {
	want=$1 expression=$2
	shift 2
	for _ in $(seq 120); do [ "$(ask "$@" | grep -Ec "$expression")" != "$want" ] || return 0; sleep 1; done
	ask "$@"
	return 1
}
serves() { has "$1" ' up .*balancer' pool frontends; }
nodes() { has "$1" 'https?://' members; }

# pod is the beginning of the spec of a pod that passes the profile "restricted".
pod='securityContext: {runAsNonRoot: true, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}},
  containers: [{name: c, securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}'

install_release() {
	printf secret >token
	kubectl label namespace default pod-security.kubernetes.io/enforce=restricted
	cat >values.yaml <<-END
		image: {registry: registry.example.com, tag: released}
		preStopSeconds: 3
		networkPolicy: {clients: [{ipBlock: {cidr: 172.30.0.0/24}}, {ipBlock: {cidr: 10.244.1.1/32}}]}
		balancer: {enabled: true, image: {registry: registry.example.com, tag: released}, drainSeconds: 3, nodeSelector: {kubernetes.io/hostname: m1}}
	END
	helm install r released/charts/rollcall -f values.yaml
	kubectl rollout status statefulset/r-rollcall --timeout 4m
	ask set /frontends/outside "$OUTSIDE" --rounds 10
	ask set /config/db db1 --rounds 10
	rolled
	serves 1
}

upgrade_release() {
	upgrade --set image.tag=new,balancer.image.tag=,balancer.image.registry=,endpointSync.enabled=true,backup.enabled=true --wait
	[ "$(kubectl get statefulset,deployment -o wide | grep -c :released)" = 0 ]
	nodes 3
	kubectl get service r-rollcall-headless -o jsonpath='{range .spec.ports[*]}{.protocol}{.appProtocol},{end}' | grep -x TCP,TCPtcp,UDP,
}

# From the release again, the new chart gets only the released values.
roll_back() {
	helm rollback r 1 --wait
	rolled
	helm upgrade r "$CHART" --reuse-values --set image.tag=new,balancer.image.tag=new --dry-run=server >/dev/null
	helm upgrade r "$CHART" --reuse-values --set cluster.existingSecret=new 2>&1 | grep 'would cut off the clients'
	serves 1
}

pods_come_and_go() {
	echo "{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: 3, selector: {matchLabels: {app: web}}, minReadySeconds: 2,
	  template: {metadata: {labels: {app: web}}, spec: {$pod, image: 'registry.example.com/web:1',
	  readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}, lifecycle: {preStop: {sleep: {seconds: 5}}}}]}}}}" | apply
	kubectl expose deployment web --port 8080
	kubectl label service web rollcall.service=frontends
	serves 4
	kubectl rollout restart deployment/web
	rolled
	has 3 web- ls /frontends
}

# The Service gets a port whose name would count if it had no other. Then all pods are gone for a while, and the writer is replaced.
second_port() {
	kubectl patch service web --type json -p '[{"op":"add","path":"/spec/ports/0/name","value":"web"},{"op":"add","path":"/spec/ports/-","value":{"name":"http","port":9090}}]'
	kubectl scale deployment web --replicas 0
	has 0 web- ls /frontends
	kubectl logs -l app.kubernetes.io/component=sync --tail -1 | grep 'WARN.*rollcall.port'
	kubectl rollout restart deployment/r-rollcall-sync
	rolled
	kubectl scale deployment web --replicas 3
	serves 4
	has 0 :9090 pool frontends
}

# The cluster gets a name under access rules. Its pods keep their keys, and their successors have the name in theirs.
group() {
	upgrade --set endpointSync.group=east
	has 1 sync get /_hooks/east
	has 2 /web- ls /frontends
	kubectl rollout restart deployment/web
	rolled
	has 2 /east.web- ls /frontends
	has 0 /web- ls /frontends
	serves 3
}
apply() { (echo ---; tr -d '\t') | kubectl apply -f -; }

# answers CODE NAME waits until the load balancers answer a host name with a status code.
answers() {
	for _ in $(seq 60); do [ "$(curl -so /dev/null -w '%{http_code}' -H "Host: $2" http://r-rollcall-balancer)" != "$1" ] || return 0; sleep 1; done
	return 1
}

# A route to a service that the load balancers lack gets 503, also from new pods. Then an annotation creates a route, under access rules.
routes() {
	ask set /_routes/closed.test nosuch
	answers 503 closed.test
	upgrade --set-json 'balancer.routes=[{"domains":["*"],"services":["*"]},{"domains":["web.test"],"services":["frontends"],"from_hosts":true}]'
	answers 503 closed.test
	kubectl annotate service web rollcall.route=web.test
	has 1 frontends get /_routes/from_hosts/web.test
	answers 200 web.test
}

rolling_restart() {
	kubectl rollout restart statefulset,deployment
	rolled
	serves 4
}

scale() {
	first=$(kubectl get pod r-rollcall-0 -o jsonpath='{.metadata.uid}')
	for n in 5 3 1 3; do upgrade --set replicaCount=$n; nodes $n; done
	[ "$(kubectl get pod r-rollcall-0 -o jsonpath='{.metadata.uid}')" = "$first" ]
	[ "$(kubectl logs r-rollcall-0 | grep -c 'failed to join any seed')" = 0 ]
}

machine_without_power() {
	./power 3 off
	kubectl wait node/m3 --for=condition=Ready=Unknown --timeout 2m
	ask set /config/meanwhile yes --rounds 10
	./power 3 on
	kubectl wait node/m3 --for=condition=Ready --timeout 2m
	rolled
	serves 3
	nodes 3
}

# The nodes fetch the keys from the cluster. The gossip port changes, too, and so does the size of the volumes.
tls_and_rules() {
	openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=r -addext subjectAltName=DNS:r-rollcall -keyout tls.key -out tls.crt
	kubectl create secret generic tls --from-file=tls.key,tls.crt,ca.crt=tls.crt
	kubectl delete statefulset r-rollcall --cascade=orphan
	upgrade --set persistence.size=2Gi,ports.gossip=7900,tls.enabled=true,tls.existingSecret=tls,access.issuer=https://kubernetes.default.svc.cluster.local \
		--set "access.tokens.ops=$(sha256sum <token | cut -c-64),access.rules[0].role=admin,access.rules[0].token=ops"
	nodes 3
	kubectl scale deployment web --replicas 2
	has 2 web- ls /frontends
	serves 3
	registry ls --endpoints https://r-rollcall:4001 --cacert tls.crt 2>&1 | grep '^Error:  110:'
	[ "$(kubectl logs r-rollcall-0 | grep -c 'UDP')" = 0 ]
}

# lbsync_of POD prints the process ids of a pod's lbsync: the first process and its child. The steps see the processes of this cluster, and no others.
lbsync_of() {
	for pid in $(pgrep -f '^registry lbsync --config=/config/lbsync.yaml'); do
		if grep -qzx "HOSTNAME=$1" "/proc/$pid/environ"; then echo "$pid"; fi
	done
}

# A balancer whose lbsync cannot leave stays a member while its pod exists, and is forgotten when that is deleted by force.
balancer_deleted_by_force() {
	has 2 ' reports ' balancers
	has 0 ' silent ' balancers
	gone=$(ask balancers | grep -m1 ' reports ' | cut -d. -f1)
	lbsync_of "$gone" | xargs kill -STOP
	has 1 "^$gone.* silent " balancers
	kubectl delete pod "$gone" --force --grace-period 0
	has 0 "^$gone" balancers
	kubectl logs deployment/r-rollcall-forget | grep "forgotten.*$gone"
	rolled
	has 2 ' reports ' balancers
	ask applied /frontends/outside
}

# The policy lets in the chart's own pods, and no stranger.
policy_and_backup() {
	kubectl create job r-rollcall-backup-now --from cronjob/r-rollcall-backup
	echo "{apiVersion: v1, kind: Pod, metadata: {name: stranger}, spec: {restartPolicy: Never, $pod, image: 'registry.example.com/rollcall:new',
	  args: [healthcheck, '--url=https://r-rollcall:4001/livez']}]}}" | apply
	helm test r
	kubectl wait job/r-rollcall-backup-now --for=condition=Complete --timeout 1m
	[ -z "$(kubectl get job r-rollcall-backup-now -o jsonpath='{.status.failed}')" ]
	kubectl wait pod/stranger --for=jsonpath='{.status.phase}'=Failed
}

# Its name is a number, and lbsync writes all of HAProxy's configuration.
second_release() {
	helm install 1234 "$CHART" -f values.yaml --set image.tag=new,balancer.image.tag=new,replicaCount=1,balancer.replicaCount=1 --set-json \
		'balancer.lbsync.extraConfig.haproxy=[{"config":"/run/rollcall/haproxy.cfg","bind":":8080","services":["frontends"],"runtime_socket":"/run/rollcall/admin.sock","master_socket":"/run/rollcall/master.sock","check":["haproxy","-c","-f","{file}"]}]'
	registry set /frontends/second "$OUTSIDE" --endpoints http://rollcall-1234:4001 --rounds 30
	rolled
	curl -f --retry 5 --retry-all-errors http://rollcall-1234-balancer
	has 0 second ls /frontends
	helm uninstall 1234
}

restore() {
	kubectl scale statefulset r-rollcall --replicas 0
	kubectl wait pod -l app.kubernetes.io/component=node --for=delete --timeout 2m
	rm -r disks/default-data-r-*/*
	echo "{apiVersion: v1, kind: Pod, metadata: {name: restore}, spec: {restartPolicy: Never, $pod, image: 'registry.example.com/rollcall:new',
	  args: [restore, '/b/$(ls disks/default-r-rollcall-backup-* | tail -1)', --data-dir=/d], volumeMounts: [{name: b, mountPath: /b}, {name: d, mountPath: /d}]}],
	  volumes: [{name: b, persistentVolumeClaim: {claimName: r-rollcall-backup}}, {name: d, persistentVolumeClaim: {claimName: data-r-rollcall-0}}]}}" | apply
	kubectl wait pod/restore --for=jsonpath='{.status.phase}'=Succeeded --timeout 1m
	kubectl scale statefulset r-rollcall --replicas 3
	rolled
	has 1 db1 get /config/db
}

reinstall() {
	helm get values r -o yaml >last.yaml
	helm uninstall r --wait --cascade foreground
	helm install r "$CHART" -f last.yaml --wait
	has 1 db1 get /config/db
	serves 3
}
