// Package config reads lbsync.yaml: its types, their defaults, and what makes a file wrong, each fault with its line.
//
// The package knows no balancer. Each has a [Section] of the file, which it decodes into its own type and validates itself.
package config

import (
	"cmp"
	"fmt"
	"regexp"

	"rollcall/internal/base/yamlfile"
	"rollcall/internal/model/route"
	"rollcall/lbsync/guard"
)

// Config is the content of lbsync.yaml.
type Config struct {
	// Endpoints are the URLs of registry nodes, in order of preference. At least one.
	Endpoints []string `yaml:"endpoints"`
	// TLS holds the files for endpoints that are https.
	TLS TLS `yaml:"tls"`
	// TokenFile holds the token for endpoints that ask who calls; empty is none. It is read for each request.
	TokenFile string `yaml:"token_file"`
	// Name is this instance's name in what it reports, of letters, digits, '.', '_' and '-'; empty is the host's name.
	Name string `yaml:"name"`
	// Listen is HOST:PORT for /status, /metrics, /livez, /readyz and the feeds; empty is off. This package only checks it.
	Listen string `yaml:"listen"`
	// ListenTLS has clients of Listen use https. This package only checks it.
	ListenTLS ListenTLS `yaml:"listen_tls"`
	// StateDir is the directory in which the last good pools and files are kept; empty keeps the pools beside each
	// balancer's file.
	StateDir string `yaml:"state_dir"`
	// DefaultStateDir replaces an empty StateDir for the state that has no place beside a balancer's file. Pools and member IDs stay
	// there, where every release looks for them.
	DefaultStateDir string `yaml:"-"`
	// Report is the directory of the registry under which the instance reports what is served, with a TTL; empty is
	// /_lbsync, "none" is off.
	Report string `yaml:"report"`
	// Timing holds the delays.
	Timing Timing `yaml:"timing"`
	// Services are the pools by name. Names are written into the balancers' files, so they are lower-case letters,
	// digits, '_' and '-', and begin with a letter.
	Services map[string]Service `yaml:"services"`
	// Routes say which domains and services can be published. Without them lbsync ignores the registry's routes.
	Routes route.Limits `yaml:"routes"`
	// HTTPS says whether to install the certificates for visitors. By default only a joined load balancer does.
	HTTPS *bool `yaml:"https"`
	// Targets are the files to write, from the balancers' sections in their order. At least one, unless Listen serves the feeds.
	Targets []Target `yaml:"-"`
	// Unset are the keys that the file has without a value. They have their defaults.
	Unset []yamlfile.Unset `yaml:"-"`
	// Wildcards are the options that a new directory would get, by the file of each target, and under "" for the feeds. Expand sets them.
	Wildcards map[string]Service `yaml:"-"`
}

// SharedStateDir returns the directory for the state that belongs to no single balancer, such as routes and drains; empty for none.
func (c *Config) SharedStateDir() string { return cmp.Or(c.StateDir, c.DefaultStateDir) }

// TLS are the paths of PEM files for https endpoints.
type TLS struct {
	// CACert holds the certificates of the authorities to trust; empty trusts the system's.
	CACert string `yaml:"cacert"`
	// Cert and Key are what nodes get that ask for a certificate. Both are read again for each connection.
	Cert string `yaml:"cert"`
	Key  string `yaml:"key"`
}

// ListenTLS are the paths of PEM files for Listen. All are read again when they change.
type ListenTLS struct {
	// Cert is the certificate with its chain, and Key is its key. Both empty is plain HTTP.
	Cert string `yaml:"cert"`
	Key  string `yaml:"key"`
	// ClientCA holds authorities: clients need a certificate of one of them, but for probes and metrics. Empty asks for none.
	ClientCA string `yaml:"client_ca"`
}

// Service is where a pool comes from.
type Service struct {
	// Prefix is the directory of the registry that holds the service's entries. /services/* stands for many services, see
	// [Config.Expand].
	Prefix string `yaml:"prefix"`
	// Pattern is the name of the service of lbsync.yaml that stands for this one, see [Config.Expand]. It is empty for one that the
	// file names itself.
	Pattern string `yaml:"-"`
	// Covered is true if the file names the service, and targets have it only because they list a wildcard for its directory.
	Covered bool `yaml:"-"`
	// LeftOut says why a service that no target lists is missing from the targets, or from one of its wildcard's. [Config.Warn] logs it.
	LeftOut string `yaml:"-"`
	// Generated is true if "registry join" or the chart has created the file. The registry's settings override the lines that they write.
	Generated bool `yaml:"-"`
	// Port is for values that have none; 0 rejects those.
	Port uint16 `yaml:"port"`
	// HostNames allows values that are host names. lbsync resolves them itself. Off by default.
	HostNames bool `yaml:"host_names"`
	// RegistryNodes allows values that are addresses of the registry, for a service that balances its nodes. Off by default.
	RegistryNodes bool `yaml:"registry_nodes"`

	// Remote is a second site; nil is none.
	Remote *Remote `yaml:"remote"`

	// Balancing is how requests get to the servers.
	Balancing `yaml:",inline"`

	// MaxLoss is the share of the pool whose leases may run out within LossWindow before lbsync holds what follows, "15%"
	// by default. At least one host may always go. "100%" switches the protection off.
	MaxLoss *Percent `yaml:"max_loss"`
	// LossWindow is 30 s by default.
	LossWindow Duration `yaml:"loss_window"`
	// MaxHold is how long a host is held at most, 10 minutes by default; 0 is for ever.
	MaxHold *Duration `yaml:"max_hold"`
	// Probe is how held hosts are looked at: "tcp", the default, or "none".
	Probe string `yaml:"probe"`
	// FailOpen has the service use its registered hosts that still answer when none passes its checks. On by default, except with
	// mode tcp, disable-on-404 or a custom error page for 503.
	FailOpen *bool `yaml:"fail_open"`
	// OutlierDetection lowers the weight of a host that fails far more requests than the others; nil leaves that to the load balancer's key.
	OutlierDetection *bool `yaml:"outlier_detection"`
	// MaxUnavailable has the service fail open as soon as more than this share of the pool is out; one host may always be out. There
	// is no such limit by default. "100%" means that checks are always obeyed.
	MaxUnavailable *Percent `yaml:"max_unavailable"`
	// MinServers is how many hosts stay whatever expires, unless they are dead or removed on purpose. 0 by default.
	MinServers int `yaml:"min_servers"`
	// MaxServers is how many hosts the pool takes, 10,000 by default. Those that are in it stay when more come.
	MaxServers int `yaml:"max_servers"`
	// OnEmpty says what to do when no host would be left: "keep" the last ones, the default, use the "fallback"
	// servers, or really be "empty".
	OnEmpty guard.OnEmpty `yaml:"on_empty"`
	// Fallback are values, as entries have them, for OnEmpty "fallback".
	Fallback []string `yaml:"fallback"`
	// BadGrace is how long the last good value of an entry stands in for one that is rejected, 60 s by default; 0 is not at all.
	// For an empty value it stands in as long as the entry is there.
	BadGrace *Duration `yaml:"bad_grace"`
	// Damping keeps a host out for a while that came and went more than three times within a minute. On by default.
	Damping *bool `yaml:"damping"`
}

// Remote is the registry of a second site. Its hosts are backups.
type Remote struct {
	// Endpoints are the URLs of its nodes, in order of preference. At least one. [Config].TLS and TokenFile are for them, too.
	Endpoints []string `yaml:"endpoints"`
	// Prefix is the directory of the entries there; empty is that of the service.
	Prefix string `yaml:"prefix"`
	// Below makes the backups ordinary servers while fewer own hosts are alive, 1 by default.
	Below int `yaml:"below"`
}

// Timing are the delays of lbsync.yaml; what is not given has Timing's default.
type Timing struct {
	// Quiet is how long nothing more must change before a burst counts as over.
	Quiet Duration `yaml:"quiet"`
	// MaxDelay bounds the wait for that.
	MaxDelay Duration `yaml:"max_delay"`
	// Relist is how often everything is listed although nothing seems to have changed.
	Relist Duration `yaml:"relist"`
	// Drift is how often the running balancers are compared with what they should be.
	Drift Duration `yaml:"drift"`
}

// Pace bounds the reloads of one balancer.
type Pace struct {
	// MinGap is the shortest time from the end of a reload to the beginning of the next. Default 1 s, for nginx 400 ms.
	MinGap *Duration `yaml:"min_gap"`
	// PerMinute is how many reloads there may be within a minute. Default 60, for nginx 100.
	PerMinute int `yaml:"per_minute"`
	// Jitter is the longest random delay before a reload, so that a fleet does not reload at the same moment.
	Jitter *Duration `yaml:"jitter"`
}

// An Error is one fault of lbsync.yaml and its place.
type Error = yamlfile.Error

// An Option changes what [balancers.Parse] asks of a file.
type Option func(*Config)

// DefaultEndpoints are used when the file names none, which is an error otherwise.
func DefaultEndpoints(urls ...string) Option {
	return func(c *Config) {
		if len(c.Endpoints) == 0 {
			c.Endpoints = urls
		}
	}
}

// OverrideTLS has files that are not empty win over those of the file.
func OverrideTLS(files TLS) Option {
	return func(c *Config) {
		c.TLS.CACert = cmp.Or(files.CACert, c.TLS.CACert)
		c.TLS.Cert = cmp.Or(files.Cert, c.TLS.Cert)
		c.TLS.Key = cmp.Or(files.Key, c.TLS.Key)
	}
}

// OverrideTokenFile has a path that is not empty win over that of the file.
func OverrideTokenFile(path string) Option {
	return func(c *Config) { c.TokenFile = cmp.Or(path, c.TokenFile) }
}

// Load reads and checks a file, which may have the given sections. Unknown and repeated keys, wrong types and values that
// cannot work are errors; all faults of meaning are reported together, each as a *[Error].
func Load(path string, sections []Section, options ...Option) (*Config, error) {
	text, err := yamlfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("lbsync configuration: %w", err)
	}
	return Parse(path, text, sections, options...)
}

// Parse is Load for text in memory; name stands for the file in errors.
func Parse(name string, text []byte, sections []Section, options ...Option) (*Config, error) {
	doc, err := yamlfile.Parse(name, text)
	if err != nil {
		return nil, err
	}
	v := newValidator(name, doc.Body)
	var c Config
	if err := c.decode(doc, sections); err != nil {
		return nil, err
	}
	c.markGenerated(text)
	for _, option := range options {
		option(&c)
	}
	if err := v.config(&c, sections); err != nil {
		return nil, err
	}
	mayServeFeeds := c.Listen != "" && !setupHeader.Match(text)
	v.placeUnlisted(&c, mayServeFeeds)
	return &c, nil
}

var (
	// setupHeader matches the files of "registry join" and "registry lbsync init", whose listen is not meant for the feeds.
	setupHeader = regexp.MustCompile(`# Created by (?:Rollcall\s|"registry lbsync init")`)
	// generatedHeader matches the files into which "registry join" or the chart has written defaults. An import writes none.
	generatedHeader = regexp.MustCompile(`# Created by Rollcall\b`)
)

func (c *Config) markGenerated(text []byte) {
	isGenerated := generatedHeader.Match(text)
	for name, s := range c.Services {
		s.Generated = isGenerated
		c.Services[name] = s
	}
}
