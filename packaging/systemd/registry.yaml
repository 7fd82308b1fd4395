# Settings of a registry node (rollcall-registry.service). All keys: /usr/share/doc/rollcall/docs/configuration.md.
# "registry init" and "registry join" fill this file in. Check a change with "registry serve --check-config".

data_dir: /var/lib/rollcall/registry
listen: 127.0.0.1:4001
