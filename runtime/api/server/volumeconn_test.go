package server

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// echo has volumes that repeat many times what they receive.
type echo struct {
	plain chan bool // whether it arrived over a connection of its own
	bring func(ctx context.Context, manager, word string) (*rpc.VolumeConn, error)
}

const echoes, echoed = 3, 700_000

// SendVolume implements Volumes.
func (e echo) SendVolume(_ context.Context, volume string, conn io.ReadWriter) error {
	_, plain := conn.(*rpc.VolumeConn)
	e.plain <- plain
	if volume == "none" {
		return errors.New("volume none is elsewhere")
	}
	said := make([]byte, 5)
	for {
		if _, err := io.ReadFull(conn, said); err != nil {
			return err
		}
		for range echoes {
			if _, err := conn.Write(bytes.Repeat(said, echoed/len(said))); err != nil {
				return err
			}
		}
		if volume != "long" {
			return nil
		}
	}
}

// PushVolume implements Volumes.
func (e echo) PushVolume(ctx context.Context, volume, manager, word string) error {
	conn, err := e.bring(ctx, manager, word)
	if err != nil {
		return err
	}
	err = e.SendVolume(ctx, volume, conn)
	conn.CloseWithError(err)
	return err
}

// said returns the answer to a word sent over a connection to a volume.
func said(t *testing.T, conn io.ReadWriteCloser, word string) error {
	t.Helper()
	defer conn.Close()
	_, refused := io.WriteString(conn, word) // the reason is what comes from the other side
	got, err := io.ReadAll(conn)
	if err == nil && refused != nil {
		return refused
	}
	if err == nil && string(got) != strings.Repeat(word, echoes*echoed/len(word)) {
		t.Errorf("%d bytes came, not %d of them", len(got), echoes*echoed)
	}
	return err
}

// withVolumes serves volumes over TLS, and returns how to connect.
func withVolumes(t testing.TB, v VolumeData) (f *fixture, address string, o client.Options) {
	t.Helper()
	serverCert, serverPool := certificate(t, "server")
	userCert, userPool := certificate(t, v1.AdminName)
	f = serve(t, func(c *Config) { c.Volumes = v })
	l, err := ListenTLS("127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{serverCert}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: userPool})
	if err != nil {
		t.Fatal(err)
	}
	f.serveOn(t, l)
	return f, l.Addr().String(), client.Options{TLS: &tls.Config{Certificates: []tls.Certificate{userCert}, RootCAs: serverPool}}
}

// onlyCalls allows no other connections.
func onlyCalls(address string, o client.Options) client.Options {
	o.Dial = func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp", address) }
	return o
}

func dialled(t testing.TB, address string, o client.Options) *client.Store {
	t.Helper()
	s, err := client.Dial(address, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

// TestVolumesGoBesideCalls: the data of a volume has its own connection if possible, and otherwise goes through a call.
func TestVolumesGoBesideCalls(t *testing.T) {
	e := echo{plain: make(chan bool, 1)}
	f, address, o := withVolumes(t, e)
	for plain, s := range map[bool]*client.Store{true: dialled(t, address, o), false: dialled(t, address, onlyCalls(address, o))} {
		for volume, want := range map[string]string{"db": "", "none": "volume none is elsewhere"} {
			conn, err := s.Volumes.Fetch(t.Context(), volume)
			if err != nil {
				t.Fatal(err)
			}
			if err := said(t, conn, "hello"); (err != nil || want != "") && (err == nil || !strings.Contains(err.Error(), want)) {
				t.Errorf("beside calls: %t: volume %s: %v", plain, volume, err)
			}
			if got := <-e.plain; got != plain {
				t.Errorf("it went beside calls: %t, not %t", got, plain)
			}
		}
	}
	conn, err := dialled(t, address, o).Volumes.Fetch(t.Context(), "long")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, "again"); err != nil {
		t.Fatal(err)
	}
	if _, err := io.CopyN(io.Discard, conn, echoes*echoed); err != nil {
		t.Fatal(err)
	}
	f.shutdown(t) // which does not wait for more data from the other side
	if _, err := conn.Read(make([]byte, 1)); err == nil || errors.Is(err, io.EOF) {
		t.Errorf("a connection that was cut off ends with %v", err)
	}
}

// TestVolumesWithoutAnyone: both ways give the same reason for a refusal.
func TestVolumesWithoutAnyone(t *testing.T) {
	_, address, o := withVolumes(t, nil)
	conn, err := dialled(t, address, o).Volumes.Fetch(t.Context(), "db")
	if err == nil {
		err = said(t, conn, "hello")
	}
	if !errors.Is(err, client.ErrNotServed) {
		t.Error(err)
	}
}

// TestWorkersBringVolumes: nobody can connect to a worker, so it opens the connection when a manager asks for it. No other node may do that.
func TestWorkersBringVolumes(t *testing.T) {
	c := newCluster(t, nil)
	words := make(chan string, 1)
	e := echo{plain: make(chan bool, 1), bring: func(ctx context.Context, manager, word string) (*rpc.VolumeConn, error) {
		if manager != c.address {
			t.Errorf("asked by %s, not by %s", manager, c.address)
		}
		words <- word
		return c.worker.Volumes.DialPush(ctx, word)
	}}
	w := New(Config{Store: memstore.New(), Volumes: e, Log: c.config.Log})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- c.worker.Membership.ServeTunnel(ctx, w.Serve) }()
	defer func() { cancel(); <-ended; _ = w.Shutdown(t.Context()) }()
	there := <-c.members.reached

	word, arrives, done := c.ExpectConn("w1")
	sent := make(chan error, 1)
	go func() { sent <- there.Volumes.Push(t.Context(), "db", word) }()
	select {
	case conn := <-arrives:
		if err := said(t, conn, "there"); err != nil || !<-e.plain {
			t.Error(err)
		}
	case err := <-sent:
		t.Fatal("nothing arrives: ", err)
	}
	done()
	if err := <-sent; err != nil {
		t.Error(err)
	}
	<-words

	other, _, forget := c.ExpectConn("w2")
	defer forget()
	for what, word := range map[string]string{"a word that was said": word, "another node's": other, "no word": "x"} {
		if _, err := c.worker.Volumes.DialPush(t.Context(), word); err == nil || !strings.Contains(err.Error(), "403") {
			t.Errorf("%s: %v", what, err)
		}
	}
	if _, err := c.as(t, c.nobody(t)).Volumes.DialPush(t.Context(), other); err == nil {
		t.Error("it takes no certificate")
	}
	if err := there.Volumes.Push(t.Context(), "db", "x"); err == nil || errors.Is(err, store.ErrUnavailable) {
		t.Errorf("a connection that is refused: %v", err)
	}
}

// large is a volume of 64 MiB.
type large struct{ echo }

const largeSize = 64 << 20

// SendVolume implements Volumes.
func (large) SendVolume(_ context.Context, _ string, conn io.ReadWriter) error {
	for b, n := make([]byte, 1<<20), 0; n < largeSize; n += len(b) {
		if _, err := conn.Write(b); err != nil {
			return err
		}
	}
	return nil
}

// BenchmarkVolumes measures the cost of sending a volume, for both ends together.
func BenchmarkVolumes(b *testing.B) {
	_, address, o := withVolumes(b, large{})
	for name, o := range map[string]client.Options{"beside calls": o, "through calls": onlyCalls(address, o)} {
		b.Run(name, func(b *testing.B) {
			s, buf := dialled(b, address, o), make([]byte, 1<<20)
			b.SetBytes(largeSize)
			before := worked()
			for b.Loop() {
				conn, err := s.Volumes.Fetch(b.Context(), "db")
				if err != nil {
					b.Fatal(err)
				}
				if n, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, struct{ io.Reader }{conn}, buf); n != largeSize || err != nil {
					b.Fatal(n, err)
				}
				_ = conn.Close()
			}
			b.ReportMetric(float64((worked()-before).Milliseconds())/float64(b.N)*(1<<30/largeSize), "processor-ms/GiB")
		})
	}
}

// worked returns the processor time of this process.
func worked() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
