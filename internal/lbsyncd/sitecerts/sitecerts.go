// Package sitecerts reports the dates of the certificates that a load balancer serves to visitors. There, a failed renewal and a
// failed installation both show.
package sitecerts

import (
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"

	"github.com/prometheus/client_golang/prometheus"
)

// loadedDir has a file for each DNS name, which begins with the certificate that the load balancer has loaded.
const loadedDir = "/var/lib/rollcall/https"

// Certificates are by DNS name.
type Certificates map[string]*x509.Certificate

// OrScripts returns the certificates that lbsync has seen. If these are nil, it returns those that an older rollcall-https has installed.
func OrScripts(served Certificates) Certificates {
	if served != nil {
		return served
	}
	all := Certificates{}
	files, _ := os.ReadDir(loadedDir) // It is missing without HTTPS.
	for _, file := range files {
		text, _ := os.ReadFile(filepath.Join(loadedDir, file.Name())) // It may have been removed.
		if block, _ := pem.Decode(text); block != nil {
			if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
				all[file.Name()] = cert
			}
		}
	}
	return all
}

var (
	start = prometheus.NewDesc("rollcall_https_certificate_start_timestamp_seconds",
		"Start of the validity of a certificate for visitors.", []string{"name"}, nil)
	expiry = prometheus.NewDesc("rollcall_https_certificate_expiry_timestamp_seconds",
		"End of the validity of a certificate for visitors.", []string{"name"}, nil)
)

// A Collector is called at each scrape.
type Collector func() Certificates

// Describe implements [prometheus.Collector].
func (Collector) Describe(out chan<- *prometheus.Desc) {
	out <- start
	out <- expiry
}

// Collect implements [prometheus.Collector].
func (c Collector) Collect(out chan<- prometheus.Metric) {
	for name, cert := range c() {
		out <- prometheus.MustNewConstMetric(start, prometheus.GaugeValue, float64(cert.NotBefore.Unix()), name)
		out <- prometheus.MustNewConstMetric(expiry, prometheus.GaugeValue, float64(cert.NotAfter.Unix()), name)
	}
}
