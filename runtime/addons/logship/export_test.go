package logship

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"syscall"
	"testing"
	"time"

	"warren.io/warren/runtime/internal/dial"
)

func TestErrorsAreStableAndComplete(t *testing.T) {
	refused := &net.OpError{Op: "dial", Addr: &net.TCPAddr{Port: 1}, Err: syscall.ECONNREFUSED}
	_, expired := (&x509.Certificate{Raw: []byte{0}, NotAfter: time.Unix(0, 0).UTC()}).
		Verify(x509.VerifyOptions{Roots: x509.NewCertPool()})
	for _, c := range []struct {
		err  error
		want string
	}{
		{refused, "connection refused"},
		{&net.OpError{Op: "proxyconnect", Err: refused}, "cannot reach the proxy: connection refused"},
		{
			&dial.Error{Direct: &net.DNSError{Name: "logs.invalid"}, Proxy: errors.New("407")},
			"cannot resolve logs.invalid; through the proxy: 407",
		},
		{
			&tls.CertificateVerificationError{Err: expired},
			"the server's certificate is valid only from 0001-01-01T00:00:00Z to 1970-01-01T00:00:00Z; " +
				"check it and the node's clock",
		},
	} {
		if got := failed(t.Context(), c.err).Err.Error(); got != c.want {
			t.Errorf("error = %q, want %q", got, c.want)
		}
	}
}
