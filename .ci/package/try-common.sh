# For the scripts that try a package inside of a booted Debian (see .ci/try-package), which read this file. The first thing
# that is wrong ends them.
# shellcheck shell=sh
set -eux
keys=http://127.0.0.1:4001/v2/keys
node=rollcall-registry.service
lbsync=rollcall-lbsync.service
settings=/etc/rollcall/registry.yaml
variables=/etc/default/rollcall-registry

# "! command" would not end the script.
refused() { if "$@"; then exit 1; fi; }

# eventually SECONDS COMMAND... tries it every second.
eventually() {
	tries=$1
	shift
	until "$@"; do
		tries=$((tries - 1))
		[ $tries -gt 0 ]
		sleep 1
	done
}

has() { curl -fsS "$1" | grep -q "$2"; }
pid() { systemctl show -P MainPID "$1"; }
says() { systemctl show -P StatusText "$1" | grep -q "^$2"; }
is_file() { [ "$(stat -c '%a %U:%G' "$2")" = "$1" ]; }

# The documents that the program and its units name are installed, and their links work.
documents_installed() {
	doc=/usr/share/doc/rollcall
	is_file "755 root:root" $doc/docs
	is_file "644 root:root" $doc/docs/systemd/$node
	for name in README.md examples/lbsync.yaml examples/access.yaml \
		$(grep -aoh 'docs/[a-z/-]*\.md' /usr/bin/registry /usr/lib/systemd/system/rollcall-* $settings | sort -u); do
		is_file "644 root:root" "$doc/$name"
	done
	for page in "$doc"/README.md "$doc"/docs/*.md "$doc"/docs/*/*.md; do
		grep -o ']([^):#]*[)#]' "$page" | sed 's/^..//; s/.$//' | while read -r link; do
			[ -e "${page%/*}/$link" ]
		done
	done
}

# check_refuses LINE REASON: with this line in the packaged file, a check without flags fails, as the service would.
check_refuses() {
	cp $settings /root/good
	echo "$1" >>$settings
	refused registry serve --check-config 2>/root/check
	cp /root/good $settings
	grep -q "$2" /root/check
}

# A check by root has the file, the variables, the user and the sandbox of the service.
check_is_like_service() {
	registry serve --check-config 2>&1 | grep -q "^Using $settings, as $node does"
	(umask 077 && head -c 32 /dev/urandom | base64 >/etc/rollcall/try.keys)
	gossip=$(printf 'gossip_listen: 127.0.0.1:7946\ngossip_key_file: /etc/rollcall/try.keys')
	check_refuses "$gossip" 'cannot read /etc/rollcall/try.keys'
	check_refuses 'audit_log: /var/log/audit.log' ProtectSystem
	rm /etc/rollcall/try.keys
	echo ROLLCALL_MAX_DEPTH=0 >$variables
	check_refuses '' ROLLCALL_MAX_DEPTH
	rm $variables
}

# completes NAME: bash completes the program under this name, and zsh and fish have a file for it.
completes() {
	completed=$(bash -c '. /usr/share/bash-completion/bash_completion; _completion_loader "$0"
		COMP_LINE="$0 serve --check-" COMP_POINT=23 COMP_WORDS=("$0" serve --check-) COMP_CWORD=2
		"__start_$0"; echo "${COMPREPLY[@]}"' "$1")
	[ "$completed" = --check-config ]
	grep -qx "#compdef $1" /usr/share/zsh/*/"_$1"
	grep -q "^complete -c $1 " "/usr/share/fish/vendor_completions.d/$1.fish"
}

# Installed: files have their modes and owners, manual and completions work, there is a user, and nothing runs.
installed() {
	is_file "755 root:root" /usr/bin/registry
	is_file "644 root:root" $settings
	is_file "644 root:root" /usr/lib/systemd/system/$node
	is_file "644 root:root" /usr/lib/systemd/system/$lbsync
	is_file "755 root:root" /usr/bin/rollcall-https
	[ "$(systemctl is-enabled rollcall-https-renew.timer rollcall-https-sync.timer | xargs)" = "disabled disabled" ]
	getent passwd rollcall | grep -q ':/var/lib/rollcall:/usr/sbin/nologin$'
	[ "$(systemctl is-active $node $lbsync | sort -u)" = inactive ]
	[ "$(systemctl is-enabled $node $lbsync | sort -u)" = disabled ]
	registry serve --check-config --config $settings
	documents_installed
	check_is_like_service
	lexgrog /usr/share/man/man1/registry*.1.gz
	[ -z "$(man --warnings -l /usr/share/man/man1/registry-serve.1.gz 2>&1 >/dev/null)" ]
	completes registry
	completes rollcall
	[ "$(readlink /usr/bin/rollcall)" = registry ]
	[ "$(rollcall version)" = "$(registry version)" ]
	rollcall serve --check-config 2>&1 | grep -q "^Using $settings, as $node does"
	man rollcall | grep -q 'A service registry for load balancers'
}

# Started: systemd waits for READY=1, then it serves, as its own user and with what the unit allows.
node_starts() {
	systemctl enable --now $node
	curl -fsS $keys/a -XPUT -d value=kept
	eventually 30 says $node 'serving 127.0.0.1:4001: 1 key'
	is_file "750 rollcall:rollcall" /var/lib/rollcall/registry
	[ "$(stat -c %U "/proc/$(pid $node)")" = rollcall ]
}

# A stuck process is killed by the watchdog and started again.
watchdog_acts() {
	before=$(pid $node)
	kill -STOP "$before"
	eventually 90 sh -c "[ \$(systemctl show -P NRestarts $node) = 1 ]"
	eventually 30 has $keys/a '"value":"kept"'
	[ "$(pid $node)" != "$before" ]
}

# upgrade_waits FILE LINE REASON COMMAND... upgrades while the settings are wrong, by a line in a file: what runs goes on, and
# the reason is told.
upgrade_waits() {
	before=$(pid $node) file=$1 reason=$3
	touch "$file"
	cp "$file" /root/good
	echo "$2" >>"$file"
	shift 3
	"$@" >/root/upgrade 2>&1
	grep -q "$reason" /root/upgrade
	grep -q "^rollcall: $node is not restarted" /root/upgrade
	[ "$(pid $node)" = "$before" ]
	cp /root/good "$file"
}
