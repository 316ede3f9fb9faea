package logship

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/internal/dial"
)

// This file sends batches of log lines to a receiver, by OTLP/HTTP or syslog. It neither queues nor retries.

// exportConfig says where lines go, and where they come from.
type exportConfig struct {
	URL         string
	Credentials map[string][]byte
	Site, Node  string
	// Traffic is increased by each byte that a connection sends or receives.
	Traffic *atomic.Int64
}

// recordSource is a container.
type recordSource struct {
	Workload  meta.Key // zero if it is not known
	Container string   // its name on the node
}

// logRecord is a line, or a piece of a long one.
type logRecord struct {
	Source  recordSource
	Time    time.Time
	Stream  string
	Text    string
	Partial bool // the line goes on in the next record of this stream
}

// exportResult says what has become of a batch. With the zero value, all of it has arrived.
type exportResult struct {
	// Err is why the receiver cannot be used now. The batch is to be sent again, unless records were rejected.
	Err        error
	RetryAfter time.Duration
	// TooLarge asks for the same records in smaller batches.
	TooLarge bool
	// Rejected is the number of records that the receiver has refused for good. It has accepted the others.
	Rejected int
	// Detail is the receiver's reason for that, which may quote a record.
	Detail string
}

// exporter sends to one receiver, one batch at a time.
type exporter interface {
	// Export sends a batch. An empty one tests the receiver.
	Export(ctx context.Context, batch []logRecord) exportResult
	// Size returns about how many bytes a record adds to a batch, before compression.
	Size(logRecord) int64
	// Overhead returns about how many bytes a batch costs besides its records.
	Overhead() int64
	Close()
}

// newExporter returns the exporter for the URL of a LogTarget. It does not connect yet.
func newExporter(c exportConfig) (exporter, error) {
	u, err := url.Parse(c.URL)
	if err != nil {
		return nil, err
	}
	secure, err := tlsConfig(c.Credentials)
	if err != nil {
		return nil, err
	}
	if transport, ok := strings.CutPrefix(u.Scheme, "syslog+"); ok {
		return newSyslog(c, transport, u, secure), nil
	}
	return newOTLP(c, u, secure)
}

// meteredConn counts the traffic of a connection.
type meteredConn struct {
	net.Conn
	traffic *atomic.Int64
}

func (c meteredConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.traffic.Add(int64(n))
	return n, err
}

func (c meteredConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.traffic.Add(int64(n))
	return n, err
}

// failed returns the result for a network error.
func failed(ctx context.Context, err error) exportResult {
	if ctx.Err() != nil {
		return exportResult{Err: errors.New("the receiver does not answer in time")}
	}
	return exportResult{Err: stableError(err)}
}

// stableError leaves out addresses and the present time, with which each attempt would change the stored status.
func stableError(err error) error {
	if both, ok := errors.AsType[*dial.Error](err); ok {
		return fmt.Errorf("%w; through the proxy: %w", stableError(both.Direct), stableError(both.Proxy))
	}
	if dns, ok := errors.AsType[*net.DNSError](err); ok {
		return errors.New("cannot resolve " + dns.Name)
	}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		return fmt.Errorf("the server's certificate is valid only from %s to %s; check it and the node's clock",
			invalid.Cert.NotBefore.Format(time.RFC3339), invalid.Cert.NotAfter.Format(time.RFC3339))
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		if op.Op == "proxyconnect" {
			return fmt.Errorf("cannot reach the proxy: %w", stableError(op.Err))
		}
		if op.Addr != nil {
			return stableError(op.Err)
		}
	}
	return err
}
