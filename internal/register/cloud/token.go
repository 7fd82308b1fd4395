package cloud

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"rollcall/internal/base/sleep"
)

const (
	// tokenTimeout bounds the fetch of a token.
	tokenTimeout = 10 * time.Second
	// tokenPause is the time to the next attempt after the first failure, and the least time between two fetches. It doubles with each
	// failure up to maxTokenPause.
	tokenPause    = 5 * time.Second
	maxTokenPause = time.Minute
)

// A Token proves who this machine is. It is fetched from the cloud, and renewed after three quarters of its life.
type Token struct {
	fetch func(ctx context.Context) (string, error)
	log   *slog.Logger
	tried chan struct{} // closed after the first attempt

	mu   sync.Mutex
	text string // guarded by mu
	err  error  // guarded by mu: why there is no text
}

// NewToken returns the token of a machine in AWS or GCP for an audience. It sends nothing before Run.
func NewToken(name, audience string, log *slog.Logger) (*Token, error) {
	if name == Auto {
		name = Detect()
	}
	fetch := map[string]func(context.Context, string) (string, error){AWS: awsToken, GCP: gcpToken}[name]
	if fetch == nil {
		return nil, errors.New("--identity must be file:PATH, aws or gcp, or auto on a machine in AWS or GCP")
	}
	return &Token{
		fetch: func(ctx context.Context) (string, error) { return fetch(ctx, audience) }, log: log, tried: make(chan struct{}),
	}, nil
}

// Get returns the newest token. It is a [rollcall/registry/client.TokenSource], and waits for the first attempt to fetch one.
func (t *Token) Get() (string, error) {
	<-t.tried
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text, t.err
}

// Run keeps the token fresh until ctx ends. If that fails, the former one stays.
func (t *Token) Run(ctx context.Context) {
	tried := sync.OnceFunc(func() { close(t.tried) })
	defer tried()
	for retry := tokenPause; ctx.Err() == nil; {
		life, err := t.renew(ctx)
		tried()
		if err == nil {
			retry = tokenPause
			sleep.For(ctx, max(life*3/4, tokenPause))
			continue
		}
		if retry == tokenPause {
			t.log.WarnContext(ctx, "failed to fetch a token from the cloud; retrying", "error", err)
		}
		sleep.For(ctx, retry)
		retry = min(2*retry, maxTokenPause)
	}
}

// renew fetches a token and returns how long it is good.
func (t *Token) renew(ctx context.Context) (life time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
	defer cancel()
	text, err := t.fetch(ctx)
	if err == nil {
		life, err = lifeOf(text)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		t.text = text
	}
	t.err = nil
	if t.text == "" {
		t.err = fmt.Errorf("no token available yet: %w", err)
	}
	return life, err
}

// lifeOf returns how long a JWT is good. That is its whole life if the clock of the machine cannot be right.
func lifeOf(token string) (time.Duration, error) {
	var claims struct{ Iat, Exp int64 }
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return 0, errors.New("the token from the cloud is not a JWT")
	}
	text, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err == nil {
		err = json.Unmarshal(text, &claims)
	}
	whole, left := time.Duration(claims.Exp-claims.Iat)*time.Second, time.Until(time.Unix(claims.Exp, 0))
	if left < 0 || left > whole {
		left = whole
	}
	return left, err
}
