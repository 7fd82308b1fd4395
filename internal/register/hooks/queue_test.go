package hooks_test

import (
	"net/http"
	"testing"

	"rollcall/internal/register/hooks/hookstest"
)

func TestQueue(t *testing.T) {
	t.Parallel()
	hookstest.TestQueue(t, func(*testing.T) http.Handler { return &hookstest.SQS{} })
}
