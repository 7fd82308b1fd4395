#!/bin/sh
# Starts an ACME server on loopback that validates all names at vm3. It publishes root.pem, which also has the CA of chain.pem and key.pem.
set -eu

certify() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 "$@"; }
issue() { certify -CA own.pem -CAkey own.key -addext basicConstraints=CA:FALSE "$@"; }
certify -subj /CN=own -out own.pem -keyout own.key
issue -subj /CN=pebble -addext subjectAltName=IP:127.0.0.1 -out api.pem -keyout api.key
issue -subj /CN=preview -addext 'subjectAltName=DNS:*.preview.example.com' -out chain.pem -keyout key.pem

echo '{"pebble": {"listenAddress": "127.0.0.1:14000", "managementListenAddress": "127.0.0.1:15000",
	"certificate": "api.pem", "privateKey": "api.key", "httpPort": 80, "tlsPort": 443}}' >pebble.json
systemd-run pebble-challtestsrv -dns01 127.0.0.1:8053 -management 127.0.0.1:8055 -defaultIPv4 10.0.0.3 -defaultIPv6 '' \
	-http01 '' -https01 '' -tlsalpn01 ''
systemd-run -d -u ca -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_WFE_NONCEREJECT=0 -E PEBBLE_AUTHZREUSE=0 \
	pebble -config pebble.json -dnsserver 127.0.0.1:8053

curl -fsS --retry 30 --retry-delay 1 --retry-connrefused --cacert own.pem -o pebble.pem https://127.0.0.1:15000/roots/0
cat own.pem pebble.pem >/var/www/html/root.pem
systemctl start nginx
