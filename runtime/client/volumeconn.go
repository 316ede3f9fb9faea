package client

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"google.golang.org/grpc"
	"warren.io/warren/apis/rpc"
)

// Volumes moves the data of volumes between nodes.
type Volumes struct {
	conn    *Conn
	api     rpc.MovesClient
	machine string
	dial    func(context.Context) (net.Conn, error) // nil if there are only calls
}

// volumeDialer returns how to open connections beside the calls, nil if that is not possible.
func (o Options) volumeDialer(dial func(context.Context) (net.Conn, error), address string) func(context.Context) (net.Conn, error) {
	if o.Credential != "" { // those connections need a certificate
		return nil
	}
	if o.DialVolume != nil {
		dial = o.DialVolume
	} else if o.Dial != nil {
		return nil
	}
	if o.TLS == nil {
		return dial
	}
	config := o.TLS.Clone()
	config.NextProtos = []string{"http/1.1"}
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(address)
	}
	return func(ctx context.Context) (net.Conn, error) {
		conn, err := dial(ctx)
		if err != nil {
			return nil, err
		}
		t := tls.Client(conn, config)
		if err := t.HandshakeContext(ctx); err != nil {
			_ = conn.Close()
			return nil, err
		}
		return t, nil
	}
}

// volumeDialTimeout is how long opening one may take. Otherwise, the data goes through calls.
const volumeDialTimeout = 10 * time.Second

// open opens a connection for the data of a volume. It ends with ctx, or when it is closed.
func (v Volumes) open(ctx context.Context, path, name string) (*volumeConn, error) {
	if v.dial == nil {
		return nil, errors.New("this client cannot open separate data connections")
	}
	soon, cancel := context.WithTimeout(ctx, volumeDialTimeout)
	defer cancel()
	conn, err := v.dial(soon)
	if err != nil {
		return nil, err
	}
	late := context.AfterFunc(soon, func() { _ = conn.Close() })
	in := bufio.NewReaderSize(conn, 64<<10)
	err = v.upgrade(conn, in, path+url.PathEscape(name))
	if !late() && err == nil {
		err = context.Cause(soon)
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	rpc.SetKeepAlive(conn)
	return &volumeConn{VolumeConn: rpc.NewVolumeConn(conn, in), release: context.AfterFunc(ctx, func() { _ = conn.Close() })}, nil
}

func (v Volumes) upgrade(conn net.Conn, in *bufio.Reader, path string) error {
	r, err := http.NewRequest(http.MethodGet, "http://warren"+path, nil) //nolint:noctx // the connection ends with it
	if err != nil {
		return err
	}
	r.Header.Set("Connection", "Upgrade")
	r.Header.Set("Upgrade", rpc.VolumeProtocol)
	r.Header.Set(rpc.MachineHeader, v.machine)
	if err := r.Write(conn); err != nil {
		return err
	}
	answer, err := http.ReadResponse(in, r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusSwitchingProtocols {
		return fmt.Errorf("%s answers %s", v.conn.target, answer.Status)
	}
	return nil
}

// volumeConn is a connection that ends with a context, too.
type volumeConn struct {
	*rpc.VolumeConn
	release func() bool
}

// Close implements io.Closer.
func (p *volumeConn) Close() error {
	p.release()
	return p.VolumeConn.Close()
}

// DialPush opens the connection that a manager expects from this node, with the word that it was given.
func (v Volumes) DialPush(ctx context.Context, word string) (*rpc.VolumeConn, error) {
	p, err := v.open(ctx, rpc.PushPath, word)
	if err != nil {
		return nil, err
	}
	return p.VolumeConn, nil
}

// Push makes a node open such a connection to this one, and returns when the node has sent the volume, or failed.
func (v Volumes) Push(ctx context.Context, volume, word string) error {
	_, err := v.api.Bring(ctx, &rpc.BringRequest{Volume: volume, Word: word})
	return v.conn.explain(ctx, err)
}

// Fetch connects to the node that has the data of a volume. The connection ends with ctx, or when it is closed. If it cannot be opened beside
// the calls, the data goes through a call, whose error is also the better one.
func (v Volumes) Fetch(ctx context.Context, volume string) (io.ReadWriteCloser, error) {
	if p, err := v.open(ctx, rpc.FetchPath, volume); err == nil {
		return p, nil
	}
	ctx, cancel := context.WithCancel(ctx)
	stream, err := v.api.Fetch(ctx)
	if err == nil {
		_ = stream.Send(&rpc.FetchRequest{Volume: volume}) // the answer has the error
		return &volumeStream{conn: v.conn, ctx: ctx, cancel: cancel, stream: stream}, nil
	}
	cancel()
	return nil, v.conn.explain(ctx, err)
}

// volumeStream is a connection through a call.
type volumeStream struct {
	conn   *Conn
	ctx    context.Context
	cancel context.CancelFunc
	stream grpc.BidiStreamingClient[rpc.FetchRequest, rpc.FetchResponse]
	rest   []byte
}

// Read implements io.Reader.
func (f *volumeStream) Read(b []byte) (int, error) {
	for len(f.rest) == 0 {
		if err := f.next(); err != nil {
			return 0, err
		}
	}
	n := copy(b, f.rest)
	f.rest = f.rest[n:]
	return n, nil
}

// WriteTo implements io.WriterTo: managers pass messages on at full size.
func (f *volumeStream) WriteTo(w io.Writer) (done int64, err error) {
	for {
		n, err := w.Write(f.rest)
		done, f.rest = done+int64(n), f.rest[n:]
		if err != nil {
			return done, err
		}
		if err := f.next(); errors.Is(err, io.EOF) {
			return done, nil
		} else if err != nil {
			return done, err
		}
	}
}

// next waits for the next message.
func (f *volumeStream) next() error {
	m, err := f.stream.Recv()
	if errors.Is(err, io.EOF) {
		return io.EOF
	}
	if err != nil {
		return f.conn.explain(f.ctx, err)
	}
	f.rest = m.GetData()
	return nil
}

// Write implements io.Writer.
func (f *volumeStream) Write(b []byte) (int, error) {
	for n := 0; n < len(b); n += rpc.StreamChunk {
		if err := f.stream.Send(&rpc.FetchRequest{Data: b[n:min(n+rpc.StreamChunk, len(b))]}); err != nil {
			return n, io.ErrClosedPipe
		}
	}
	return len(b), nil
}

// Close implements io.Closer.
func (f *volumeStream) Close() error {
	f.cancel()
	return nil
}
