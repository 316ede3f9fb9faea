package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/internal/metric"
)

var (
	certificateExpiry = metric.Desc("warren_ingress_certificate_expiry_timestamp_seconds", "When the certificate that is served for a host expires.",
		"ingress", "host")
	certificateFailing = metric.Desc("warren_ingress_certificate_failing", "1 if the last attempt to get a certificate has failed.",
		"certificate", "host")
)

// collectCertificates reports the certificates of Ingresses.
func collectCertificates(s *control.Snapshot, out chan<- prometheus.Metric) {
	for o := range each[v1.Ingress](s) {
		seen := map[string]bool{}
		for _, c := range o.Status.Certificates {
			for _, host := range c.Hosts {
				if !seen[host] {
					seen[host] = true
					out <- metric.Gauge(certificateExpiry, float64(c.NotAfter.Unix()), o.Key().Name, host)
				}
			}
		}
	}
	for c := range each[v1.Certificate](s) {
		if len(c.Status.Ingresses) > 0 {
			out <- metric.Gauge(certificateFailing, oneIf(c.Status.Failure.Reason != ""), c.Metadata.Name, c.Spec.Host)
		}
	}
}
