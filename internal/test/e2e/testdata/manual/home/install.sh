# Installs what the package would, and the application. All machines share one copy of the program.
set -eu
touch /usr/bin/registry
echo '/root/registry /usr/bin/registry none bind' >>/etc/fstab
mount --bind /root/registry /usr/bin/registry
cp ./*.service /usr/lib/systemd/system/
cp rollcall.sysusers /usr/lib/sysusers.d/rollcall.conf
install -D -m 644 registry.yaml /usr/share/rollcall/registry.yaml
mkdir -p /etc/rollcall/register.d
sh postinst configure ''

# These keep HAProxy small and quick to start.
sed -i 's/^global$/&\n\tmaxconn 2000\n\thttpclient.ssl.verify none/' /etc/haproxy/haproxy.cfg
