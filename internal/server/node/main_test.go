package node_test

import (
	"testing"

	"rollcall/internal/test/testenv"
)

func TestMain(m *testing.M) {
	testenv.Overlap()
	m.Run()
}
