# shellcheck shell=sh
# What the steps that follow the manual share. They run in the folder of the cluster, and $REPOSITORY is this tree.

# block PAGE TEXT prints the first block of commands on a page that contains a text.
block() {
	awk -v text="$2" '
		/^```sh/ { open = 1; block = ""; next }
		/^```/ { if (open && index(block, text)) { found = 1; exit }; open = 0 }
		open { block = block $0 "\n" }
		END { printf "%s", found ? block : "echo the page has no such block >&2; false" }' "$REPOSITORY/docs/$1"
}

# manual PAGE TEXT [SED] runs that block, with its placeholders replaced.
manual() {
	ln -sfn "$REPOSITORY/charts" charts
	sh -exc "$(block "$1" "$2" | sed "${3:-}")"
}

vm() { "$REPOSITORY/.ci/kubernetes/vm" . "$@"; }
k() { kubectl -n rollcall "$@"; }
rolled() { for o in $(kubectl -n "$1" get statefulset,deployment -o name); do kubectl -n "$1" rollout status "$o" --timeout 5m; done; }
upgrade() {
	helm upgrade rollcall "$REPOSITORY/charts/rollcall" -n rollcall --reset-then-reuse-values "$@"
	rolled rollcall
}

# soon COMMAND repeats a command until it succeeds.
soon() {
	for _ in $(seq 120); do
		if "$@" >/dev/null 2>&1; then return 0; fi
		sleep 1
	done
	"$@"
}

# has NUMBER EXPRESSION COMMAND succeeds if so many lines of a command's output match. With 0, the command must succeed too.
has() (
	want=$1 expression=$2
	shift 2
	set +x
	output=$("$@" 2>&1) || [ "$want" != 0 ] || exit
	echo "$output"
	[ "$(echo "$output" | grep -Ec "$expression")" = "$want" ]
)

# publish SERVICE ADDRESS does the part of a cloud: it gives a Service its external address, as soon as it has the type LoadBalancer.
publish() {
	k wait "service/$1" --for=jsonpath='{.spec.type}'=LoadBalancer --timeout 2m
	k patch "service/$1" --subresource status -p "{\"status\": {\"loadBalancer\": {\"ingress\": [{\"ip\": \"$2\"}]}}}"
}

# pods NAME runs two web servers with a Service in the namespace shop. Without a CPU request, a busy machine stalls them for seconds.
pods() {
	kubectl apply -n shop -f - <<-END
		---
		{apiVersion: apps/v1, kind: Deployment, metadata: {name: $1}, spec: {replicas: 2, selector: {matchLabels: {app: $1}},
		  template: {metadata: {labels: {app: $1}}, spec: {containers: [{name: c, image: 'registry.example.com/web:1',
		  resources: {requests: {cpu: 50m}},
		  readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}, lifecycle: {preStop: {sleep: {seconds: 5}}}}]}}}}
	END
	kubectl expose -n shop deployment "$1" --port 8080
	rolled shop
}

web_server() { vm "$1" setsid -f images/web/web >/dev/null 2>&1; }

# visit VM BALANCER prints the hosts that answer 40 requests from different addresses.
visit() {
	# shellcheck disable=SC2016 # The machine's shell expands them.
	vm "$1" sh -c 'for n in $(seq 100 139); do
		ip address replace "172.30.0.$n/32" dev lo
		curl -fsS -m 5 --interface "172.30.0.$n" -H "Host: shop.example.com" "$0"
		echo
	done' "$2" | sort -u
}

# answered_by NUMBER EXPRESSION succeeds if both load balancers reach so many hosts, whose names all match.
answered_by() {
	for balancer in 172.31.0.80 172.30.0.26; do
		visit 9 "$balancer" >hosts
		has "$1" "$2" cat hosts && has "$1" '' cat hosts || return 1
	done
}

# Both load balancer pods run on the machine at which external addresses arrive, so that they see the visitors' addresses.
published='balancer.service.type=LoadBalancer,balancer.service.externalTrafficPolicy=Local,balancer.nodeSelector.kubernetes\.io/hostname=m1'
publish_balancer() {
	upgrade --set "$published,balancer.drainSeconds=3" "$@"
	publish rollcall-balancer 172.31.0.80
}

# certificate writes one for visitors.
certificate() {
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=shop -addext subjectAltName=DNS:shop.example.com \
		-keyout shop.key -out shop.crt
}

pods_roll() {
	kubectl rollout restart -n shop deployment
	rolled shop
}

chart_rolls() {
	k rollout restart statefulset,deployment
	rolled rollcall
	soon ask status
}

show() {
	kubectl get pods -A -o wide
	ask status
}

clean_up() {
	for n in 1 2 4 6 9; do vm "$n" off; done
	kubectl delete namespace shop rollcall --ignore-not-found
}
