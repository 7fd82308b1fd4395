package enroll

import (
	"crypto/x509"
	"net/netip"
	"time"

	"rollcall/internal/model/pki"
)

// These let a test outside the package give a node's clock any date.

func (s *Service) JoinAt(now time.Time, token Secret, name, service string, from netip.Addr) (*x509.Certificate, error) {
	answer, err := s.join(request(token, name, service), from, now)
	if err != nil {
		return nil, err
	}
	return must(pki.ParseCerts([]byte(answer.Certificate)))[0], nil
}

// CheckInAt returns the certificate that the machine has afterwards.
func (s *Service) CheckInAt(now time.Time, cert *x509.Certificate, from netip.Addr) (*x509.Certificate, error) {
	answer, err := s.checkIn(cert, from, now)
	if err != nil {
		return cert, err
	}
	s.noteInterfaces(identity(cert), []netip.Addr{from})
	if answer.Certificate != "" {
		cert = must(pki.ParseCerts([]byte(answer.Certificate)))[0]
	}
	return cert, nil
}

func (s *Service) CheckOutAt(now time.Time, cert *x509.Certificate, returns bool) error {
	return s.checkOut(identity(cert), returns, now)
}

func (s *Service) SweepAt(now time.Time) error { return s.sweep(now) }
