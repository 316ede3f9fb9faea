package relay

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/runtime/internal/dial"
)

// stickyDeadline never clears a deadline, like the HTTP server of Go 1.26.6.
type stickyDeadline struct{ net.Conn }

func (c stickyDeadline) SetReadDeadline(at time.Time) error {
	if at.IsZero() {
		return nil
	}
	return c.Conn.SetReadDeadline(at)
}

// lifeOfLink serves a connection for at most an hour.
func lifeOfLink(ctx context.Context, conn net.Conn) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	began := time.Now()
	l := Link{Reporter: new(Reporter)}
	l.serve(ctx, stickyDeadline{conn}, "")
	return time.Since(began)
}

func TestIdleLinkLasts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		life := make(chan time.Duration, 1)
		go func() { life <- lifeOfLink(t.Context(), near) }()
		transport := http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return far, nil }}
		transport.Protocols, transport.HTTP2 = HTTP2(2 * PingAfter)
		client, err := transport.NewClientConn(t.Context(), "http", "site:80")
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if got := <-life; got != time.Hour {
			t.Errorf("the link ended after %s, want an hour", got)
		}
	})
}

func TestLinkWithoutPrefaceEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, _ := net.Pipe()
		if got := lifeOfLink(t.Context(), near); got != requestTimeout {
			t.Errorf("the link ended after %s, want %s", got, requestTimeout)
		}
	})
}

// firewall refuses the first dial, and drops all others.
type firewall struct {
	dial.Dialer
	dials   []time.Time
	longest time.Duration
}

func (f *firewall) DialAvoiding(ctx context.Context, _ string, _ dial.Way) (net.Conn, dial.Way, error) {
	began := time.Now()
	f.dials = append(f.dials, began)
	if len(f.dials) == 1 {
		return nil, 0, syscall.ECONNREFUSED
	}
	<-ctx.Done()
	f.longest = max(f.longest, time.Since(began))
	return nil, 0, ctx.Err()
}

func TestDroppedDialsDoNotHoldUpRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		l := Link{
			Addresses: func() []string { return []string{"relay.test:443"} },
			Identify:  func() (Hello, tls.Certificate) { return Hello{}, tls.Certificate{} },
			OnAttempt: func(string, error) {},
			Reporter:  new(Reporter),
		}
		var f firewall
		l.run(ctx, &f)
		if got := f.dials[2].Sub(f.dials[0]); got > 5*time.Second {
			t.Errorf("the second retry came after %s, want at most 5s", got)
		}
		for i, at := range f.dials[1:] {
			if gap := at.Sub(f.dials[i]); gap > slowestRetry {
				t.Fatalf("retry %d came after %s, want at most %s", i+1, gap, slowestRetry)
			}
		}
		if f.longest != requestTimeout {
			t.Errorf("a slow network gets %s, want %s", f.longest, requestTimeout)
		}
	})
}
