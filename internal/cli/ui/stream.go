package ui

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/base/text"
	"rollcall/registry/client"
)

const (
	// shownView is the parameter that names the view which the browser has. Without it, a node sends everything.
	shownView = "from"
	// retryInterval is the pause before the next stream.
	retryInterval = 500 * time.Millisecond
	// refusalInterval replaces it after a refusal, which every node logs. A renewed token file or certificate may end that.
	refusalInterval = time.Minute
)

// stream gives the browser one stream of events, from one node after another. The event "failure" says why no node sends any.
func (s *Server) stream(ctx context.Context, w http.ResponseWriter, path string, query url.Values) {
	w.Header().Set("Content-Type", "text/event-stream")
	reported := "" // The page of an older node takes any event for a sign of life, so a failure is not repeated.
	for ctx.Err() == nil {
		answer, err := s.client.Page(ctx, path, query)
		pause := retryInterval
		failure := ""
		switch {
		case err == nil:
			copyEvents(w, answer.Body)
			_ = answer.Body.Close()
		case isRefusal(err):
			failure = `The nodes refuse the credential: it has expired or was revoked. Start "registry ui" with a new token.`
			pause = refusalInterval
		case client.IsUnavailable(err):
			failure = "No registry node is responding."
		default:
			failure = "Error: " + text.Printable(err.Error()) + "."
		}
		if failure != "" && failure != reported {
			send(w, "event: failure\ndata: "+failure+"\n\n")
		}
		reported = failure
		query.Del(shownView)
		sleep.For(ctx, pause)
	}
}

// copyEvents copies only whole events: a node may die in the middle of one.
func copyEvents(w http.ResponseWriter, from io.Reader) {
	lines := bufio.NewReader(from)
	var event strings.Builder
	for {
		line, err := lines.ReadString('\n')
		if err != nil {
			return
		}
		event.WriteString(line)
		if line == "\n" {
			send(w, event.String())
			event.Reset()
		}
	}
}

// send ignores errors, because the request's context ends when the browser is gone.
func send(w http.ResponseWriter, event string) {
	_, _ = io.WriteString(w, event)
	_ = http.NewResponseController(w).Flush()
}
