package ui

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/cmd/warrenctl/internal/ui/site"
)

// shellRig is a page whose verb floods its terminal and reads no input until it is ended.
type shellRig struct {
	*server
	t       *testing.T
	web     *httptest.Server
	logout  context.CancelFunc
	started chan string
}

func newShellRig(t *testing.T) *shellRig {
	r := &shellRig{t: t, started: make(chan string, 2*maxShells)}
	r.server = newServer(&ctl.Program{}, func(p *ctl.Program, ctx context.Context, args []string) int {
		r.started <- commandLine(args)
		for ctl.Sleep(ctx, time.Millisecond) == nil {
			io.WriteString(p.Out, "y\r\n")
		}
		return ctl.CodeInterrupted
	})
	r.sites = []*site.Site{{Name: "north", Flags: ctl.ClientFlags{Context: "north"}}}
	ctx, cancel := context.WithCancel(t.Context())
	r.web, r.logout = httptest.NewUnstartedServer(r.handler()), cancel
	r.web.Config.BaseContext = func(net.Listener) context.Context { return ctx }
	r.web.Start()
	t.Cleanup(func() {
		r.web.Close()
		r.awaitNoShells()
	})
	return r
}

const shellQuery = "site=north&task=web-1-1&program=sh"

func (r *shellRig) dial(query, origin, token string) (*websocket.Conn, int) {
	r.t.Helper()
	dialer := websocket.Dialer{Subprotocols: []string{"shell", "bearer." + token}}
	conn, answer, err := dialer.Dial("ws://"+r.web.Listener.Addr().String()+"/-/shell?"+query, http.Header{"Origin": {origin}})
	if answer == nil {
		r.t.Fatal(err)
	}
	if conn != nil {
		r.t.Cleanup(func() { conn.Close() })
		conn.WriteMessage(websocket.TextMessage, []byte(`{"columns": 80, "rows": 24}`))
	}
	return conn, answer.StatusCode
}

func (r *shellRig) open() *websocket.Conn {
	conn, _ := r.dial(shellQuery, r.web.URL, r.guard.token)
	return conn
}

func (r *shellRig) awaitNoShells() {
	r.t.Helper()
	ctltest.AwaitSite(r.t, "all shells have ended", func() bool { return r.shells.Load() == 0 })
}

// readToEnd confirms no frame.
func readToEnd(conn *websocket.Conn) (frames int, end string) {
	for ; ; frames++ {
		var m shellMessage
		if err := conn.ReadJSON(&m); err != nil || m.End != "" {
			return frames, m.End
		}
	}
}

func TestShellIsGuarded(t *testing.T) {
	r := newShellRig(t)
	for _, c := range []struct {
		query, origin, token string
		want                 int
	}{
		{shellQuery, r.web.URL, "wrong", http.StatusUnauthorized},
		{shellQuery, "http://127.0.0.1:8000", r.guard.token, http.StatusForbidden},
		{shellQuery, "null", r.guard.token, http.StatusForbidden},
		{"site=north&task=--user%3Droot&program=sh", r.web.URL, r.guard.token, http.StatusBadRequest},
		{"site=north&task=web-1-1&program=rm", r.web.URL, r.guard.token, http.StatusBadRequest},
		{"site=south&task=web-1-1&program=sh", r.web.URL, r.guard.token, http.StatusBadRequest},
	} {
		if _, got := r.dial(c.query, c.origin, c.token); got != c.want || len(r.started) > 0 {
			t.Errorf("%+v: status %d, %d verbs", c, got, len(r.started))
		}
	}
	if got := r.open().Subprotocol(); got != "shell" {
		t.Errorf("the protocol is %q", got)
	}
	if got, want := <-r.started, "warrenctl --context north exec -it task/web-1-1 -- sh"; got != want {
		t.Errorf("ran %q, want %q", got, want)
	}
}

func TestShellsAreLimitedAndEndWithTheirTabOrSession(t *testing.T) {
	r := newShellRig(t)
	var last *websocket.Conn
	for range maxShells {
		last = r.open()
		<-r.started
	}
	if _, end := readToEnd(r.open()); !strings.HasPrefix(end, "Too many shells") {
		t.Errorf("one more: %q", end)
	}
	last.Close()
	ctltest.AwaitSite(t, "one shell has ended", func() bool { return r.shells.Load() == maxShells-1 })
	r.logout()
	r.awaitNoShells()
}

func TestShellOfASilentBrowserEnds(t *testing.T) {
	defer func(was time.Duration) { shellSilence = was }(shellSilence)
	shellSilence = 300 * time.Millisecond
	r := newShellRig(t)
	conn := r.open()
	conn.WriteMessage(websocket.BinaryMessage, []byte("input that nobody reads"))
	if frames, end := readToEnd(conn); frames > 2 || !strings.Contains(end, "the browser has not answered") {
		t.Errorf("%d frames, and then %q", frames, end)
	}
	r.awaitNoShells()
}

func TestShellOfAPublishedPageRunsAsThePerson(t *testing.T) {
	f := newTestCluster(t).publish()
	token := strings.TrimPrefix(f.logIn("anna", v1.RoleOperator, ""), "Authorization: Bearer ")
	dialer := websocket.Dialer{Subprotocols: []string{"shell", "bearer." + token}}
	address := strings.Replace(f.url, "http", "ws", 1) + "/-/shell?site=cluster&task=web-1-1&program=sh"
	_, answer, _ := dialer.Dial(address, http.Header{"Host": {pageHost}, "Origin": {"https://" + pageHost + ":8443"}})
	if answer == nil || answer.StatusCode != http.StatusForbidden {
		t.Errorf("another port of the host: %v", answer)
	}
	conn, _, err := dialer.Dial(address, http.Header{"Host": {pageHost}, "Origin": {"https://" + pageHost}})
	f.check(err)
	defer conn.Close()
	f.check(conn.WriteMessage(websocket.TextMessage, []byte(`{"columns": 80, "rows": 24}`)))
	if _, end := readToEnd(conn); end != "ran as anna\nExit code 0" {
		t.Errorf("the shell has ended with %q", end)
	}
}

func TestLostShellNamesNoAddress(t *testing.T) {
	r := newShellRig(t)
	r.execute = func(p *ctl.Program, _ context.Context, _ []string) int {
		p.Note("warrenctl: lost the connection to warren at 127.0.0.1:43373,192.0.2.1:7070: EOF")
		return ctl.CodeFailed
	}
	if _, end := readToEnd(r.open()); !strings.Contains(end, "a change of your role") || strings.Contains(end, "43373") {
		t.Errorf("the shell has ended with %q", end)
	}
}
