// Package smallfile reads files that users name, such as tokens, keys and configurations, within the limits of docs/reference/limits.md.
// A wrong path is an immediate error, even if it leads to a disk image or to /dev/zero.
package smallfile

import (
	"bytes"
	"fmt"
	"io"
	"os"
)

const (
	// Limit is the size in bytes of the largest file that [Read] accepts. It also bounds every pipe and device.
	Limit = 4 << 20
	// BalancerLimit is the size in bytes of the largest file that [ReadBalancer] accepts.
	BalancerLimit = 256 << 20
)

// Read returns the content of a token, a key, a certificate or a file with settings.
func Read(path string) ([]byte, error) { return read(path, Limit) }

// ReadBalancer returns the content of a load balancer's configuration file, or of a template for one.
func ReadBalancer(path string) ([]byte, error) { return read(path, BalancerLimit) }

func read(path string, limit int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() { // Only reading reveals its size.
		limit = Limit
	}
	if info.Size() > limit {
		return nil, fmt.Errorf("%s: %w", path, LimitError(limit))
	}
	content := bytes.NewBuffer(make([]byte, 0, info.Size()+bytes.MinRead))
	size, err := content.ReadFrom(io.LimitReader(file, limit+1))
	if err != nil {
		return nil, err
	}
	if size > limit {
		return nil, fmt.Errorf("%s: %w", path, LimitError(limit))
	}
	return content.Bytes(), nil
}

// A LimitError is the limit in bytes that a file exceeds.
type LimitError int64

func (limit LimitError) Error() string {
	return fmt.Sprintf("the file is larger than the limit of %d MiB; is it the right file?", int64(limit)>>20)
}
