package hint

const (
	rollback   = "That undoes a canary. After a rolling deploy, deploy the previous version; see docs/deploy.md."
	oneHost    = "The command takes one host, as vm4 or web/vm4."
	runsAgent  = `That runs the agent here. To set up a new host, use "registry join"; see docs/hosts.md.`
	printsJoin = "That prints the command to run on the new machine; see docs/quickstart.md."
	removeHost = "That stops its requests. To remove the host for good, see docs/hosts.md#remove-a-host."
	ownTools   = `Your own tools start and stop the application, between "registry drain" and "registry undrain"; see docs/deploy.md.`
	units      = "rollcall-host, rollcall-lbsync or rollcall-registry"
	daemons    = "Rollcall itself is run by systemctl, as " + units + "."
	logs       = `Rollcall logs to "journalctl -u" of ` + units + "; see docs/status.md#logs.\n" + accessLog + "\n" +
		`"registry why HOST" shows the history of a host.`
	accessLog = "The access log is on the load balancers; see docs/tasks.md."
	wholeSite = "To show a maintenance page for a whole site, see docs/tasks.md#show-a-maintenance-page."
	ownRule   = "That is a rule of your own on the load balancers; docs/tasks.md has the recipe."
	scale     = `Start or stop hosts with your own tools. Each new one runs "registry join"; see docs/guides/autoscaling.md.`
	notOurs   = "Rollcall does not run your application, so use your own tools for that; see docs/deploy.md."
	removals  = `"registry rm" takes a whole key, such as /config/db. To remove something else:
a host     see docs/hosts.md#remove-a-host
a domain   "registry route rm DOMAIN"
a machine  "registry machines revoke MACHINE"`
	additions = `a host            "registry token create --role host --service SERVICE"
a load balancer   "registry token create --role balancer"
a node            "registry token create --role node"
a domain          "registry route set DOMAIN SERVICE"
a key             "registry set KEY VALUE"`

	register = "register --key /services/SERVICE/{hostname} --value ADDRESS"
	addHost  = "token create --role host --service SERVICE"
)

// guesses are tried in order. In a pattern, a|b is either word, NAME is any word, and [NAME] may be missing. SERVICE can be a service's
// name, DOMAIN has a dot, and WORD is no absolute key. An existing command has its own name there, not an alias: "delete" is rm.
//
// A word goes into a command that changes something only if it is clear what it names. After "stop" it may be a service or a site,
// and a drain of such a name succeeds without effect.
var guesses = []struct{ pattern, command, note string }{
	// Hosts
	{"drain host|node HOST", "drain HOST", ""},
	{"undrain host|node HOST", "undrain HOST", ""},
	{"drain|cordon SERVICE HOST", "drain SERVICE/HOST", oneHost},
	{"undrain|uncordon SERVICE HOST", "undrain SERVICE/HOST", oneHost},
	{"applied|wait SERVICE HOST", "applied SERVICE/HOST", oneHost},
	{"why SERVICE HOST", "why SERVICE/HOST", oneHost},
	{"hosts|members drain [HOST]", "drain HOST", ""},
	{"hosts|members undrain [HOST]", "undrain HOST", ""},
	{"cordon [HOST]", "drain HOST", `"registry undrain HOST" ends that.`},
	{"uncordon [HOST]", "undrain HOST", ""},
	{"maint|maintenance", "", wholeSite + "\n" + `To take one host out of service, run "registry drain HOST".`},
	{"app maintenance|live", "", wholeSite},
	{"enable https|tls|ssl", "https enable EMAIL", ""},
	{"disable https|tls|ssl", "https disable", ""},
	{"stop|disable|down|pause", "drain HOST", "That takes one host out of service.\n" + wholeSite + "\n" + daemons},
	{"start|enable", "undrain HOST", "That puts a drained host back into service.\n" + daemons},
	{"register SERVICE NAME ADDRESS", "register --key /services/SERVICE/NAME --value ADDRESS", runsAgent},
	{"register SERVICE [ADDRESS]", register, runsAgent},
	{"hosts|service|services register [SERVICE]", register, runsAgent},
	{"service|services add|create [SERVICE]", addHost, printsJoin},
	{"add|create service [SERVICE]", addHost, printsJoin},
	{"hosts add|create", addHost, printsJoin},
	{"add|create host|server", addHost, printsJoin},
	{"deregister|unregister SERVICE HOST", "drain SERVICE/HOST", removeHost},
	{"service|services deregister [SERVICE] [HOST]", "drain SERVICE/HOST", removeHost},
	{"hosts rm|remove|delete [HOST]", "drain HOST", removeHost},
	{"rm host|pod|server HOST", "drain HOST", removeHost},
	{"service|services rm|remove|delete", "", "A service ends with its last host; see docs/hosts.md#remove-a-host.\n" +
		`"registry route rm DOMAIN" removes its route, and "registry service unset" a setting.`},

	// Lists and details
	{"doctor|check|diagnose|debug|details|cluster-info", "status", ""},
	{"get all", "status", ""},
	{"get|list|ls|show|catalog hosts|pods|endpoints SERVICE", "hosts SERVICE", ""},
	{"get|list|ls|show|catalog hosts|pods|endpoints", "hosts", ""},
	{"get|list|ls|show|catalog services|svc|deployments|apps", "services", ""},
	{"get|list|ls|show|catalog nodes|machines", "machines", `"registry members" lists only the registry's own nodes.`},
	{"get|list|ls|show routes|ingress|domains", "route ls", ""},
	{"get|list|ls|show certs|certificates", "https ls", ""},
	{"get|list|ls|show tokens", "token list", ""},
	{"get|list|ls|show balancers", "balancers", ""},
	{"ls|list SERVICE", "hosts SERVICE", `"registry services" lists the services, and "registry ls /" the keys.`},
	{"list", "hosts", `"registry services", "registry route ls" and "registry machines" list the rest.`},
	{"top|stats|list-units|apps", "services", ""},
	{"app details|containers", "hosts", ""},
	{"service ps [SERVICE]", "hosts SERVICE", ""},
	{"logs|log|monitor", "", logs},
	{"app|proxy|service|lbsync logs", "", logs},
	{"access-log|access-logs|accesslog|requests", "", accessLog},
	{"proxy reboot|restart|start|stop", "", `Use systemctl on the load balancer, for haproxy or nginx. "registry balancers" lists them.`},
	{"proxy", "balancers", ""},
	{"operator|raft", "members", ""},
	{"describe|inspect|show|get service|svc SERVICE", "service show SERVICE", ""},
	{"describe|inspect|show|get host|pod|node HOST", "why HOST", ""},
	{"describe|inspect SERVICE", "why SERVICE", `If SERVICE is a service, run "registry hosts SERVICE".`},
	{"rollout|service status [SERVICE]", "hosts SERVICE", `"registry applied HOST" waits until a host gets requests.`},
	{"status|is-active|show SERVICE", "hosts SERVICE", `If SERVICE is a host, run "registry why SERVICE".`},
	{"audit", "", `Each node writes its own audit log; see --audit-log in "registry serve --help".`},
	{"metrics|alerts|prometheus", "", "Prometheus scrapes each machine; see docs/status.md#metrics-and-alerts."},
	{"dashboard|web|open", "ui", ""},
	{"commands", "help all", ""},

	// Deploys, routes and certificates
	{"rollback", "route set NAME SERVICE", rollback},
	{"rollout undo", "route set NAME SERVICE", rollback},
	{"service rollback", "route set NAME SERVICE", rollback},
	{"canary|weight|split", "route set NAME blue=90 green=10", "That splits the clients between two services; see docs/canary.md."},
	{"restart|reload", "", ownTools + "\n" + daemons},
	{"exec|ssh|console|shell|build|releases|env|secrets", "", notOurs},
	{"app exec", "", notOurs},
	{"deploy|redeploy|rollout|apply|app", "", ownTools},
	{"scale", "", scale},
	{"ps|hosts|service scale", "", scale},
	{"create|add route|ingress|domain [NAME] [SERVICE]", "route set NAME SERVICE", ""},
	{"domain|domains add|set [NAME] [SERVICE]", "route set NAME SERVICE", ""},
	{"domain|domains rm|remove|delete [NAME]", "route rm NAME", ""},
	{"domain|domains", "route ls", `"registry route set DOMAIN SERVICE" adds a domain; see docs/routes.md.`},
	{"rm route|ingress|domain NAME", "route rm NAME", ""},
	{"route show|get|describe|status", "route ls", `"registry why URL" shows where a request goes.`},
	{"route DOMAIN [SERVICE]", "route set DOMAIN SERVICE", ""},
	{"cert|certs|certificate|certificates|tls|ssl renew [NAME]", "https renew NAME", ""},
	{"cert|certs|certificate|certificates|tls|ssl auto|enable|on", "https enable EMAIL", `"registry https disable" ends that.`},
	{"cert|certs|certificate|certificates|tls|ssl add|create|issue", "https add NAME", // The next word may be a file.
		`That orders a certificate. "registry https set CHAIN KEY" uploads your own.`},
	{"cert|certs|certificate|certificates|tls|ssl", "https ls", `"registry machines" lists the certificates of the cluster's own machines.`},
	{"https DOMAIN", "https enable EMAIL", "That gets a certificate for the domain of each route; see docs/https.md."},
	{"redirect|redirects|www|block|ban|deny|hsts|header|headers|basic-auth|password|limit|rules", "", ownRule},

	// The cluster
	{"setup|bootstrap|install|up", "init", `Further machines run "registry join"; see docs/quickstart.md.`},
	{"members add|create", "token create --role node", printsJoin},
	{"add|create node", "token create --role node", printsJoin},
	{"balancers add|create", "token create --role balancer", printsJoin},
	{"add|create balancer|lb", "token create --role balancer", printsJoin},
	{"machines add|create", "token create --role ROLE", printsJoin},
	{"leave [NAME]", "machines revoke NAME", `Run that on a node, after "systemctl disable --now" of the machine's ` + units + "."},
	{"machines remove|forget [NAME]", "machines revoke NAME", ""},
	{"rm machine|node NAME", "machines revoke NAME", "Stop it first; see docs/access.md#remove-a-machine."},
	{"force-leave [NAME]", "members --forget NAME", ""},
	{
		"members rm|remove|delete|forget [NAME]", "members --forget NAME",
		"That is for a node that has crashed. One that you stop leaves by itself; see docs/guides/cluster.md.",
	},
	{
		"balancers rm|remove|delete|forget [NAME]", "balancers --forget NAME",
		"That is for one that is silent. To stop one that runs, see docs/guides/load-balancers.md#remove-a-load-balancer.",
	},
	{"whoami", "token list", "A token begins with its role and its ID."},
	{"acl token list", "token list", ""},
	{"acl|login|auth", "token create --role ROLE", "Run that on a node, and set ROLLCALL_TOKEN to the result; see docs/access.md."},
	{"create|add token", "token create --role ROLE", ""},
	{"token new|add|generate", "token create --role ROLE", ""},
	{"config view|show|list", "config", ""},
	{"config set|unset|get", "service set --help", "That lists the settings of a service. A node's are in docs/reference/configuration.md."},
	{"validate", "serve --check-config", `For a load balancer, use "registry lbsync --check-config".`},
	{"lbsync reload|restart", "", `Run "systemctl reload rollcall-lbsync".`},
	{"upgrade", "", "Install the new package on one machine after another; see docs/upgrade.md."},
	{"uninstall", "", "Purge the package, on the load balancers first; see docs/upgrade.md#uninstall."},

	// Keys
	{"kv get [KEY]", "get KEY", ""},
	{"kv put|set [KEY]", "set KEY VALUE", ""}, // The value may be a secret.
	{"kv delete|del|rm [KEY]", "rm KEY", ""},
	{"snapshot save [FILE]", "backup FILE", ""},
	{"snapshot restore [FILE]", "restore FILE --data-dir DIR", "See docs/backup.md."},

	// These would hide rows above.
	{"services list|ls", "services", ""},
	{"services show [SERVICE]", "service show SERVICE", ""},
	{"services set|unset", "service --help", ""},
	{"services SERVICE", "hosts SERVICE", ""},
	{"add", "", "The command depends on what you add:\n" + additions},
	{"rm SERVICE HOST", "drain SERVICE/HOST", removeHost},
	{"rm [WORD]", "", removals},
}
