package hoststate

import (
	"fmt"
	"slices"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/traffic"
)

// An outlier is a host whose weight a load balancer has lowered. It stays in service, so it has the verdict of any other host.

// outlier returns the figures of a host, and whether it is an outlier at this load balancer.
func (b *Balancer) outlier(name string) (traffic.Host, bool) {
	for _, line := range b.byKey[name] {
		if counted := b.Traffic.Hosts[line.Addr]; counted.Outlier != "" && line.Serves() && b.IsCounted() {
			return counted, true
		}
	}
	return traffic.Host{}, false
}

// IsOutlier reports whether the load balancer has lowered the weight of a host.
func (b *Balancer) IsOutlier(name string) bool {
	_, is := b.outlier(name)
	return is
}

// IsOnProbation reports whether a host has entered service so recently that it may yet turn out to be an outlier.
func (b *Balancer) IsOnProbation(name string) bool {
	return slices.ContainsFunc(b.byKey[name], func(line reports.Host) bool { return slices.Contains(b.Probation, line.Addr) })
}

// IsUnproven reports whether a host on probation has given too few good answers to count as healthy.
func (b *Balancer) IsUnproven(name string) bool {
	return slices.ContainsFunc(b.byKey[name], func(line reports.Host) bool { return slices.Contains(b.Unproven, line.Addr) })
}

// Counted returns the requests of a host in the last minute.
func (b *Balancer) Counted(name string) (sum traffic.Counts) {
	for _, line := range b.byKey[name] {
		sum = sum.Plus(b.Traffic.Hosts[line.Addr].Counts)
	}
	return sum
}

// IsOnlyLate reports whether an outlier has no errors against it. Its siblings may be quicker because they answer with empty pages.
func IsOnlyLate(balancers []Balancer, name string) bool {
	return !slices.ContainsFunc(balancers, func(b Balancer) bool {
		counted, is := b.outlier(name)
		return is && counted.Outlier != traffic.Delays
	})
}

// DescribeOutliers says which load balancers have lowered the weight of some hosts, and what they have counted for these hosts together.
// It is empty if none has.
func DescribeOutliers(balancers []Balancer, names ...string) string {
	var by, symptoms []string
	var sum traffic.Counts
	isLate := false
	for i := range balancers {
		for _, name := range names {
			if counted, is := balancers[i].outlier(name); is {
				by = append(by, balancers[i].Balancer())
				sum = sum.Plus(counted.Counts)
				isLate = isLate || counted.Outlier == traffic.Delays
			}
		}
	}
	if by == nil {
		return ""
	}
	if isLate {
		symptoms = append(symptoms, "answers come late or never")
	}
	if sum.Failed > 0 {
		sent := max(sum.Requests, sum.Failed) // Some may have begun before the minute.
		symptoms = append(symptoms, fmt.Sprintf("%d of %s failed in the last minute", sum.Failed, text.Count(int(sent), "request")))
	}
	if symptoms == nil {
		symptoms = append(symptoms, "requests failed when last tried")
	}
	return "weight lowered by " + strings.Join(slices.Compact(by), ", ") + ": " + strings.Join(symptoms, ", and ")
}
