package setup

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"text/template"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/route/haproxyrules"
	"rollcall/lbsync"
	"rollcall/lbsync/balancers"
	"rollcall/lbsync/haproxy"
	"rollcall/lbsync/internal/haproxycerts"
)

//go:embed fresh.tmpl
var freshText string

// freshTemplates has "lbsync.yaml" and "frontend.cfg" for a fresh HAProxy.
var freshTemplates = template.Must(template.Must(configTemplate.Clone()).New("fresh").Parse(freshText))

// missingFiles renders what no earlier run has written. HAProxy's service names a file only after it exists, and lbsync.yaml is the last.
func (s *freshSite) missingFiles(service haproxyService) (files []File, err error) {
	texts := map[*ownFile]string{}
	for file, name := range map[*ownFile]string{s.frontend: "fresh frontend.cfg", s.config: "fresh lbsync.yaml"} {
		if texts[file] = file.text; file.text == "" {
			if texts[file], err = s.render(name, service); err != nil {
				return nil, err
			}
		}
	}
	texts[s.frontend], err = s.withRealIP(texts[s.frontend])
	if err != nil {
		return nil, err
	}
	texts[s.pools], err = firstPools(s.pools, s.config, texts[s.config])
	if err != nil {
		return nil, err
	}
	add := func(f *ownFile) {
		if f.text == "" || f == s.frontend && texts[f] != f.text {
			files = append(files, File{f.path, []byte(texts[f]), f.mode})
		}
	}
	files = append(firstMap(s.routesMap), s.missingHTTPSFiles()...)
	add(s.frontend)
	add(s.pools)
	files = append(files, service.changedFile()...)
	add(s.config)
	return files, nil
}

func (s *freshSite) render(name string, service haproxyService) (string, error) {
	var b strings.Builder
	lookups, choices := haproxy.RouteRules(s.routesMap)
	fallback, named := s.servicesOfFrontend()
	taken := names{fallback: true}
	for _, one := range named {
		taken[one.Name] = true
	}
	err := freshTemplates.ExecuteTemplate(&b, name, map[string]any{
		"Endpoints": s.Endpoints, "Name": s.Name, "TLS": s.TLS, "TokenFile": s.tokenFile, "StateDir": s.StateDir,
		"Header": frontendHeader, "Promise": haproxycerts.Promise, "Bind": s.Bind, "IPv6Bind": s.ipv6Bind,
		"Service": fallback, "Named": named, "Others": taken.free("others"), "Dir": servicesDir,
		"Frontend": s.frontend.path, "Pools": s.pools.path, "Check": checkCommand(s.program, s.configs, s.frontend.path, "{file}"),
		"RuntimeSocket": s.runtimeSocket(), "AddsSocket": findSocket(s.own) == "", "MasterSocket": masterSocketOf(service.args()),
		"AddsHardStop": !s.hasLine("hard-stop-after"), "AddsMaxReloads": !s.hasLine("mworker-max-reloads"),
		"AddsTunnel": !s.hasTunnelTimeout(),
		"Map":        s.routesMap, "Lookups": lookups, "Choices": choices, "Unavailable": haproxy.Unavailable,
		"Open": haproxyrules.Open(s.routesMap), "Close": haproxyrules.Close, "Retry": haproxyrules.Retry, "HostName": haproxyrules.HostName,
	})
	return b.String(), err
}

// hasLine reports whether the operator's files have a keyword.
func (s *freshSite) hasLine(keyword string) bool {
	return slices.ContainsFunc(sectionsOf(s.own), func(one *section) bool { return about(one.Lines, keyword) != nil })
}

// hasTunnelTimeout reports whether lbsync's backends inherit one. A frontend cannot set it.
func (s *freshSite) hasTunnelTimeout() bool {
	defaults := lastDefaults(sectionsOf(s.own))
	return defaults != nil && about(defaults.Effective(), "timeout tunnel") != nil
}

// firstPools returns the text for lbsync's file, unless that and lbsync.yaml exist. It fails if the file is somebody else's.
func firstPools(pools, config *ownFile, configText string) (string, error) {
	if pools.text != "" && config.text != "" {
		return "", nil
	}
	text, err := renderPools(pools.path, config.path, configText)
	// Without lbsync.yaml, only its first line shows that the file is lbsync's.
	header, _, _ := strings.Cut(text, "\n")
	if err == nil && !strings.HasPrefix(pools.text, header) {
		err = mustBeNew(pools.path, "")
	}
	return text, err
}

// renderPools returns the file that lbsync would write with this lbsync.yaml while no host is registered.
func renderPools(path, configPath, configText string) (string, error) {
	cfg, err := balancers.Parse(configPath, []byte(configText))
	if err != nil {
		return "", fmt.Errorf("invalid settings for lbsync: %w", err)
	}
	cfg.Expand(func(string) []string { return nil })
	for _, conf := range cfg.Targets {
		file, template := conf.Paths()
		if file != path {
			continue
		}
		target, err := conf.(lbsync.Opener).Open(template, cfg.Services)
		if err != nil {
			return "", err
		}
		var pools []pool.Pool
		for _, name := range *conf.ServiceNames() {
			pools = append(pools, pool.Pool{Name: name})
		}
		text, err := target.Driver.Render(pools)
		return string(text), err
	}
	return "", fmt.Errorf("%w: %s does not manage %s", ErrNotFresh, configPath, path)
}
