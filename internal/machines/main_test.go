package machines_test

import (
	"testing"

	"rollcall/internal/testenv"
)

func TestMain(m *testing.M) {
	testenv.Overlap()
	m.Run()
}
