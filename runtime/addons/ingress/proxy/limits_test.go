package proxy

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"
)

const short = 500 * time.Millisecond

func TestHeaderLimit(t *testing.T) {
	p := startProxy(t, defaultLimits, to(startTask(t, says("ok")).address))
	expect(t, "below", summary(rawGet(t, p.plain, "a", "/", "Cookie: "+strings.Repeat("a", 63<<10))), "200 ok")
	expect(t, "many lines", summary(rawGet(t, p.plain, "a", "/", strings.Repeat("Keep-Alive: 1\r\n", 1000)+"A: a")), "200 ok") // the task gets one
	expect(t, "above", rawGet(t, p.plain, "a", "/", "Cookie: "+strings.Repeat("a", 70<<10)).Status, "431 ")
}

func TestConnectionLimit(t *testing.T) {
	l := defaultLimits
	l.connections = 1
	p := startProxy(t, l, to(startTask(t, says("ok")).address))
	first := dialRaw(t, p.plain)
	expect(t, "over the limit", summary(must(dialRaw(t, p.plain).send(""))), "503 503 Service Unavailable: too many connections\n")
	if rest, err := io.ReadAll(dialRaw(t, p.secure).Reader); len(rest) > 0 || err != nil {
		t.Errorf("over the limit with HTTPS: %q, %v", rest, err)
	}
	_ = first.Close()
	eventually(t, "the connection is closed", func() bool { return p.stats().Connections == 0 })
	expect(t, "below the limit", fmt.Sprint(summary(rawGet(t, p.plain, "a", "/")), p.stats().Refused), "200 ok2")
}

func TestSlowClientsAreDisconnected(t *testing.T) {
	t.Parallel()
	l := defaultLimits
	l.header, l.idle, l.stall = short, short, short
	r := to(startTask(t, says("ok")).address)
	r.Host = "a"
	p := startProxy(t, l, r)
	cases := []struct{ name, address, send, want string }{
		{"handshake", p.secure, "", ""},
		{"header", p.plain, "GET / HTTP/1.1\r\nHost: a\r\n", ""},
		{"idle", p.plain, "GET / HTTP/1.1\r\nHost: a\r\n\r\n", "HTTP/1.1 200 "},
		{"idle h2c", p.plain, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00", ""},
		{"body", p.plain, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nhalf", "HTTP/1.1 408 "},
		{"body without a route", p.plain, "POST / HTTP/1.1\r\nHost: b\r\nContent-Length: 9\r\n\r\nhalf", "HTTP/1.1 404 "},
	}
	var conns []rawConn
	for i, c := range cases {
		conns = append(conns, dialRaw(t, c.address))
		must(io.WriteString(conns[i].Conn, c.send))
	}
	body, send := io.Pipe()
	defer send.Close()
	expect(t, "body in HTTP/2", p.client(t, "h2").do("POST", "/", body), "404 ")
	for i, c := range cases {
		got, err := io.ReadAll(conns[i].Reader)
		if expect(t, c.name, string(got), c.want); err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
	}
	r.Host = ""
	p.set(r)
	body, send = io.Pipe()
	defer send.Close()
	expect(t, "body in HTTP/2", p.client(t, "h2").do("POST", "/", body), "408 ")
}

func TestClientThatDoesNotReadIsDisconnected(t *testing.T) {
	eachProtocol(t, func(t *testing.T, protocol string) {
		ended := make(chan bool)
		b := startTask(t, func(w http.ResponseWriter, _ *http.Request) {
			defer close(ended)
			for chunk, err := make([]byte, 1<<20), error(nil); err == nil; {
				_, err = w.Write(chunk)
			}
		})
		l := defaultLimits
		l.stall = short
		c := startProxy(t, l, to(b.address)).client(t, protocol)
		c.Timeout = 0
		defer must(c.Get(c.url)).Body.Close()
		await(t, "the backend is released", ended)
	})
}

func TestStreamWithoutAWindowIsReset(t *testing.T) {
	t.Parallel()
	l := defaultLimits
	l.stall = short
	c := dialRaw(t, startProxy(t, l, to(startTask(t, says("small")).address)).plain)
	must(io.WriteString(c.Conn, http2.ClientPreface))
	frames := http2.NewFramer(c.Conn, c.Reader)
	must(0, frames.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize}))
	const get = "\x82\x86\x84\x01\x01a" // GET http://a/ in HPACK
	must(0, frames.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte(get), EndStream: true, EndHeaders: true}))
	for {
		if reset, ok := must(frames.ReadFrame()).(*http2.RSTStreamFrame); ok {
			expect(t, "reset", reset.ErrCode.String(), "INTERNAL_ERROR")
			return
		}
	}
}

// The limits are for clients: a backend may take any time, also after it has read a body and begun its response.
func TestSlowBackendIsWaitedFor(t *testing.T) {
	eachProtocol(t, func(t *testing.T, protocol string) {
		b := startTask(t, func(w http.ResponseWriter, r *http.Request) {
			says("")(w, r)
			_ = http.NewResponseController(w).Flush()
			<-time.After(2 * short)
			fmt.Fprint(w, " late")
		})
		l := defaultLimits
		l.stall = short
		expect(t, "response", startProxy(t, l, to(b.address)).client(t, protocol).do("POST", "/", strings.NewReader("early")), "200 early late")
	})
}
