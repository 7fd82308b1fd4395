package routes_test

import (
	"testing"
	"time"

	"rollcall/internal/model/route"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/routes"
)

// a.test leads to green.
func TestFeedConfirmsWhatAReaderCanServe(t *testing.T) {
	t.Parallel()
	envoyPolls := func(s *site) { s.balancer.(*feed).NoteReader() }
	traefikPolls := func(s *site) { s.balancer.(*feed).Routes(true) }
	greenHasTLS := configureGreen(func(s *config.Service) { s.TLS = &config.ServerTLS{} })
	grace := after(10 * time.Second)
	stories{
		"Traefik may be started later":   {start, grace, wantAnswer(confirmed)},
		"only another program polls":     {start, envoyPolls, wantAnswer(none), grace, wantAnswer(route.Refused)},
		"Traefik polls, too":             {start, envoyPolls, grace, traefikPolls, wantAnswer(confirmed)},
		"a reload remembers the readers": {start, envoyPolls, traefikPolls, reconfigure, grace, wantAnswer(confirmed)},
		"the service has tls":            {greenHasTLS, start, wantAnswer(route.Refused)},
		"only a spare side has tls":      {greenHasTLS, set(allBlue), start, wantAnswer(confirmed)},
		"the route cannot be saved": {
			start, diskFails, set("blue"), wantTo("blue"), wantAnswer(none), wantLogged(1, "failed to save last good state"),
			diskRecovers, wantAnswer(confirmed), wantInFile("blue"),
		},
	}.run(t, withFeed, set("green"), ask)
}

// An empty list would take all routers from Traefik.
func TestFeedOffersOnlyKnownRoutes(t *testing.T) {
	t.Parallel()
	wantOffer := func(offers bool) step {
		return func(s *site) {
			_, known := s.balancer.(*feed).Routes(true)
			want(s, "the feed answers", known, offers)
		}
	}
	stories{
		"the registry has none":         {start, wantOffer(true)},
		"the registry is down":          {routesAreUnreadable, start, wantOffer(false)},
		"an earlier run has saved them": {set("green"), start, stop, routesAreUnreadable, start, wantOffer(true), wantTo("green")},
	}.run(t, withFeed)
}

type feed struct{ *routes.FeedOutlet }

func withFeed(s *site) { s.balancer = &feed{} }

func (f *feed) newRouter(s *site, o routes.Options) *routes.Router {
	f.FeedOutlet = routes.ForFeeds(o, s.path(), o.Log)
	f.SetServices(s.services, s.follower.All())
	return f.Router
}

func (f *feed) routes() route.Table {
	table, _ := f.Routes(false)
	return table
}
