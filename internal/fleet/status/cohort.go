package status

import (
	"strconv"

	"rollcall/internal/model/pki"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/setting"
)

// A cohort is services that have the same settings in the registry and at each load balancer. It is judged once, however many they are.
type cohort struct {
	services []string
	// entries belong to the first service.
	entries   setting.Entries
	balancers []*treatment
}

// A treatment is what one load balancer does with a group of services.
type treatment struct {
	id       int
	report   *setting.Report
	states   setting.States
	isJoined bool
}

// A stance is what one load balancer does about one setting.
type stance struct {
	setting.State
	*treatment
}

func (c *cohort) stances(name setting.Name) (all []stance) {
	for _, t := range c.balancers {
		all = append(all, stance{t.states[name], t})
	}
	return all
}

// A namedPrefix identifies a service: load balancers may use one name for different directories. The prefix is empty if it is unknown.
type namedPrefix struct{ name, prefix string }

// cohorts returns the services of the load balancers that run.
func (s *Status) cohorts(prefixes prefixesByFile) (all []*cohort) {
	entries := map[string]setting.Entries{}
	for _, e := range s.snap.Settings.Entries {
		entries[e.Service] = append(entries[e.Service], e)
	}
	byKey := map[string]*cohort{}
	for service, balancers := range s.treatments(prefixes).all {
		key := cohortKey(balancers, entries[service.name])
		if byKey[key] == nil {
			byKey[key] = &cohort{entries: entries[service.name], balancers: balancers}
			all = append(all, byKey[key])
		}
		byKey[key].services = append(byKey[key].services, service.name)
	}
	return all
}

func cohortKey(balancers []*treatment, entries setting.Entries) string {
	var key []byte
	for _, t := range balancers {
		key = strconv.AppendInt(append(key, ' '), int64(t.id), 10)
	}
	for _, e := range entries {
		key = append(key, "\n"+string(e.Name)+"="+e.Value...)
	}
	return string(key)
}

func (s *Status) treatments(prefixes prefixesByFile) *groups[namedPrefix, *treatment] {
	var all groups[namedPrefix, *treatment]
	count := 0
	for i := range s.snap.Settings.Reports {
		r := &s.snap.Settings.Reports[i]
		if r.Stopped {
			continue
		}
		isJoined := r.Kind != reports.KindFeed && s.isJoined(pki.Balancer, r.Name)
		prefixOf := prefixes[balancerFile{r.Name, r.Config}]
		for _, g := range r.Groups {
			count++
			t := &treatment{id: count, report: r, states: g.States, isJoined: isJoined}
			for _, name := range g.Services {
				all.add(namedPrefix{name, prefixOf[name]}, t)
			}
		}
	}
	return &all
}

type balancerFile struct{ name, config string }

// prefixesByFile has the prefixes of each load balancer's services, by their names.
type prefixesByFile map[balancerFile]map[string]string

func (s *Status) servicePrefixes() prefixesByFile {
	all := prefixesByFile{}
	for _, one := range s.snap.Services {
		for b := range one.Reporting {
			file := balancerFile{b.Name, b.Config}
			if all[file] == nil {
				all[file] = map[string]string{}
			}
			all[file][b.Service] = one.Prefix
		}
	}
	return all
}
