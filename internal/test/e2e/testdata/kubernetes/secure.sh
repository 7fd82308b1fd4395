# shellcheck shell=sh
# The steps of TestKubernetesSecure: docs/guides/kubernetes.md, with the host vm4 and the load balancer vm6.

ask() { k exec rollcall-0 -- /registry "$@"; }

install() {
	kubectl create namespace shop
	pods web
	manual guides/kubernetes.md 'helm install'
	kubectl label namespace rollcall pod-security.kubernetes.io/enforce=restricted --warnings-as-errors
}

# The default service has no host yet, which is no outage.
only_routes() {
	kubectl expose -n shop deployment web --name api --port 8080 --labels rollcall.service=api
	soon ask route set api.example.com api --wait 10s
	soon ask status
	ask route rm api.example.com
	kubectl delete service api -n shop
}

pods_register() {
	manual guides/kubernetes.md 'label service'
	soon curl -f http://rollcall-balancer.rollcall
	soon manual guides/kubernetes.md 'registry status'
}

machines_join() {
	publish_balancer --set cluster.certLifetime=3m
	publish rollcall 172.31.0.1 &
	manual guides/kubernetes.md cluster.address >printed
	for n in 4 6; do echo 172.31.0.1 rollcall.example.com | vm "$n" tee -a /etc/hosts; done
	web_server 4
	vm 4 sh -c "$(tail -1 printed)"
	vm 6 sh -c "$(ask token create --role balancer)"
	vm 4 cat /var/lib/rollcall/host/cert.pem >first-host.pem
	vm 6 cat /var/lib/rollcall/balancer/cert.pem >first-balancer.pem
	has 1 172.30.0.24:8080 ask get /services/web/vm4
	soon answered_by 3 '^(web-|vm4)'
}

# An administrator outside uses the same address.
https() {
	certificate
	ask token create --role admin >admin.token
	ask route set shop.example.com web --https no-redirect --wait 1m
	vm 4 registry https set shop.crt shop.key --wait 1m --token-file admin.token
	vm 4 registry status
}

settings() {
	ask service set web --sticky cookie --wait 1m
	for balancer in 172.31.0.80 172.30.0.26; do has 1 '^set-cookie' vm 9 curl -si "$balancer"; done
	ask service set web --sticky none --wait 1m
}

vm_drains() {
	vm 4 registry drain web/vm4 --wait 1m --token-file admin.token
	answered_by 2 ^web-
	vm 4 registry undrain web/vm4 --wait 1m --token-file admin.token
	answered_by 3 '^(web-|vm4)'
}

canary() {
	kubectl label service web -n shop rollcall.service=canary --overwrite
	soon answered_by 1 ^vm4
	ask route set shop.example.com web=50 canary=50 --wait 1m
	answered_by 3 '^(web-|vm4)'
	ask route set shop.example.com canary --wait 1m
	answered_by 2 ^web-
	ask route set shop.example.com web=50 canary=50 --wait 1m
}

node_and_volume_lost() {
	ask set /creds/db swordfish
	k delete pvc data-rollcall-0 --wait=false
	pkill -KILL -f '^/registry serve --name=rollcall-0 .*--cluster-id=rollcall/rollcall' # The steps see only this cluster's processes.
	k delete pod rollcall-0 --force --grace-period 0
	pods_roll
	rolled rollcall
	has 1 swordfish ask get /creds/db
	has 3 'rollcall-[0-9] ' ask machines
	soon ask status
	answered_by 3 '^(web-|vm4)'
}

# The certificates of the joins and of a running node expire, and all still works.
certificates_renew() {
	openssl s_client -connect rollcall-1.rollcall-headless.rollcall:4001 </dev/null | openssl x509 >first-node.pem
	for first in first-*.pem; do
		while openssl x509 -in "$first" -checkend 0 >/dev/null; do sleep 5; done
	done
	k exec rollcall-1 -- /registry status
	vm 4 registry status
	vm 6 registry status
	has 5 online ask machines
}

# The pod reaches the nodes, trusts their CA, and has the token of its own service account.
stranger() {
	kubectl create configmap rollcall-ca -n shop --from-literal="ca.pem=$(vm 4 cat /etc/rollcall/ca.pem)"
	kubectl apply -n shop -f - <<-END
		---
		{apiVersion: v1, kind: Pod, metadata: {name: stranger}, spec: {terminationGracePeriodSeconds: 0,
		  containers: [{name: c, image: 'registry.example.com/rollcall-balancer:1.2.3', command: [sleep, '999'],
		  volumeMounts: [{name: v, mountPath: /v}]}], volumes: [{name: v, projected: {sources: [{configMap: {name: rollcall-ca}},
		  {serviceAccountToken: {audience: rollcall, path: token}}]}}]}}
	END
	kubectl wait -n shop pod/stranger --for=condition=Ready --timeout 1m
	for token in '' /v/token /var/run/secrets/kubernetes.io/serviceaccount/token; do
		for command in 'ls /' 'get /services/web/vm4' 'get /creds/db' 'set /services/web/x 172.30.0.29:80' 'rm /services/web/vm4'; do
			has 1 '^Error:  110:' kubectl exec -n shop stranger -- \
				sh -c "registry $command --endpoints https://rollcall.rollcall:4001 --cacert /v/ca.pem --token-file=$token"
		done
	done
}

forgotten_values() {
	has 1 'would lose its CA' helm upgrade rollcall "$REPOSITORY/charts/rollcall" -n rollcall --set image.tag=1.2.4
	helm template rollcall "$REPOSITORY/charts/rollcall" -n rollcall -s templates/statefulset.yaml >open.yaml
	has 1 'updates to statefulset spec .* are forbidden' k replace -f open.yaml --dry-run=server
	has 1 'field is immutable' sh -c 'registry init --print-secret rollcall | kubectl apply -n rollcall -f -'
}

# The machines move from the name to the IP address.
new_address() {
	has 1 'would cut off the machines' upgrade --set cluster.address=172.31.0.1
	upgrade --set 'cluster.address={172.31.0.1,rollcall.example.com}'
	soon vm 4 grep 172.31.0.1 /var/lib/rollcall/host/endpoints
	soon vm 6 grep 172.31.0.1 /var/lib/rollcall/balancer/endpoints
	upgrade --set cluster.address=172.31.0.1
	pods_roll
	soon vm 4 registry status
	soon answered_by 3 '^(web-|vm4)'
}

new_version() {
	manual guides/kubernetes.md image.tag=1.2.4
	has 0 :1.2.3 k get statefulset,deployment -o wide
	soon ask status
}

restore() {
	manual guides/kubernetes.md 'backup -'
	ask rm /creds/db
	manual guides/kubernetes.md 'registry restore'
	rolled rollcall
	has 1 swordfish ask get /creds/db
	soon ask status
}

backup_and_test() {
	upgrade --set backup.enabled=true,replicaCount=2
	k create job rollcall-backup-now --from cronjob/rollcall-backup
	helm test rollcall -n rollcall
	k wait job/rollcall-backup-now --for=condition=Complete --timeout 1m
	soon ask status
	has 0 rollcall-2 ask status
}
