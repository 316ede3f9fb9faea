package client

import (
	"errors"
	"testing"

	"warren.io/warren/runtime/addons/sites/relay"
)

// Errors of libraries are explained in plain words. The class of an error tells what may help.
func TestReason(t *testing.T) {
	for text, want := range map[string]struct {
		means string
		class error
	}{
		`error reading server preface: raw-read unix @->/x.sock: use of closed network connection`: {"it does not answer", ErrNoAnswer},
		`error reading server preface: EOF`: {"it closed the connection at once; does it require keys?", ErrCertificate},
		`error reading server preface: read tcp 127.0.0.1:1->127.0.0.1:2: read: connection reset by peer`:                        {"it closed the connection at once; does it require keys?", ErrCertificate},
		`error reading server preface: remote error: tls: unknown certificate authority`:                                         {"it does not accept the keys", ErrCertificate},
		`tls: failed to verify certificate: x509: certificate signed by unknown authority`:                                       {"its certificate is from a different cluster than the keys", ErrCertificate},
		`tls: failed to verify certificate: x509: certificate is valid for 127.0.0.1, ::1, not 10.0.0.9`:                         {"its certificate is not for this name or address", ErrCertificate},
		`tls: failed to verify certificate: x509: certificate has expired or is not yet valid: current time 1970 is before 2026`: {"its certificate is not valid at this time; is the clock right on both sides?", ErrCertificate},
		`tls: first record does not look like a TLS handshake`:                                                                   {"it does not use keys; is it another program, or the metrics port?", nil},
		`dial tcp 10.9.9.9:7070: i/o timeout`:                                                                                    {"it does not answer", ErrNoAnswer},
		`dial tcp: lookup nowhere on 10.0.0.1:53: no such host`:                                                                  {"no host has that name", nil},
		`error reading from server: read tcp 127.0.0.1:1->127.0.0.1:2: read: connection reset by peer`:                           {"", nil},
		`something new`: {"", nil},
	} {
		if means, class := explainDialError(text); means != want.means || !errors.Is(class, want.class) {
			t.Errorf("%s: %q %v", text, means, class)
		}
	}
	if got := rootMessage(`connection error: desc = "transport: authentication handshake failed: tls: x"`); got != "authentication handshake failed: tls: x" {
		t.Errorf("%q", got)
	}
}

// An error while writing to the socket of a node that was killed does not mean that the node wants keys.
func TestKilledAtItsSocket(t *testing.T) {
	err := (&Conn{target: "unix:///run/warren/warren.sock"}).unreachable(errors.New("transport: write unix @->/run/warren/warren.sock: write: broken pipe"))
	if want := "lost the connection to warren at unix:///run/warren/warren.sock: the process has exited"; err.Error() != want || errors.Is(err, ErrCertificate) || !errors.Is(err, ErrUnavailable) {
		t.Errorf("got %v", err)
	}
}

func TestOnlyPassingFailuresOfARelayAreUnavailable(t *testing.T) {
	for cause, passes := range map[relay.Error]bool{
		{Reason: relay.Unreachable}: true, {Reason: relay.Silent}: true,
		{Reason: relay.Unauthenticated}: false, {Reason: relay.NotFound}: false,
	} {
		err := new(Conn).unreachable(&cause)
		if errors.Is(err, ErrUnavailable) != passes || relay.ReasonOf(err) != cause.Reason {
			t.Errorf("%s: got %#v", cause.Reason, err)
		}
	}
}
