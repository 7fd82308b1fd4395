package certs_test

import (
	"testing"

	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/lbtest"
)

func TestBrokenDiskCostsNoVisit(t *testing.T) {
	if !lbtest.PrivateMounts(t) {
		return
	}
	for fault, breakDisk := range map[string]func(*testing.T, string) func(){
		"no space left": lbtest.Fill, "ConfigurationDirectory": lbtest.ReadOnly,
	} {
		disk := t.TempDir()
		lbtest.SmallDisk(t, disk)
		certs.PlayBrokenDisk(t, disk, fault, breakDisk)
	}
}

func TestDeletedDirectoryEndsOneRun(t *testing.T) {
	if !lbtest.PrivateMounts(t) {
		return
	}
	disk := t.TempDir()
	lbtest.SmallDisk(t, disk)
	certs.PlayDeletedDirectory(t, disk, lbtest.ReadOnly)
}
