package main

import (
	"strings"

	"github.com/spf13/cobra"

	"rollcall/internal/cli/settings"
)

// overrides lists the flags that exclude each other, so that one on the command line wins over the variable of another.
// Each list is separated by spaces. See [settings.Override] for the form of an order.
var overrides = []struct {
	command  string // empty for all
	orders   string
	contrary string
	isMutual bool
}{
	{"", "json json=false", "output", false},
	{"", "output=text output=json", "json", false},
	{"applied", "gone", "healthy", true},
	{"drain", "down=false", "cut-after", false},
	{"hooks", "balancers", "queue group command kubernetes service port", true},
	{"hooks", "kubernetes", "queue command service port", true},
	{"join", "token", "token-file", true},
	{"join", "docker", "port check check-host check-header route", true},
	{"lbsync", "once", "dry-run check-config print-schema", true},
	{"lbsync", "dry-run", "check-config print-schema", true},
	{"lbsync", "check-config", "print-schema", true},
	{"pool", "watch", "at", true},
	{"register", "identity", "token-file", true},
	{"token create", "role=node role=reader role=admin", "service", false},
	{"undrain", "all", "reason", true},
}

// declareOverrides applies the overrides to a command, and to all below it.
func declareOverrides(cmd *cobra.Command) {
	for _, o := range overrides {
		if o.command != "" && cmd.CommandPath() != "registry "+o.command {
			continue
		}
		override(cmd, o.orders, o.contrary)
		if o.isMutual {
			override(cmd, o.contrary, o.orders)
		}
	}
	for _, c := range cmd.Commands() {
		declareOverrides(c)
	}
}

func override(cmd *cobra.Command, orders, contrary string) {
	for order := range strings.FieldsSeq(orders) {
		settings.Override(cmd.Flags(), order, strings.Fields(contrary)...)
	}
}
