package main

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"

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
	paths, err := f.files(log)
	if err != nil {
		return nil, fmt.Errorf("--dir: %w", err)
	}
	isTaken := func(key string) bool {
		return slices.ContainsFunc(all, func(s agent.Settings) bool { return s.Key == key })
	}
	loaded := map[string]agent.Settings{}
	var errs []error
	for _, path := range paths {
		s, engine, err := f.loadFile(path)
		if err == nil && engine != "" {
			f.engine, f.engineBase = engine, s
			continue
		}
		if err == nil && isTaken(s.Key) {
			err = fmt.Errorf("%s: duplicate key %s: another service uses it", path, s.Key)
		}
		if err != nil {
			errs, s = append(errs, err), f.loaded[path]
		}
		if s.Key != "" && !isTaken(s.Key) {
			all, loaded[path] = append(all, s), s
		}
	}
	if len(all) == 0 && !f.docker && f.engine == "" && errs != nil {
		return nil, errors.Join(errs...)
	}
	for _, err := range errs {
		log.Error("invalid service file ignored", "error", err)
	}
	f.faults.Note(faults.Config, "--dir", errors.Join(errs...))
	f.loaded = loaded
	return all, nil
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
		case f.loaded[path].Key != "":
			used = append(used, path)
		case ext == ".yaml" || ext == ".yml":
			others = append(others, path)
		case !e.IsDir() && !leftOver.MatchString(e.Name()):
			log.Warn("file ignored: its name must end in .yaml or .yml", "file", path)
		}
	}
	return append(used, others...), err
}

// loadFile returns the settings of a service, or those of all containers with the address of their engine.
func (f *registerFlags) loadFile(path string) (_ agent.Settings, engine string, _ error) {
	s := f.given
	s.Key, s.Value, s.Routes, s.Endpoints = "", "", nil, slices.Clone(s.Endpoints)
	s.Check.HostSetting = "check_host in register.d"
	text, err := yamlfile.Read(path)
	if err != nil {
		return s, "", err
	}
	cmd := &cobra.Command{Annotations: map[string]string{cobra.CommandDisplayNameAnnotation: "registry register"}}
	registerService(cmd.Flags(), &s)
	cmd.Flags().StringVar(&engine, "docker", "", "")
	acceptSeconds(cmd.Flags())
	if _, err := settings.FromFile(cmd, path, text); err != nil {
		return s, "", err
	}
	if err := f.applyClient(cmd); err != nil {
		return s, "", fmt.Errorf("%s: %w", path, err)
	}
	example := s
	if engine != "" {
		example.Key, example.Value = "/service/container", "{ip}:80"
	}
	if engine != "" && (s.Key != "" || s.Value != "") {
		return s, "", fmt.Errorf("%s: docker cannot be combined with key and value", path)
	}
	if _, err := agent.New(example, nil); err != nil {
		return s, "", fmt.Errorf("%s: %w", path, err)
	}
	return s, engine, nil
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
