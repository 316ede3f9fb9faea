package proxy

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// dropPackets makes a socket ignore all that arrives, until restore is called.
func dropPackets(t *testing.T, c *net.TCPConn) (restore func()) {
	t.Helper()
	raw := must(c.SyscallConn())
	dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET}}
	var err error
	must(0, raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll)
	}))
	if errors.Is(err, unix.EPERM) {
		t.Skip("this kernel filters a TCP socket only with CAP_NET_ADMIN")
	}
	must(0, err)
	return func() {
		must(0, raw.Control(func(fd uintptr) {
			must(0, unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0))
		}))
	}
}

func TestWebSocketOutlivesAGap(t *testing.T) {
	t.Parallel()
	const upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
	l := listenTCP()
	defer l.Close()
	p := startProxy(t, defaultLimits, to(addressOf(l)))
	c := dialRaw(t, p.plain)
	must(io.WriteString(c.Conn, "GET / HTTP/1.1\r\nHost: a\r\n"+upgrade))
	conn := must(l.AcceptTCP())
	defer conn.Close()
	must(http.ReadRequest(bufio.NewReader(conn)))
	must(io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\n"+upgrade))
	expect(t, "handshake", summary(must(http.ReadResponse(c.Reader, nil))), "101 ")
	go func() { _, _ = io.Copy(conn, conn) }()

	gap := time.AfterFunc(5*time.Second, dropPackets(t, conn))
	defer gap.Stop()
	must(io.WriteString(c.Conn, "ping\n"))
	if got, err := c.ReadString('\n'); got != "ping\n" {
		t.Errorf("echo = %q, %v; want ping", got, err)
	}
}

// The backend closes an idle connection after 2 s, as gunicorn does, and at the worst moment: a POST is on its way.
func TestPOSTDoesNotMeetTheEndOfAKeepAlive(t *testing.T) {
	t.Parallel()
	expired := make(chan error, 2)
	b := startTask(t, func(w http.ResponseWriter, r *http.Request) {
		must(io.ReadAll(r.Body))
		conn, buffered, err := http.NewResponseController(w).Hijack()
		must(0, err)
		defer conn.Close()
		must(io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"))
		_ = conn.SetReadDeadline(time.Now().Add(2 * time.Second))
		_, err = buffered.ReadByte()
		expired <- err
		if errors.Is(err, os.ErrDeadlineExceeded) {
			_ = conn.SetReadDeadline(time.Now().Add(hangGuard))
			_, _ = buffered.ReadByte()
		}
	})
	c := startProxy(t, defaultLimits, to(b.address)).client(t, "http")
	expect(t, "first", c.do("POST", "/", strings.NewReader("x")), "200 ")
	cause := await(t, "one side gives up the connection", expired)
	expect(t, "after "+cause.Error(), c.do("POST", "/", strings.NewReader("x")), "200 ")
}
