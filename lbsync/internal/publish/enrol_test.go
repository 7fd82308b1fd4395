package publish

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
)

// A label is an [Identity] in memory.
type label struct {
	text     string
	readOnly bool
}

func (l *label) Label() string { return l.text }

func (l *label) SaveLabel(text string) error {
	if l.readOnly {
		return fs.ErrPermission
	}
	l.text = text
	return nil
}

// A store is a registry in which nothing expires.
type store struct {
	t      *testing.T
	values map[string]string
}

// start is the first round of an lbsync with one balancer.
func (s store) start(name, instanceID string, l *label) *Reporter {
	r := s.create(name, instanceID, l)
	renew(r)
	return r
}

// create returns an lbsync that has not yet reported.
func (s store) create(name, instanceID string, l *label) *Reporter {
	time.Sleep(time.Second) // Each starts after the previous one.
	r := &Reporter{
		Root: "/r", Name: name, InstanceID: instanceID, Identities: map[string]Identity{"/lb.cfg": l}, Log: slog.New(slog.DiscardHandler),
		Put: func(_ context.Context, key, value string, _ time.Duration) error { s.values[key] = value; return nil },
		List: func(_ context.Context, dir string) (all []pool.Entry, _ error) {
			for key, value := range s.values {
				if path.Dir(key) == dir {
					all = append(all, pool.Entry{Key: path.Base(key), Value: value})
				}
			}
			return all, nil
		},
		Reports: func() []reports.Report {
			return []reports.Report{{Version: 1, Complete: true, Name: name, Config: "/lb.cfg", Service: "web", Prefix: "/web"}}
		},
	}
	r.init()
	return r
}

func renew(all ...*Reporter) {
	for _, r := range all {
		r.report(context.Background(), everything)
	}
}

// want checks the labels of the members that have not ended, and that each has a report that has not ended.
func (s store) want(labels ...string) {
	t := s.t
	t.Helper()
	var got []string
	for _, value := range s.values {
		m, err := reports.ParseMember(value)
		if err != nil || m.Ended {
			continue
		}
		got = append(got, m.Label())
		if !slices.ContainsFunc(slices.Collect(maps.Values(s.values)), func(text string) bool {
			r, err := reports.Parse(text)
			return err == nil && !r.Ended && m.Wrote(r)
		}) {
			t.Errorf("%s has no report", m.Label())
		}
	}
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(labels))) {
		t.Errorf("members %q, want %q", got, labels)
	}
}

func TestMembership(t *testing.T) {
	for name, test := range map[string]func(store, *label, *label){
		"the same id after a restart, also after an end": func(s store, a, _ *label) {
			s.start("lb", "", a)
			first := a.text
			r := s.start("lb", "", a)
			s.want(first)
			r.LeaveAll(s.t.Context())
			s.want()
			s.start("lb", "", a)
			s.want(first)
		},
		"an end before the first report ends the member of the previous process": func(s store, a, b *label) {
			s.start("lb", "i-1", a)
			*b = *a
			s.create("lb", "i-2", b).Leave(s.t.Context(), "/lb.cfg")
			s.want(a.text)
			s.create("lb", "i-1", a).Leave(s.t.Context(), "/lb.cfg")
			s.want()
		},
		"clones": func(s store, a, b *label) {
			renew(s.start("lb", "", a), s.start("lb", "", b))
			s.want(a.text, b.text)
			renew(s.start("lb", "", b), s.start("lb", "", a))
			s.want(a.text, b.text)
		},
		"clones with a copied label": func(s store, a, b *label) {
			original := s.start("lb", "", a)
			*b = *a
			renew(original, s.start("lb", "", b))
			s.want(a.text, b.text)
			original.LeaveAll(s.t.Context()) // Its first report is the clone's now.
			s.want(b.text)
		},
		"a copied label does not replace a member of another machine": func(s store, a, b *label) {
			s.start("lb", "i-1", a)
			*b = *a
			s.start("lb", "i-2", b).LeaveAll(s.t.Context())
			s.want(a.text)
		},
		"enrolled again after a forget": func(s store, a, _ *label) {
			r := s.start("lb", "", a)
			first := a.text
			clear(s.values)
			renew(r)
			s.want(first)
		},
		"a new name ends the previous member": func(s store, a, _ *label) {
			s.start("old", "i-1", a)
			s.start("new", "i-1", a)
			s.want(a.text)
		},
		"a new name on another machine does not": func(s store, a, b *label) {
			s.start("old", "i-1", a)
			*b = *a
			s.start("new", "i-2", b)
			s.want(a.text, b.text)
		},
		"a member that a renamed copy has ended is back": func(s store, a, b *label) {
			original := s.start("old", "", a)
			*b = *a
			renew(s.start("new", "", b), original)
			s.want(a.text, b.text)
		},
		"an end marks the report of a removed service, unless it has expired": func(s store, a, _ *label) {
			for pause, want := range map[time.Duration]int{0: 2, 2 * reports.TTL: 1} {
				r := s.start("lb", "", a)
				r.Reports = func() []reports.Report { return nil }
				time.Sleep(pause)
				renew(r)
				clear(s.values)
				if r.LeaveAll(s.t.Context()); len(s.values) != want {
					s.t.Errorf("after %v: %q", pause, s.values)
				}
			}
		},
		"an end marks a report whose last write was cancelled": func(s store, a, _ *label) {
			r := s.start("lb", "", a)
			put := r.Put
			r.Put = func(context.Context, string, string, time.Duration) error { return context.Canceled }
			renew(r)
			r.Put = put
			r.LeaveAll(s.t.Context())
			for _, value := range s.values {
				if !strings.Contains(value, `"ended":true`) {
					s.t.Error(value)
				}
			}
		},
		"a member whose write was cancelled is written with the next report": func(s store, a, _ *label) {
			r := s.create("lb", "", a)
			put := r.Put
			r.Put = func(context.Context, string, string, time.Duration) error { return context.Canceled }
			r.report(s.t.Context(), changedOnly)
			r.Put = put
			r.report(s.t.Context(), changedOnly)
			s.want(a.text)
		},
		"a changed report reads no members": func(s store, a, _ *label) {
			r := s.start("lb", "", a)
			r.List = func(context.Context, string) ([]pool.Entry, error) { return nil, errors.New("read") }
			if r.report(s.t.Context(), changedOnly); r.Failure() != "" {
				s.t.Error(r.Failure())
			}
		},
		"an unwritable state": func(s store, a, _ *label) {
			a.readOnly = true
			first := s.start("lb", "", a).members["/lb.cfg"].Label()
			s.start("lb", "", a)
			s.want(first)
		},
		"clones with an unwritable state": func(s store, a, _ *label) {
			a.readOnly = true
			one, two := s.start("lb", "", a), s.start("lb", "", a)
			renew(one, two, one)
			s.want(one.members["/lb.cfg"].Label(), two.members["/lb.cfg"].Label())
		},
		"a registry that cannot be read at first": func(s store, a, _ *label) {
			r := s.start("lb", "", a)
			list := r.List
			r.members = map[string]*reports.Member{}
			r.List = func(context.Context, string) ([]pool.Entry, error) { return nil, errors.New("away") }
			if renew(r); r.Failure() == "" {
				s.t.Error("no failure")
			}
			r.List = list
			if renew(r); r.Failure() != "" {
				s.t.Error(r.Failure())
			}
			s.want(a.text)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(store{t, map[string]string{}}, &label{}, &label{}) })
		})
	}
}

// The access rules of a joined load balancer refuse any other name. It serves all the same, so waits must keep expecting it.
func TestRefusedNameKeepsMember(t *testing.T) {
	t.Parallel()
	for _, isReload := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := store{t, map[string]string{}}
			l := &label{}
			current := s.start("lb", "", l)
			member := l.text
			rename := func(name string) {
				next := s.create(name, "", l)
				put := next.Put
				next.Put = func(ctx context.Context, key, value string, ttl time.Duration) error {
					if strings.HasPrefix(path.Base(key), "refused.") {
						return fs.ErrPermission
					}
					return put(ctx, key, value, ttl)
				}
				if isReload {
					next.Succeed(current)
					current.LeaveAll(t.Context())
				}
				renew(next)
				current = next
			}
			isMember := func(label string) bool {
				m, err := reports.ParseMember(s.values[reports.MemberDir("/r")+"/"+label])
				return err == nil && !m.Ended
			}
			for _, name := range []string{"refused", "refused", "lb"} {
				rename(name)
				if !isMember(member) || l.text != member {
					t.Fatalf("reload=%v: as %s it has the label %s, and the registry has %v", isReload, name, l.text, s.values)
				}
			}
			rename("allowed")
			if isMember(member) || !isMember(l.text) {
				t.Errorf("reload=%v: after an accepted name, the registry has %v", isReload, s.values)
			}
		})
	}
}

// A write can fail before or after it has reached the registry. Whichever of a rename does, nothing of the previous name remains.
func TestInterruptedRename(t *testing.T) {
	t.Parallel()
	sequels := map[string]func(s store, r *Reporter, l *label){
		"next round": func(s store, r *Reporter, l *label) {
			renew(r)
			s.want(l.text)
		},
		"restart": func(s store, _ *Reporter, l *label) {
			s.start("new", "", l)
			s.want(l.text)
		},
		"reload": func(s store, r *Reporter, l *label) {
			next := s.create("new", "", l)
			next.Succeed(r)
			renew(next)
			s.want(l.text)
		},
		"shutdown": func(s store, r *Reporter, _ *label) {
			r.LeaveAll(s.t.Context())
			s.want()
		},
	}
	for name, sequel := range sequels {
		for failing := range 5 {
			for _, arrives := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s after write %d, arrives=%v", name, failing, arrives), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						s, l := store{t, map[string]string{}}, &label{}
						s.start("old", "", l)
						r := s.create("new", "", l)
						interrupt(r, failing, arrives)
						sequel(s, r, l)
						for _, text := range s.values {
							report, err := reports.Parse(text)
							if err == nil && report.Name == "old" && report.Service != "" && !report.Ended {
								t.Errorf("nodes will miss the load balancer when this expires: %s", text)
							}
						}
					})
				})
			}
		}
	}
}

// interrupt is a round whose writes fail from one on. That one may arrive all the same.
func interrupt(r *Reporter, failing int, arrives bool) {
	put, writes := r.Put, -1
	r.Put = func(ctx context.Context, key, value string, ttl time.Duration) error {
		writes++
		if writes < failing {
			return put(ctx, key, value, ttl)
		}
		if writes == failing && arrives {
			_ = put(ctx, key, value, ttl)
		}
		return context.Canceled
	}
	renew(r)
	r.Put = put
}

// Access rules may refuse the previous name. Then somebody has to forget it, and lbsync stops trying.
func TestRefusedPreviousName(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, l := store{t, map[string]string{}}, &label{}
		s.start("old", "", l)
		previous := l.text
		r := s.create("new", "", l)
		put, refusals := r.Put, 0
		r.Put = func(ctx context.Context, key, value string, ttl time.Duration) error {
			if path.Base(key) == previous {
				refusals++
				return fs.ErrPermission
			}
			return put(ctx, key, value, ttl)
		}
		renew(r)
		r.report(t.Context(), changedOnly)
		delete(s.values, reports.MemberDir("/r")+"/"+previous)
		renew(r, r)
		s.want(l.text)
		if refusals != 1 || r.Failure() != "" {
			t.Errorf("%d refusals, and the failure %q", refusals, r.Failure())
		}
	})
}
