// Package cloud asks the metadata service of AWS, GCP or Azure about the machine that it runs on: who and where it is, and whether it
// has to leave.
package cloud

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// The names of the clouds. Auto is that of this machine.
const (
	Auto  = "auto"
	AWS   = "aws"
	GCP   = "gcp"
	Azure = "azure"
)

// timeout bounds a question to a metadata service, which is on the same host.
const timeout = 5 * time.Second

// A Machine is a virtual machine as its cloud sees it.
type Machine interface {
	// Describe returns the id by which the cloud's rules and messages know the machine, and its zone.
	Describe(ctx context.Context) (id, zone string, err error)
	// Notice returns why the machine has to leave, empty if it stays. It may wait some seconds for a change.
	Notice(ctx context.Context) (string, error)
}

// An Approver is a machine whose cloud waits with an event until it is approved, or its time has come.
type Approver interface {
	// Approve lets the event of the notice begin. That holds for all machines of the event, so it calls awaitOthers first if there are others.
	Approve(ctx context.Context, awaitOthers func(ids []string) error) error
}

// leadTime is how long before planned maintenance a machine leaves. Clouds announce some for days ahead.
const leadTime = 5 * time.Minute

// isSoon tells whether it is time to leave for an event. One without a time has begun.
func isSoon(layout, notBefore string) bool {
	begin, err := time.Parse(layout, notBefore)
	return err != nil || time.Until(begin) < leadTime
}

// New returns this machine. It sends nothing.
func New(name string) (Machine, error) {
	switch name {
	case AWS:
		return newEC2(), nil
	case GCP:
		return newGCE(), nil
	case Azure:
		return newAzureVM("http://169.254.169.254"), nil
	}
	return nil, fmt.Errorf("--cloud %s: must be %s, %s, %s or %s", name, AWS, GCP, Azure, Auto)
}

// firmware is where Linux shows what the machine's firmware says about its maker.
const firmware = "/sys/class/dmi/id"

// Detect returns the name of the cloud that this machine is in, empty for none of the three. It does not use the network.
func Detect() string { return detect(firmware) }

func detect(dir string) string {
	for _, sign := range []struct{ cloud, file, text string }{
		{AWS, "sys_vendor", "Amazon EC2"},
		{AWS, "bios_version", "amazon"}, // Older machines, on Xen.
		{GCP, "product_name", "Google Compute Engine"},
		{Azure, "chassis_asset_tag", "7783-7084-3265-9085-8269-3286-77"}, // Other machines on Hyper-V have another one.
	} {
		text, err := os.ReadFile(filepath.Join(dir, sign.file))
		if err == nil && strings.Contains(string(text), sign.text) {
			return sign.cloud
		}
	}
	return ""
}
