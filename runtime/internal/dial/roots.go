package dial

import "crypto/x509"

// Roots returns the authorities of this machine, which need not have any, and those in pem. It reports whether pem had one.
func Roots(pem []byte) (*x509.CertPool, bool) {
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool()
	}
	return pool, pool.AppendCertsFromPEM(pem)
}
