package haproxy

import (
	"strings"
	"testing"

	"rollcall/lbsync/internal/haproxyapi"
)

// TestReplies holds answers as versions of HAProxy give them: 2.6.12, 3.0.11, 3.2.26 and 3.4.7 were asked. Source:
// reg-tests/server of HAProxy at the versions named, whose texts are those of src/server.c.
func TestReplies(t *testing.T) {
	for _, tt := range []struct {
		from, reply string
		want        expectation
		met         bool
	}{
		{"2.6 to 3.4", "New server registered.\n\n", replyRegistered, true},
		{"2.4 source", "New server registered.\n", replyRegistered, true},
		{"2.6", "Server deleted.\n", replyDeleted, true},
		{"3.0 to 3.4", "Server deleted.\n\n", replyDeleted, true},
		{"2.6 to 3.4", "\n", replyEmpty, true},

		{"nothing at all", "", replyEmpty, false},
		{"cut off", "Server deleted.", replyDeleted, false},
		{"more than the text", "Server deleted.\nServer deleted.\n", replyDeleted, false},
		{"another command's success", "Server deleted.\n", replyRegistered, false},
		{"2.6 to 3.4", "No such server.\n\n", replyEmpty, false},
		{"2.6 to 3.4", "No such backend.\n\n", replyRegistered, false},
		{"2.6 to 3.4", "Already exists a server with the same name in backend.\n\n", replyRegistered, false},
		{"2.6 to 3.4", "'id' : custom id 9 already used at (null):0 ('server s_127.0.0.9_80').\n\n", replyRegistered, false},
		{"2.6 to 3.4", "unknown keyword 'foo'; did you mean 'tfo' maybe ?\n\n", replyRegistered, false},
		{"2.6", "Only servers in maintenance mode can be deleted.\n", replyDeleted, false},
		{"2.4 source", "This server cannot be removed at runtime due to other configuration elements pointing to it.\n", replyDeleted, false},
		{"2.6 to 3.4", "Backend is using a static LB algorithm and only accepts weights '0%' and '100%'.\n\n", replyEmpty, false},
		{"2.6 to 3.4", "Health check was not configured on this server, cannot enable.\n\n", replyEmpty, false},
		{"2.6", "Unknown command, but maybe one of the following ones is a better match:\n  help\n\n", replyEmpty, false},
		{"3.0 to 3.4", "Unknown command: 'show', but maybe one of the following ones is a better match:\n\n", replyEmpty, false},
		{"severity output", "[6]: Server deleted.\n", replyDeleted, false},
	} {
		if got := tt.want.matches(tt.reply); got != tt.met {
			t.Errorf("%s: %q: %v", tt.from, tt.reply, got)
		}
	}
}

func TestRefusals(t *testing.T) {
	for from, reply := range map[string]string{
		"2.6":                "Backend must use a dynamic load balancing to support dynamic servers.\n",
		"3.0 and 3.2":        "Backend must use a dynamic load balancing to support dynamic servers.\n\n",
		"2.4 source":         "Backend must use a consistent hashing method for load balancing to support dynamic servers.\n",
		"2.4 and 2.5 source": "This command is restricted to experimental mode only.\n\n",
		"3.4":                "Backend does not support dynamic servers : backend 'x' uses a non dynamic load balancing method.\n\n",
		"2.6 to 3.4":         "'init-addr' option is not accepted for dynamic server\n\n",
	} {
		if !cannotAdd(reply) {
			t.Errorf("%s: %q does not count for the whole backend", from, reply)
		}
	}
	for _, reply := range []string{"", "\n", "New server registered.\n\n", "No such backend.\n\n"} {
		if cannotAdd(reply) || hasConnections(reply) {
			t.Errorf("%q counts as a refusal", reply)
		}
	}
	const inUse = "Server still has connections attached to it, cannot remove it.\n"
	if !hasConnections(inUse) || !hasConnections(inUse+"\n") { // 2.6, and 3.0 to 3.4.
		t.Error("a busy server is not seen")
	}
}

func TestMarker(t *testing.T) {
	for reply, want := range map[string]string{
		"proc.rollcall_gen: type=str value=<0123456789abcdef>\n":   "0123456789abcdef", // 2.6
		"proc.rollcall_gen: type=str value=<0123456789abcdef>\n\n": "0123456789abcdef", // 3.0 to 3.4
		"Variable not found.\n\n":                                  "",
	} {
		if got, err := haproxyapi.ParseGeneration(reply); got != want || err != nil {
			t.Errorf("%q: %q %v", reply, got, err)
		}
	}
	for _, reply := range []string{"", "\n", "proc.rollcall_gen: type=str value=<0123", "proc.other: type=str value=<1>\n"} {
		if got, err := haproxyapi.ParseGeneration(reply); err == nil {
			t.Errorf("%q: %q", reply, got)
		}
	}
}

// FuzzReply checks that only the known texts count as success, and that no text breaks a parser.
func FuzzReply(f *testing.F) {
	f.Add("\n")
	f.Add("New server registered.\n\n")
	f.Add("Server deleted.\n")
	f.Add("1\n# be_id be_name srv_id srv_name\n3 a 5\n\n")
	f.Add("# pxname,svname,\na,BACKEND,\n\n")
	f.Fuzz(func(t *testing.T, reply string) {
		text := strings.TrimRight(reply, "\n")
		for want, known := range map[expectation]string{replyEmpty: "", replyRegistered: "New server registered.", replyDeleted: "Server deleted."} {
			if want.matches(reply) && text != known {
				t.Errorf("%q is taken for a success", reply)
			}
		}
		var worker runningWorker
		if worker.readStat(reply) == nil {
			_ = worker.readState(reply)
		}
	})
}
