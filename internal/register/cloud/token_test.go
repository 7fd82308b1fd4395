package cloud

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/register/cloud/cloudtest"
	"rollcall/lbsync/lbtest"
)

// fakeToken is a JWT as far as its life is concerned.
func fakeToken(life time.Duration) string {
	now := time.Now()
	return "h." + base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"iat":%d,"exp":%d}`, now.Unix(), now.Add(life).Unix())) + ".s"
}

// The token always has a quarter of its life left. If the cloud gives none for a while, the last one stays, and the log says so once.
func TestTokenIsRenewed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log, logger := lbtest.NewLog(t)
		var fetched atomic.Int32
		var away atomic.Bool
		away.Store(true)
		token := &Token{log: logger, tried: make(chan struct{}), fetch: func(context.Context) (string, error) {
			time.Sleep(time.Second)
			if away.Load() {
				return "", errors.New("no answer")
			}
			fetched.Add(1)
			return fakeToken(time.Hour), nil
		}}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go token.Run(ctx)
		if text, err := token.Get(); text != "" || err == nil || !strings.Contains(err.Error(), "no answer") {
			t.Errorf("%q, %v", text, err)
		}
		away.Store(false)
		time.Sleep(10 * time.Second)
		for range 24 * 60 {
			time.Sleep(time.Minute)
			text, err := token.Get()
			if life, fault := lifeOf(text); err != nil || fault != nil || life < 14*time.Minute {
				t.Fatalf("%v left, %v, %v", life, err, fault)
			}
		}
		if n := fetched.Load(); n < 24 || n > 33 {
			t.Errorf("%d tokens in a day", n)
		}
		away.Store(true)
		time.Sleep(2 * time.Hour)
		if text, err := token.Get(); text == "" || err != nil || strings.Count(log.String(), "no answer") != 2 {
			t.Errorf("%q, %v", text, err)
		}
	})
}

// AWS refuses a token that would outlive the credentials of the machine's role. A wrong clock of the machine changes nothing.
func TestTokenOfAWS(t *testing.T) {
	aws := cloudtest.NewAWS(t)
	token, err := NewToken(AWS, "rollcall", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for _, ahead := range []time.Duration{0, 2 * time.Hour, -2 * time.Hour, -12 * time.Hour} {
		for session, want := range map[time.Duration]time.Duration{6 * time.Hour: time.Hour, 10 * time.Minute: 450 * time.Second} {
			aws.SetTime(ahead, session)
			if life, err := token.renew(t.Context()); err != nil || life > want || life < want-time.Minute {
				t.Errorf("AWS is ahead by %v, session of %v: %v, %v", ahead, session, life, err)
			}
		}
	}
}
