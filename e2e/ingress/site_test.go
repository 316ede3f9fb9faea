//go:build e2e

package ingress

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// site is a manager and its workers, with the image of nginx, and a client on the same network.
type site struct {
	*harness.Cluster
	manager, client *harness.Node
}

func newSite(t *testing.T, names ...string) *site {
	t.Helper()
	s := &site{Cluster: harness.New(t)}
	s.client = s.AddOutsider("client")
	for _, name := range names {
		s.Add(name)
	}
	s.manager = s.Nodes[0]
	s.manager.StartCluster(s.Nodes[1:]...)
	image := nginxImage(t)
	for _, name := range names {
		s.manager.AwaitCtl("image", "import", image, "--node", name)
	}
	return s
}

func object(kind, name, spec string) string {
	return fmt.Sprintf("---\napiVersion: warren.io/v1\nkind: %s\nmetadata: {name: %s}\nspec: %s\n", kind, name, spec)
}

// web returns the service web with three tasks of nginx, which answer with a version from 1 to 9 and fail with others. update has more of
// spec.update. It is on a named network, of which the ingress is no part.
func web(version int, update string) string {
	return object("Service", "web", fmt.Sprintf(`{image: "warren.io/nginx:1", args: [/%d.conf], replicas: 3, networks: [shop],
  ports: [{port: 80, targetPort: 8080}], readiness: {http: {port: 8080}}, restart: {delay: 100ms}, update: {minHealthyTime: 1s, %s}}`, version, update))
}

// certificate returns a Secret with a self-signed certificate.
func certificate(t *testing.T, name string, serial int64, hosts ...string) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(serial), DNSNames: hosts, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
	chain, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	private, err2 := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	return object("Secret", name, fmt.Sprintf("{stringData: {tls.crt: %q, tls.key: %q}}",
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: chain}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})))
}

// answer is the response to a request. Without one, code is 0 and body has the error.
type answer struct {
	code           int
	body, location string
	leaf           *x509.Certificate
}

// get sends a request from the client to a node, on a new connection and whatever the host of the URL is.
func (s *site) get(n *harness.Node, url string) answer {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		_, port, _ := net.SplitHostPort(address)
		return s.client.Dial(ctx, network, net.JoinHostPort(n.Address.Addr().String(), port))
	}
	client := http.Client{Timeout: harness.Timeout, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}} //nolint:gosec // tests look at the leaf
	r, err := client.Get(url)
	if err != nil {
		return answer{body: err.Error()}
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return answer{body: err.Error()}
	}
	a := answer{code: r.StatusCode, body: string(body), location: r.Header.Get("Location")}
	if r.TLS != nil {
		a.leaf = r.TLS.PeerCertificates[0]
	}
	return a
}

// awaitVersion waits until web has three tasks and no others, all ready and with one version.
func (s *site) awaitVersion(version int) {
	s.T.Helper()
	s.Await(fmt.Sprint("version ", version, " runs"), func() bool {
		tasks := harness.Items[v1.Task](s.manager, "tasks")
		return len(tasks) == 3 && !slices.ContainsFunc(tasks, func(t v1.Task) bool {
			return !t.Status.Ready || !t.Metadata.Deleted.IsZero() || t.Spec.Args[0] != fmt.Sprintf("/%d.conf", version)
		})
	})
}

// wrkScript leaves most of the processors to the cluster, and says when answers come.
const wrkScript = `
function delay() return 10 end
local first = true
function response() if first then first = false; io.open(os.getenv("STARTED"), "w"):close() end end
`

var wrkRequests = regexp.MustCompile(`(\d+) requests in`)

// during runs f while wrk keeps connections to each node busy, by HTTP and HTTPS in turn, and fails the test if a request fails. Its requests
// are for the host shop.test, but it names the node's address in the TLS handshake.
func (s *site) during(what string, f func()) {
	s.T.Helper()
	dir := s.T.TempDir()
	script := filepath.Join(dir, "script.lua")
	if err := os.WriteFile(script, []byte(wrkScript), 0o644); err != nil {
		s.T.Fatal(err)
	}
	var all []*harness.Process
	for i, n := range s.Nodes {
		url, started := []string{"https://", "http://"}[i%2]+n.Address.Addr().String(), filepath.Join(dir, n.Name)
		cmd := s.client.Program("wrk", "-t1", "-c4", "-d10m", "--timeout", "30s", "-s", script, "-H", "Host: shop.test", url)
		cmd.Env = append(cmd.Env, "STARTED="+started)
		all = append(all, harness.Begin(s.T, cmd))
		s.Await("wrk gets answers from "+n.Name, func() bool { _, err := os.Stat(started); return err == nil })
	}
	f()
	total := 0
	for i, wrk := range all {
		r := wrk.Stop(os.Interrupt)
		found := wrkRequests.FindStringSubmatch(r.Out)
		if !r.OK() || found == nil || strings.Contains(r.Out, "Socket errors") || strings.Contains(r.Out, "Non-2xx") {
			s.T.Errorf("%s: requests to %s failed: %v", what, s.Nodes[i].Name, r)
			continue
		}
		n, _ := strconv.Atoi(found[1])
		total += n
	}
	s.T.Logf("%s: %d requests", what, total)
}

// restart ends warren on a node with a signal, starts it again, and waits until it has given the ingress its configuration.
func (s *site) restart(n *harness.Node, signal os.Signal) {
	s.T.Helper()
	if err := n.Cmd.Process.Signal(signal); err != nil {
		s.T.Fatal(err)
	}
	n.AwaitExit()
	s.start(n)
	s.Await(n.Name+" has its ingress again", func() bool {
		metrics := n.Get("/metrics").Body
		return strings.Contains(metrics, "warren_ingress_requests_total{") && strings.Contains(metrics, `controller="agent/ingress"`)
	})
}

func (s *site) start(n *harness.Node) {
	if n == s.manager {
		n.StartManager()
	} else {
		n.Start("run")
	}
}

// proxies returns the IDs of the ingress processes of a node.
func (s *site) proxies(n *harness.Node) (pids []int) {
	s.T.Helper()
	all, err := n.Processes()
	if err != nil {
		s.T.Fatal(err)
	}
	for _, p := range all {
		if len(p.Args) > 1 && p.Args[1] == "ingress" {
			pids = append(pids, p.PID)
		}
	}
	return pids
}
