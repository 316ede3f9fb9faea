package relay

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/dial"
)

const (
	requestTimeout = 30 * time.Second
	maxResponse    = 64 << 20
	maxHeader      = 16 << 10
	maxMessage     = 1 << 10
)

// Certificate wraps a key for TLS. Relays and users are known by their keys, so names and dates play no role.
func Certificate(key *ecdsa.PrivateKey) (tls.Certificate, error) {
	t := &x509.Certificate{NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)}
	t.Subject.CommonName = "warren"
	der, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	if err != nil {
		return tls.Certificate{}, err
	}
	leaf, err := x509.ParseCertificate(der)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, err
}

// Fingerprint identifies the key in the certificate of a relay.
func Fingerprint(c *x509.Certificate) string { return v1.Fingerprint(c.RawSubjectPublicKeyInfo) }

var errWrongKey = errors.New("the server has another key than the token names; " +
	"check the address, and that nothing in between decrypts TLS")

// ClientTLS accepts only the relay with a fingerprint.
func ClientTLS(fingerprint string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{"http/1.1"},
		InsecureSkipVerify: true, // the key is checked instead
		VerifyConnection: func(s tls.ConnectionState) error {
			if Fingerprint(s.PeerCertificates[0]) != fingerprint {
				return errWrongKey
			}
			return nil
		},
	}
}

// dialer is a dial.Dialer, except in tests.
type dialer interface {
	DialAvoiding(ctx context.Context, address string, avoid dial.Way) (net.Conn, dial.Way, error)
	Applies(address string) bool
}

// endpoint makes requests to a relay, each on its own connection.
type endpoint struct {
	address, fingerprint string
	dialer               dialer
	dialTimeout          time.Duration // 0 for that of the request
	failedWay            atomic.Int32  // the proxy.Way that has last led to something else than the relay
}

type request struct {
	method, path string
	upgrade      string
	body, result any
}

// answerError is a failure after a connection was made, which has cost the bytes of a handshake.
type answerError struct{ error }

func (e answerError) Unwrap() error { return e.error }

// do makes a request. After a success, the caller closes the connection.
func (e *endpoint) do(ctx context.Context, cert tls.Certificate, r request) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	secure, err := e.handshake(ctx, cert)
	if err != nil && e.failedWay.Load() != 0 && ctx.Err() == nil {
		secure, err = e.handshake(ctx, cert)
	}
	if err != nil {
		return nil, err
	}
	raw := secure.NetConn()
	stop := context.AfterFunc(ctx, func() { _ = raw.Close() })
	conn, err := e.exchange(secure, r)
	if !stop() {
		err = ctx.Err()
	}
	if err == nil {
		return conn, nil
	}
	_ = raw.Close()
	if ReasonOf(err) == "" {
		return nil, e.unreachable(err)
	}
	return nil, answerError{err}
}

func (e *endpoint) handshake(ctx context.Context, cert tls.Certificate) (*tls.Conn, error) {
	dialing, cancel := context.WithTimeout(ctx, cmp.Or(e.dialTimeout, requestTimeout))
	defer cancel()
	raw, way, err := e.dialer.DialAvoiding(dialing, e.address, dial.Way(e.failedWay.Load()))
	if err != nil {
		return nil, e.unreachable(err)
	}
	config := ClientTLS(e.fingerprint)
	config.ServerName, _, _ = net.SplitHostPort(e.address)
	config.Certificates = []tls.Certificate{cert}
	conn := tls.Client(raw, config)
	if err = conn.HandshakeContext(ctx); err == nil {
		return conn, nil
	}
	_ = raw.Close()
	if e.dialer.Applies(e.address) {
		e.failedWay.Store(int32(way))
	}
	if errors.Is(err, errWrongKey) {
		return nil, answerError{e.unreachable(err)}
	}
	return nil, e.unreachable(err)
}

func (e *endpoint) unreachable(cause error) error {
	return Errorf(Unreachable, "cannot reach the relay at %s: %v", e.address, cause)
}

func (e *endpoint) exchange(conn *tls.Conn, r request) (net.Conn, error) {
	var body bytes.Buffer
	if r.body != nil {
		if err := json.NewEncoder(&body).Encode(r.body); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequest(r.method, "https://"+e.address+r.path, &body)
	if err != nil {
		return nil, err
	}
	success := http.StatusOK
	if r.upgrade != "" {
		success = http.StatusSwitchingProtocols
		req.Header.Set("Connection", "Upgrade")
		req.Header.Set("Upgrade", r.upgrade)
	}
	if err := req.Write(conn); err != nil {
		return nil, err
	}
	limited := &io.LimitedReader{R: conn, N: maxHeader}
	reader := bufio.NewReader(limited)
	resp, err := http.ReadResponse(reader, req) //nolint:bodyclose // the connection is closed instead
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != success {
		return nil, e.refusal(resp)
	}
	limited.N = math.MaxInt64
	if r.result != nil {
		err = json.NewDecoder(io.LimitReader(resp.Body, maxResponse)).Decode(r.result)
	}
	return &bufferedConn{Conn: conn, raw: conn.NetConn(), reader: reader}, err
}

func (e *endpoint) refusal(resp *http.Response) error {
	var refusal Error
	err := json.NewDecoder(io.LimitReader(resp.Body, maxMessage)).Decode(&refusal)
	if err != nil || refusal.Reason == "" {
		if resp.StatusCode == http.StatusNotFound {
			return Errorf(Unsupported, "the relay at %s is too old for this; upgrade it first, which keeps all its sites",
				e.address)
		}
		return Errorf(Invalid, "the relay at %s answered with status %d", e.address, resp.StatusCode)
	}
	refusal.Message = strings.Join(strings.FieldsFunc(refusal.Message, unicode.IsControl), " ") // for terminals
	return &refusal
}

// bufferedConn is a connection from which more than a response may have been read.
type bufferedConn struct {
	net.Conn
	raw    net.Conn
	reader *bufio.Reader
}

func (c *bufferedConn) Read(b []byte) (int, error) { return c.reader.Read(b) }

// Close skips the farewell of TLS, which would wait for a peer that has vanished.
func (c *bufferedConn) Close() error { return c.raw.Close() }
