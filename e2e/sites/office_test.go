//go:build e2e

package sites

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

// office has a relay with a webhook, and the laptop of its first administrator.
type office struct {
	*harness.Cluster
	relay     *harness.Node
	anna      laptop
	notifyDir string
	posts     harness.Transcript
}

func writeFile(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	harness.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func newOffice(t *testing.T) *office {
	t.Helper()
	o := &office{Cluster: harness.New(t)}
	o.relay = o.Add("relay")
	record := func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(&o.posts, r.Body) }
	webhook := o.relay.Serve("127.0.0.1:0", http.HandlerFunc(record))
	o.notifyDir = filepath.Dir(writeFile(t, "url", "http://"+webhook+"/hook\n"))
	o.startRelay()
	o.anna = o.laptop("anna")
	o.anna.Feed(o.adminToken(), "site", "login", "-", "--user", "anna").Must()
	return o
}

func (o *office) adminToken() string {
	o.T.Helper()
	var token []byte
	o.Await("the relay has written a token", func() bool {
		token, _ = os.ReadFile(filepath.Join(o.relay.DataDir, "admin.token"))
		return len(token) > 0
	})
	return string(token)
}

func (o *office) address() string { return o.relay.Address.Addr().String() + ":443" }

func (o *office) startRelay() {
	o.relay.Start("relay", "--advertise", o.address(), "--data-dir", o.relay.DataDir,
		"--notify-dir", o.notifyDir, "--notify-format", "slack", "--notify-delay", "2s")
}

// shop returns machines behind a router of their own.
func (o *office) shop(machines ...string) (nodes []*harness.Node) {
	o.T.Helper()
	router, err := o.Network.AddRouter("r"+machines[0], testbed.Symmetric)
	harness.Must(o.T, err)
	for _, name := range machines {
		h, err := router.AddHost(name)
		harness.Must(o.T, err)
		nodes = append(nodes, o.Adopt(h))
	}
	return nodes
}

// forceProxy leaves a machine no way out but tinyproxy.
func (o *office) forceProxy(n *harness.Node) {
	o.T.Helper()
	gate := o.Add("gate")
	config := writeFile(o.T, "tinyproxy.conf", "Port 3128\nTimeout 600\nConnectPort 443\nLogLevel Critical\n")
	harness.Begin(gate.T, gate.Program("tinyproxy", "-d", "-c", config))
	at := gate.Address.Addr().String()
	n.Run("", "nft", "add table ip closed; add chain ip closed out { type filter hook output priority 0; }; "+
		"add rule ip closed out oifname eth0 ip daddr != "+at+" drop").Must()
	n.Env = []string{"HTTPS_PROXY=http://" + at + ":3128", "NO_PROXY=", "no_proxy="}
}

// laptop has only warrenctl.
type laptop struct{ *harness.Node }

func (o *office) laptop(name string) laptop {
	n := o.Add(name)
	n.Env = []string{"HOME=" + o.T.TempDir(), "WARREN_SERVER=", "HTTPS_PROXY=", "https_proxy="}
	return laptop{n}
}

// at returns the laptop with a context selected.
func (l laptop) at(site string) laptop {
	n := *l.Node
	n.Env = append([]string{"WARREN_CONTEXT=" + site}, n.Env...)
	return laptop{&n}
}

func (l laptop) token(args ...string) string {
	l.T.Helper()
	return strings.TrimSpace(l.Ctl(args...))
}

func matches(pattern, text string) bool {
	return regexp.MustCompile("(?m)" + pattern).MatchString(text)
}

func (l laptop) prints(pattern string, args ...string) {
	l.T.Helper()
	if out := l.Ctl(args...); !matches(pattern, out) {
		l.T.Errorf("%q prints no %q:\n%s", args, pattern, out)
	}
}

func (l laptop) fails(pattern string, args ...string) {
	l.T.Helper()
	if r := l.Try(args...); r.OK() || !matches(pattern, r.Stderr) {
		l.T.Errorf("%q: %v, want a failure with %q:\n%s%s", args, r.Err, pattern, r.Out, r.Stderr)
	}
}

// get requests a page from a port of the laptop, and returns the answer or the error.
func (l laptop) get(port, path string) string {
	conn, err := l.Dial(l.T.Context(), "tcp", "127.0.0.1:"+port)
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	_, _ = fmt.Fprintf(conn, "GET %s HTTP/1.0\r\n\r\n", path)
	page, _ := io.ReadAll(conn)
	return string(page)
}
