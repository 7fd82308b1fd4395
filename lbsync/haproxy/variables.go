package haproxy

import (
	"os"
	"strings"

	"rollcall/internal/base/smallfile"
	"rollcall/lbsync/haproxy/launch"
)

// SetVariables gives this process the variables that a file of the operator's uses, with the values that the HAProxy has which loads the
// file. Then a check by HAProxy and lbsync read the file as that one does. What is set here already stays.
func SetVariables(path string) {
	l, ok := launch.Of(path)
	if !ok {
		return
	}
	text, _ := smallfile.ReadBalancer(path) // HAProxy itself says what is wrong with the file.
	values, _ := l.Variables(string(text))  // HAProxy says what it does not like about a missing one.
	for _, one := range values {
		name, value, _ := strings.Cut(one, "=")
		if _, isSet := os.LookupEnv(name); !isSet {
			_ = os.Setenv(name, value) // HAProxy has it, so it is good.
		}
	}
}
