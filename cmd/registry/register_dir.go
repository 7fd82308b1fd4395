package main

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"rollcall/internal/base/faults"
	"rollcall/internal/base/yamlfile"
	"rollcall/internal/cli/settings"
	"rollcall/internal/register/agent"
)

// load returns the settings of all services: that of the command line, if it names one, and those of the directory. A faulty file is
// logged, and its service stays as it was. That is an error only if no service is left.
func (f *registerFlags) load(log *slog.Logger) ([]agent.Settings, error) {
	var all []agent.Settings
	if f.dir == "" && !f.docker || f.Key != "" {
		if err := f.Validate(); err != nil {
			return nil, err
		}
		all = append(all, f.Settings)
	}
	f.invalid = nil
	paths, err := f.files(log)
	if err != nil {
		f.invalid = []invalidFile{{f.dir, err}}
		return nil, fmt.Errorf("--dir: %w", err)
	}
	isTaken := func(file serviceFile) bool {
		return slices.ContainsFunc(all, func(s agent.Settings) bool { return s.Key == file.Key })
	}
	loaded := map[string]serviceFile{}
	for _, path := range paths {
		file, err := f.readFile(path)
		if err == nil && isTaken(file) {
			err = fmt.Errorf("%s: duplicate key %s: another service uses it", path, file.Key)
		}
		if err != nil {
			f.invalid = append(f.invalid, invalidFile{path, err})
			file = f.lastGood(path)
		}
		switch {
		case file.engine != "":
			f.engine = file.engine
			f.engineBase = file.Settings
			loaded[path] = file
		case file.Key != "" && !isTaken(file):
			all = append(all, file.Settings)
			loaded[path] = file
		}
	}
	if len(all) == 0 && !f.docker && f.engine == "" && f.invalid != nil {
		return nil, f.invalidError()
	}
	for _, file := range f.invalid {
		log.Error("invalid service file ignored", "error", file.err)
	}
	f.faults.Note(faults.Config, "--dir", f.invalidError())
	f.loaded = loaded
	return all, nil
}

// loadAndSave is load for the running agent, which keeps the files that it uses for its next start.
func (f *registerFlags) loadAndSave(log *slog.Logger) ([]agent.Settings, error) {
	all, err := f.load(log)
	if err != nil {
		return nil, err
	}
	texts := map[string][]byte{}
	for path, file := range f.loaded {
		texts[path] = file.text
	}
	if err := agentHomeOf(f.dir).save(texts); err != nil {
		log.Warn("failed to save the last good settings", "error", err)
	}
	return all, nil
}

// A serviceFile is a valid file of the directory.
type serviceFile struct {
	agent.Settings
	// engine is the address of Docker. If it is set, the settings apply to all containers.
	engine string
	text   []byte
}

// lastGood returns a file as it was in use last, also by an earlier run; the zero value if it never was.
func (f *registerFlags) lastGood(path string) serviceFile {
	if file, isInUse := f.loaded[path]; isInUse {
		return file
	}
	text, err := agentHomeOf(f.dir).lastGood(path)
	if err != nil {
		return serviceFile{}
	}
	file, _ := f.parseFile(path, text) // What it names may be gone by now.
	return file
}

type invalidFile struct {
	path string
	err  error
}

func (f *registerFlags) invalidError() (err error) {
	for _, file := range f.invalid {
		err = errors.Join(err, file.err)
	}
	return err
}

// describeInvalid says for the registry which files are invalid; empty for none. It never quotes an error, which may quote a secret.
func (f *registerFlags) describeInvalid() string {
	var places []string
	for _, file := range f.invalid {
		place, _ := filepath.Abs(file.path) // It fails only without a working directory.
		if e, hasLine := errors.AsType[*yamlfile.Error](file.err); hasLine && e.Line > 0 {
			place += ":" + strconv.Itoa(e.Line)
		}
		places = append(places, place+" is invalid")
	}
	return strings.Join(places, ", ")
}

// leftOver matches the names of files that editors and package managers leave.
var leftOver = regexp.MustCompile(`^[.#]|\.ya?ml.+`)

// files returns the paths of the services in the directory. Those that are in use come first: a new file does not take their keys.
func (f *registerFlags) files(log *slog.Logger) ([]string, error) {
	if f.dir == "" {
		return nil, nil
	}
	entries, err := os.ReadDir(f.dir)
	var used, others []string
	for _, e := range entries {
		switch path, ext := filepath.Join(f.dir, e.Name()), filepath.Ext(e.Name()); {
		case f.loaded[path].text != nil:
			used = append(used, path)
		case ext == ".yaml" || ext == ".yml":
			others = append(others, path)
		case !e.IsDir() && !leftOver.MatchString(e.Name()):
			log.Warn("file ignored: its name must end in .yaml or .yml", "file", path)
		}
	}
	return append(used, others...), err
}

func (f *registerFlags) readFile(path string) (serviceFile, error) {
	text, err := yamlfile.Read(path)
	if err != nil {
		return serviceFile{}, err
	}
	return f.parseFile(path, text)
}

func (f *registerFlags) parseFile(path string, text []byte) (serviceFile, error) {
	file := serviceFile{Settings: f.given, text: text}
	file.Key = ""
	file.Value = ""
	file.Routes = nil
	file.Endpoints = slices.Clone(file.Endpoints)
	file.Check.HostSetting = "check_host in register.d"
	cmd := &cobra.Command{Annotations: map[string]string{cobra.CommandDisplayNameAnnotation: "registry register"}}
	registerService(cmd.Flags(), &file.Settings)
	cmd.Flags().StringVar(&file.engine, "docker", "", "")
	acceptSeconds(cmd.Flags())
	if _, err := settings.FromFile(cmd, path, text); err != nil {
		return serviceFile{}, err
	}
	if err := f.applyClient(cmd); err != nil {
		return serviceFile{}, fmt.Errorf("%s: %w", path, err)
	}
	if file.engine != "" && (file.Key != "" || file.Value != "") {
		return serviceFile{}, fmt.Errorf("%s: docker cannot be combined with key and value", path)
	}
	example := file.Settings
	if file.engine != "" {
		example.Key = "/service/container"
		example.Value = "{ip}:80"
	}
	if _, err := agent.New(example, nil); err != nil {
		return serviceFile{}, fmt.Errorf("%s: %w", path, err)
	}
	return file, nil
}

// useClientSettings completes the service of the command line and those of containers, if there are any.
func (f *registerFlags) useClientSettings(app *cli, cmd *cobra.Command) error {
	f.given, f.client = f.Settings, settings.Client{Inherited: app.origins, Lookup: app.lookup}
	if f.Key == "" && !f.docker {
		return nil
	}
	return f.applyClient(cmd)
}

// applyClient does not look for unlisted nodes: an agent's credentials must not depend on which nodes are up when it starts.
func (f *registerFlags) applyClient(cmd *cobra.Command) error {
	c := f.client
	c.Flags = cmd.Flags()
	_, err := c.Apply()
	return err
}
