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

# look prints the JSON and the exit codes of the commands that show the cluster, as one object.
look() {
	local command output separator='{'
	for command in status services hosts balancers members machines 'route ls'; do
		output=$(registry $command --json)
		output=${output/'"name":"vm1","address":"10.0.0.1"'/'"name":"vm1"'} # Whether the first node has one depends on timing.
		echo "$separator \"${command% *}_exit\": $?, \"${command% *}\": ${output:-null}"
		separator=,
	done
	echo '}'
}
