package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/model/dirs"
	"rollcall/internal/register/agent"
	"rollcall/internal/register/docker"
	"rollcall/internal/security/enroll"
)

// dockerRole joins a host whose entries are its labelled containers.
type dockerRole struct {
	agentRole
	// address is that of the engine, as in DOCKER_HOST.
	address  string
	wasSetUp bool
}

// file has a name that no service can have.
func (d *dockerRole) file() string { return d.etc("register.d/_docker.yaml") }

func (d *dockerRole) check(ctx context.Context) error {
	if d.opts.Port != 0 || d.opts.Check != "" || len(d.opts.RouteNames) > 0 {
		return errors.New("--docker takes ports, checks and routes from the labels of the containers; omit --port, --check and --route")
	}
	if d.opts.changesRequest() {
		return fmt.Errorf("--docker takes the Host header from the label rollcall.check_host, and others from check_header in %s; omit --check-host and --check-header", d.file())
	}
	d.address, d.wasSetUp = cmp.Or(os.Getenv("DOCKER_HOST"), docker.DefaultAddress), exists(d.file())
	if err := checkFlag(d.file(), "DOCKER_HOST", d.address); err != nil || d.NoStart {
		return err
	}
	_, _, err := d.containers(ctx, agent.Defaults())
	return err
}

// containers returns the services of those that run, and what is wrong with the labels of others.
func (d *dockerRole) containers(ctx context.Context, base agent.Settings) (services []agent.Settings, warning string, err error) {
	engine, err := docker.New(d.address, base, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, "", err
	}
	engine.AsJoined()
	if services, warning, err = engine.List(ctx); err != nil {
		err = fmt.Errorf("--docker: %w; start Docker, or name its socket in DOCKER_HOST", err)
	}
	return services, warning, err
}

func (d *dockerRole) files(answer *enroll.Answer) []file {
	files := []file{{path: d.file(), mode: publicMode, content: "# The containers of this host. After a change: systemctl restart rollcall-host. See docs/docker.md.\n" +
		setting("docker", d.address) + fastCheck + list("check_header", []string{forwardedHTTPS}) + "\n" + d.clusterSettings(answer)}}
	if d.Root == "" && exists("/etc/systemd/system") {
		files = append(files, file{path: "/etc/systemd/system/rollcall-host.service.d/rollcall-docker.conf", mode: publicMode, content: fmt.Sprintf(dockerDropIn, d.socketGroup())})
	}
	return files
}

const dockerDropIn = `# Written by "registry join --docker". The agent reads the engine's socket, and drains the containers before the engine stops.
[Unit]
After=docker.service podman.socket podman-restart.service

[Service]
SupplementaryGroups=%s
`

// socketGroup returns the group that may use the engine's socket, and nothing for a TCP address.
func (d *dockerRole) socketGroup() string {
	socket, isUnix := strings.CutPrefix(d.address, "unix://")
	if !isUnix {
		return ""
	}
	if info, err := os.Stat(socket); err == nil {
		return strconv.Itoa(int(info.Sys().(*syscall.Stat_t).Gid))
	}
	return "docker"
}

// fileSettings returns the settings that the agent gives to every container.
func (d *dockerRole) fileSettings() agent.Settings {
	content, _ := smallfile.Read(d.file()) // The agent reports a file that it cannot use.
	f, _ := parseServiceFile(string(content))
	s := agent.Defaults()
	s.Interface = f.Interface
	s.Check.Host = f.CheckHost
	s.Check.Headers = f.CheckHeaders
	return s
}

func (d *dockerRole) start(ctx context.Context) error {
	s := d.service()
	if !d.wasSetUp {
		if s.onChange = restart; d.hasUnit(ctx, s) {
			if err := systemctl(ctx, "daemon-reload"); err != nil {
				return err
			}
		}
	}
	d.warnOfLostServices()
	if err := d.machine.start(ctx, s); err != nil || d.NoStart {
		return err
	}
	id, _ := enroll.Joined(d.tls().Cert)
	d.say("Containers with the label rollcall.service=%s are registered while they run.", strings.Join(id.Services, " or "))
	containers, warning, err := d.containers(ctx, d.withCluster(d.fileSettings()))
	if warning != "" {
		d.say("Warning: %s", warning)
	}
	for _, c := range containers {
		if service := path.Base(path.Dir(c.Key)); !slices.Contains(id.Services, service) {
			d.say("Warning: %s is not registered. Join again with a token for %s.", dirs.HostName(c.Key), service)
		} else {
			advice := labelRemedies(d.file()).observe(&c.Check)
			err = errors.Join(err, d.awaitEntry(ctx, c, advice))
		}
	}
	return err
}
