# The shell of the steps.
set +e -o pipefail
export SYSTEMCTL_SKIP_SYSV=1

# await PATTERN COMMAND... repeats a command for up to a minute, until its output matches.
await() {
	local deadline=$((SECONDS + 60))
	until [[ $("${@:2}" 2>&1) =~ $1 ]]; do
		((SECONDS < deadline)) || return 1
		sleep 0.5
	done
}

# look prints the JSON and the exit codes of the commands that show the cluster, as one object. Machines of one name are listed
# in the order of their random IDs, and whether the first node has an address depends on timing.
look() {
	local command output
	for command in status services hosts balancers members machines 'route ls'; do
		output=$(registry $command --json)
		echo "{\"${command% *}_exit\": $?, \"${command% *}\": ${output:-null}}"
	done | jq -cs 'add | (.machines | arrays) |= (sort_by(.role, .name, .joined) | del(.[] | select(.token == null).address))'
}

# visit SCHEME NAME prints the status code with which the load balancer vm3 answers.
visit() { curl -sS -o /dev/null -w '%{http_code}\n' --connect-to ::10.0.0.3: "$1://$2/"; }

# mask_issuer removes the random part from the name of Pebble's CA.
mask_issuer() { sed -E 's/(Pebble Intermediate CA) [0-9a-f]+/\1/g'; }
