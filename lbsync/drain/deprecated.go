// Package drain has the released names for the drain marks. Their documentation is in [rollcall/internal/model/drain].
package drain

import (
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
)

type (
	Mark = drain.Mark
)

const (
	Dir = dirs.Drains
)

var (
	Get           = drain.Get
	Key           = drain.Key
	Machine       = drain.Machine
	NewID         = drain.NewID
	Parse         = drain.Parse
	ParseQuestion = drain.ParseQuestion
	Question      = drain.Question
	Set           = drain.Set
)
