package proxy

import (
	"bufio"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

func TestBackendProtocol(t *testing.T) {
	eachProtocol(t, func(t *testing.T, protocol string) {
		r := to(startTask(t, func(w http.ResponseWriter, r *http.Request) { says(r.Proto)(w, r) }).address)
		p := startProxy(t, defaultLimits, r)
		c := p.client(t, protocol)
		expect(t, "default", c.do("POST", "/", strings.NewReader("!")), "200 HTTP/1.1!")
		r.H2C = true
		p.set(r)
		expect(t, "H2C", c.do("POST", "/", strings.NewReader("!")), "200 HTTP/2.0!")
	})
}

func TestLargeUpload(t *testing.T) {
	digest := func(r io.Reader) string {
		h := sha256.New()
		n, err := io.Copy(h, r)
		return fmt.Sprintf("%d %x %v", n, h.Sum(nil), err)
	}
	data := func() io.Reader { return io.LimitReader(rand.NewChaCha8([32]byte{}), 16<<20) }
	want := "200 " + digest(data())
	eachProtocol(t, func(t *testing.T, protocol string) {
		b := startTask(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, digest(r.Body)) })
		expect(t, "upload", startProxy(t, defaultLimits, to(b.address)).client(t, protocol).do("PUT", "/", data()), want)
	})
}

// Each line must come back before the next one is sent, so nothing may be buffered in either direction.
func TestStreamsInBothDirections(t *testing.T) {
	eachProtocol(t, func(t *testing.T, protocol string) {
		b := startTask(t, func(w http.ResponseWriter, r *http.Request) {
			c := http.NewResponseController(w)
			_, _ = c.EnableFullDuplex(), c.Flush()
			for lines := bufio.NewScanner(r.Body); lines.Scan(); _ = c.Flush() {
				fmt.Fprintln(w, lines.Text())
			}
			w.Header().Set(http.TrailerPrefix+"Done", "yes")
		})
		c := startProxy(t, defaultLimits, to(b.address)).client(t, protocol)
		body, send := io.Pipe()
		go fmt.Fprintln(send, 0)
		res := must(c.Post(c.url, "text/plain", body))
		lines := bufio.NewReader(res.Body)
		for i := range 3 {
			expect(t, "line", must(lines.ReadString('\n')), fmt.Sprintln(i))
			fmt.Fprintln(send, i+1)
		}
		_ = send.Close()
		expect(t, "end", string(must(io.ReadAll(lines)))+res.Trailer.Get("Done"), "3\nyes")
	})
}

func TestWebSocketOutlivesItsRouteAndADrain(t *testing.T) {
	t.Parallel()
	r := to(startTask(t, websocket.Handler(func(c *websocket.Conn) { _, _ = io.Copy(c, c) }).ServeHTTP).address)
	r.H2C = true
	l := defaultLimits
	l.stall, l.settle = 500*time.Millisecond, time.Hour
	p := startProxy(t, l, r)
	config := must(websocket.NewConfig("wss://"+p.secure, "https://shop.test"))
	config.TlsConfig = &tls.Config{InsecureSkipVerify: true}
	c := must(websocket.DialConfig(config))
	_ = c.SetDeadline(time.Now().Add(hangGuard))
	for _, change := range []func(){func() {}, func() { p.set() }, p.drain} {
		change()
		var got string
		must(0, websocket.Message.Send(c, "ping"))
		must(0, websocket.Message.Receive(c, &got))
		expect(t, "echo", got, "ping")
	}
	_ = c.Close()
	for _, port := range p.closePorts() {
		await(t, "the port is done", port.done)
	}
}

// echoUntilBye ends the stream with an error while the client's side is still open.
func echoUntilBye(_ any, s grpc.ServerStream) error {
	if method, _ := grpc.MethodFromServerStream(s); method != "/test/Echo" {
		return status.Error(codes.Unimplemented, "no such method")
	}
	for {
		var m wrapperspb.StringValue
		if err := s.RecvMsg(&m); err != nil {
			return err
		}
		if m.Value == "bye" {
			s.SetTrailer(metadata.Pairs("last", "word"))
			return status.Error(codes.Aborted, "bye")
		}
		if err := s.SendMsg(&m); err != nil {
			return err
		}
	}
}

func TestGRPC(t *testing.T) {
	t.Parallel()
	listener, backend := listenTCP(), grpc.NewServer(grpc.UnknownServiceHandler(echoUntilBye))
	go backend.Serve(listener)
	defer backend.Stop()
	l := defaultLimits
	l.stall, l.header = 500*time.Millisecond, 500*time.Millisecond
	p := startProxy(t, l, to(addressOf(listener)))
	ctx, cancel := context.WithTimeout(t.Context(), hangGuard)
	defer cancel()
	var streams []grpc.ClientStream
	for address, creds := range map[string]credentials.TransportCredentials{p.plain: insecure.NewCredentials(), p.secure: credentials.NewTLS(&tls.Config{InsecureSkipVerify: true})} {
		c := must(grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(creds), grpc.WithNoProxy()))
		defer c.Close()
		err := c.Invoke(ctx, "/test/Other", wrapperspb.String(""), new(wrapperspb.StringValue), grpc.WaitForReady(true))
		expect(t, "a response of trailers only", fmt.Sprint(err), "rpc error: code = Unimplemented desc = no such method")
		streams = append(streams, must(c.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/test/Echo")))
	}
	say := func(s grpc.ClientStream, text string) string {
		var m wrapperspb.StringValue
		_ = s.SendMsg(wrapperspb.String(text))
		err := s.RecvMsg(&m)
		return fmt.Sprint(m.Value, err)
	}
	for _, s := range streams {
		expect(t, "echo", say(s, "one"), "one<nil>")
	}
	for range 2 { // the streams are silent for longer than the limits
		_, _ = io.ReadAll(dialRaw(t, p.plain).Reader)
	}
	for _, s := range streams {
		expect(t, "echo after a silence", say(s, "two"), "two<nil>")
		expect(t, "end", say(s, "bye"), "rpc error: code = Aborted desc = bye")
		expect(t, "trailer", fmt.Sprint(s.Trailer()["last"]), "[word]")
	}
}

func TestTruncatedResponseIsAnError(t *testing.T) {
	eachProtocol(t, func(t *testing.T, protocol string) {
		b := startTask(t, func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, "half")
			_ = http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		})
		if got := startProxy(t, defaultLimits, to(b.address)).client(t, protocol).do("GET", "/", nil); strings.HasPrefix(got, "200") {
			t.Errorf("got %q", got)
		}
	})
}
