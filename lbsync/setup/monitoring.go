package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"rollcall/internal/security/monitoring"
	"rollcall/registry/client"
)

// A monitoredOffer also opens lbsync's port for metrics and probes.
type monitoredOffer struct {
	offer
	file File
}

// withMonitoring adds that port on a joined machine whose join has not set it up: a node, or one from an older release.
func withMonitoring(o offer, files client.TLSFiles) offer {
	path := monitoring.Path(files)
	_, err := os.Lstat(path)
	if !monitoring.Applies(files) || !errors.Is(err, fs.ErrNotExist) {
		return o
	}
	settings := monitoring.Settings{Lbsync: monitoring.LbsyncAddress}
	return monitoredOffer{o, File{Path: path, Content: []byte(settings.Text()), Mode: 0o644}}
}

func (o monitoredOffer) text() string {
	return o.offer.text() + fmt.Sprintf("New file %s:\n\n%s\n", o.file.Path, indent(string(o.file.Content)))
}

func (o monitoredOffer) write() error {
	if err := o.offer.write(); err != nil {
		return err
	}
	return writeFiles([]File{o.file})
}
