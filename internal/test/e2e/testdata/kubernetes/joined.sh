# shellcheck shell=sh
# The steps of TestKubernetesJoined: docs/guides/kubernetes-pods.md, with the nodes vm1 and vm2, the host vm4 and the load balancer vm6.

ask() { vm 2 registry "$@"; }

# token ROLE creates one as the manual does.
token() { vm 2 sh -c "$(block guides/kubernetes-pods.md "role $1")" | grep -om1 "rc-$1-[-a-z0-9]*"; }

quick_start() {
	vm 1 registry init --cert-lifetime 2m >printed
	web_server 4
	vm 2 sh -c "$(grep rc-node printed)"
	vm 4 sh -c "$(grep rc-host printed)"
	vm 6 sh -c "$(grep rc-balancer printed)"
	certificate
	ask route set shop.example.com web --https no-redirect --wait 1m
	ask https set shop.crt shop.key --wait 1m
}

only_sync() {
	kubectl create namespace shop
	pods web
	manual guides/kubernetes-pods.md 'helm install' "s/rc-sync-\.\.\./$(token sync)/; s/10\.0\.0\./172.30.0.2/g"
	kubectl label namespace rollcall pod-security.kubernetes.io/enforce=restricted --warnings-as-errors
	manual guides/kubernetes-pods.md 'label service'
	has 1 . k get statefulset,deployment -o name
	soon has 3 '^(web-|vm4)' visit 9 172.30.0.26
}

balancer_joins() {
	k patch secret rollcall -p "{\"stringData\": {\"balancer-token\": \"$(token balancer)\"}}"
	publish_balancer --set balancer.enabled=true
	soon answered_by 3 '^(web-|vm4)'
}

# The token is not for this service.
other_service() {
	kubectl expose -n shop deployment web --name billing --port 8080 --labels rollcall.service=billing
	soon sh -c 'kubectl logs -n rollcall -l app.kubernetes.io/component=sync --tail -1 | grep "WARN.*billing"'
	has 0 billing ask ls -r /services
	kubectl delete service billing -n shop
}

# The sync and the load balancers outlive their first certificates, and the node that they joined at.
first_node_lost() {
	vm 1 off
	sleep 120
	pods_roll
	soon answered_by 3 '^(web-|vm4)'
}

only_balancer() {
	kubectl label service web -n shop rollcall.service-
	soon answered_by 1 ^vm4
	upgrade --set endpointSync.enabled=false
	ask applied web/vm4
}
