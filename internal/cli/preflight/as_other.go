//go:build !linux

package preflight

// as runs f only for the present user: there is no systemd service here.
func as(a *account, _ string, f func() error) error {
	if a != nil {
		return errCannotSwitch
	}
	return f()
}
