package follow

import (
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/drain"
	"rollcall/lbsync/config"
)

// A mark wakes the services that have its key or its machine, also when it ends or goes. A question wakes the one that it is about.
func TestMarksWakeOnlyTheirServices(t *testing.T) {
	o, err := Options{Source: listOnly{}}.withDefaults(&config.Config{})
	if err != nil {
		t.Fatal(err)
	}
	var services []*Service
	for name, value := range map[string]string{"a": "10.0.0.1", "b": `{"addr":"10.0.0.2","instance_id":"i-2"}`, "c": "10.0.0.3"} {
		s := newService(name, config.Service{Prefix: "/s/" + name, Port: 80}, o)
		s.join()
		newListed(t, s)(entry("zone/host-"+name, value))
		<-s.dirty
		services = append(services, s)
	}
	until := time.Now().Add(time.Second * 30)
	for _, step := range []struct {
		mark, question, want string
		ends                 bool
	}{
		{"s/a/zone/host-a", "", "a", true},
		{"", "", "a", false},
		{"i-2", "", "b", true},
		{"", "", "b", false},
		{"host-c", "", "c", true},
		{"", "", "c", false},
		{"s/ab/1", "", "", false},
		{"", "s/b", "b", false},
	} {
		marks := markEdits{}
		for key := range o.drains.current().marks.Scan {
			marks[key] = nil
		}
		if step.mark != "" {
			marks[step.mark] = &drain.Mark{ID: "id", Until: until}
		}
		o.drains.edit(marks, questions{step.question: {"id"}})
		for _, s := range services {
			if woken := len(s.dirty)+len(s.mirror.asked) > 0; woken != (s.Name == step.want) {
				t.Errorf("%+v: %s is woken: %v", step, s.Name, woken)
			}
			if ends := s.decide(t.Context(), nil).Equal(until); ends != (step.ends && s.Name == step.want) {
				t.Errorf("%+v: %s waits for the end: %v", step, s.Name, ends)
			}
			select {
			case <-s.dirty:
			default:
			}
		}
	}
}

// One clock that is ahead ends no drain, be it the node's or this machine's.
func TestMarkOutlastsOneWrongClock(t *testing.T) {
	t.Parallel()
	for _, nodeAhead := range []time.Duration{24 * time.Hour, -24 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			d := &drains{clock: func() time.Time { return time.Now().Add(nodeAhead) }}
			rightTime := time.Now().Add(min(nodeAhead, 0))
			d.edit(markEdits{"a": {Until: rightTime.Add(time.Hour)}}, nil)
			if left := time.Until(d.localTime(d.current().next)); left != time.Hour {
				t.Errorf("the node is %v ahead: the mark ends in %v", nodeAhead, left)
			}
			time.Sleep(time.Hour)
			if _, isDrained := d.current().get("a"); isDrained {
				t.Errorf("the node is %v ahead: the mark has not ended", nodeAhead)
			}
		})
	}
}
