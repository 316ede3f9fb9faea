package client

import (
	"crypto/tls"
	"errors"
	"net/http/httptest"
	"strings"
	"testing"

	"warren.io/warren/runtime/internal/dial"
)

// reworded is an error whose text does not give its cause away.
type reworded struct{ cause error }

func (reworded) Error() string   { return "rejected" }
func (e reworded) Unwrap() error { return e.cause }

func TestRejectedServerIsExplained(t *testing.T) {
	server := httptest.NewUnstartedServer(nil)
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	for cause, want := range map[error]string{
		dial.ErrWrongCluster: "it belongs to a different cluster than the token or the keys",
		dial.ErrNotManager:   "it is not a manager",
	} {
		reject := func(tls.ConnectionState) error { return reworded{cause} }
		config := &tls.Config{InsecureSkipVerify: true, VerifyConnection: reject}
		s, err := Dial(server.Listener.Addr().String(), Options{TLS: config})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		_, _, err = s.List(t.Context())
		if !errors.Is(err, ErrCertificate) || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("error = %v, want an ErrCertificate that ends with %q", err, want)
		}
	}
}
