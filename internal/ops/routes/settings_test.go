package routes_test

import (
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/reports"
	"rollcall/internal/model/setting"
)

func TestSettingsNeverFailARoute(t *testing.T) {
	t.Parallel()
	inSite(t, "reading them takes longer than the wait", func(s *site) {
		s.publish(lb1)
		s.setRoutes(keys{"a.test": "blue"})
		s.Source = s.observed(func(_, key string) {
			if strings.HasPrefix(key, reports.Settings.Dir(root)) {
				time.Sleep(limit)
			}
		})
		c := s.start("set a.test green --wait")
		time.Sleep(limit + time.Second)
		s.answer(lb1, "green", "")
		c.ends(succeeds, "serves green")
	})
	inSite(t, "they differ, and no load balancer reports them", func(s *site) {
		s.publish(lb1)
		s.setRoutes(keys{"a.test": "blue"})
		s.set(setting.Key("blue", setting.Sticky), setting.Cookie)
		s.start("set a.test green").ends(succeeds, "registry service set green --like blue")
	})
}
