package hint

const (
	rollback   = "That undoes a canary. After a rolling deploy, deploy the previous version; see docs/rolling-deploy.md."
	oneHost    = "The command takes one host, as NAME or SERVICE/NAME."
	newHost    = `That runs the agent here. To set up a new host, use "registry join"; see docs/hosts.md.`
	removeHost = `To remove the host for good, run "systemctl disable --now rollcall-host" on it; see docs/hosts.md.`
	ownTools   = `Your own tools start and stop the application, between "registry drain" and "registry undrain"; see docs/deploy.md.`
	units      = "rollcall-host, rollcall-lbsync or rollcall-registry"
	daemons    = "Rollcall itself is run by systemctl, as " + units + "."
	register   = "register --key /services/SERVICE/{hostname} --value ADDRESS"
)

// guesses are tried in order. In a pattern, a|b is either word, NAME is any word, and [NAME] may be missing.
// An existing command has its own name there, not an alias: "delete" is rm, and "node" is members.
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
	{"cordon|maint|maintenance [HOST]", "drain HOST", `"registry undrain" ends that.`},
	{"uncordon [HOST]", "undrain HOST", ""},
	{"stop|disable [HOST]", "drain HOST", daemons},
	{"start|enable HOST", "undrain HOST", daemons},
	{"register SERVICE NAME ADDRESS", "register --key /services/SERVICE/NAME --value ADDRESS", newHost},
	{"register SERVICE [ADDRESS]", register, newHost},
	{"hosts|service|services add|create|register [SERVICE] [ADDRESS]", register, newHost},
	{"service|services register", register, newHost},
	{"deregister|unregister SERVICE HOST", "drain SERVICE/HOST", removeHost},
	{"service|services deregister [SERVICE] [HOST]", "drain SERVICE/HOST", removeHost},
	{"hosts rm|remove|delete [HOST]", "drain HOST", removeHost},
	{"rm host|pod HOST", "drain HOST", removeHost},

	// Lists and details
	{"doctor|check|diagnose|debug|details|cluster-info", "status", ""},
	{"get all", "status", ""},
	{"get|list|ls|show|catalog hosts|pods|endpoints SERVICE", "hosts SERVICE", ""},
	{"get|list|show|catalog hosts|pods|endpoints", "hosts", ""},
	{"get|list|show|catalog services|svc|deployments", "services", ""},
	{"get|list|show|catalog nodes|machines", "machines", `"registry members" lists only the registry's own nodes.`},
	{"get|list|show routes|ingress", "route ls", ""},
	{"top|stats|list-units", "services", ""},
	{"app details|containers", "hosts", ""},
	{"proxy", "balancers", ""},
	{"operator|raft", "members", ""},
	{"describe|show|get service|svc SERVICE", "service show SERVICE", ""},
	{"describe|show|get host|pod|node HOST", "why HOST", ""},
	{"rollout|service status [SERVICE]", "hosts SERVICE", `"registry applied HOST" waits until a host gets requests.`},
	{"status|is-active|show SERVICE", "hosts SERVICE", `For one host, use "registry why HOST".`},
	{"logs|log|monitor [HOST]", "why HOST", `The logs are in "journalctl -u" of ` + units + "."},
	{"audit", "", `Each node writes its own audit log; see --audit-log in "registry serve --help".`},
	{"dashboard|web|open", "ui", ""},

	// Deploys, routes and certificates
	{"rollback", "route set NAME SERVICE", rollback},
	{"rollout undo", "route set NAME SERVICE", rollback},
	{"restart|reload", "", ownTools + "\n" + daemons},
	{"deploy|redeploy|rollout|apply|app", "", ownTools},
	{"scale", "", `Start or stop hosts with your own tools. Each new one runs "registry join"; see docs/autoscaling.md.`},
	{"create|add route|ingress [NAME] [SERVICE]", "route set NAME SERVICE", ""},
	{"rm route|ingress NAME", "route rm NAME", ""},
	{"route show|get|describe|status", "route ls", `"registry why URL" shows where a request goes.`},
	{"cert|certs|certificate|certificates|tls|ssl renew [NAME]", "https renew NAME", ""},
	{"cert|certs|certificate|certificates|tls|ssl add|create|issue [NAME]", "https add NAME", ""},
	{"cert|certs|certificate|certificates|tls|ssl", "https ls", `"registry machines" lists the certificates of the cluster's own machines.`},

	// The cluster
	{"setup|bootstrap|install", "init", `Further machines run "registry join"; see docs/quickstart.md.`},
	{"leave [NAME]", "machines revoke NAME", `Run that on a node, after "systemctl disable --now" of the machine's ` + units + "."},
	{"machines remove|forget [NAME]", "machines revoke NAME", ""},
	{"force-leave [NAME]", "members --forget NAME", ""},
	{"members rm|remove|delete|forget [NAME]", "members --forget NAME", "Stop the node first; see docs/cluster.md."},
	{"balancers rm|remove|delete|forget [NAME]", "balancers --forget NAME", "Stop the load balancer first; see docs/lbsync.md."},
	{"whoami", "token list", "A token begins with its role and its ID."},
	{"acl token list", "token list", ""},
	{"acl|login|auth", "token create --role ROLE", "Run that on a node, and set ROLLCALL_TOKEN to the result; see docs/access.md."},
	{"create token", "token create --role ROLE", ""},
	{"token new|add|generate", "token create --role ROLE", ""},
	{"config view|show|list", "config", ""},
	{"validate", "serve --check-config", `For a load balancer, use "registry lbsync --check-config".`},
	{"lbsync reload|restart", "", `Run "systemctl reload rollcall-lbsync".`},
	{"upgrade", "", "Install the new package on one machine after another; see docs/upgrade.md."},
	{"uninstall", "", "Purge the package, on the load balancers first; see docs/install.md."},

	// Keys
	{"kv get [KEY]", "get KEY", ""},
	{"kv put|set [KEY]", "set KEY VALUE", ""}, // The value may be a secret.
	{"kv delete|del|rm [KEY]", "rm KEY", ""},
	{"snapshot save [FILE]", "backup FILE", ""},
	{"snapshot restore [FILE]", "restore FILE --data-dir DIR", "See docs/backup.md."},

	// These would hide rows above.
	{"services list|ls", "services", ""},
	{"services show [SERVICE]", "service show SERVICE", ""},
	{"services set|unset|rm|remove|delete", "service --help", ""},
	{"services SERVICE", "hosts SERVICE", ""},
}
