//go:build e2e

package ingress

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

const pageURL = "https://ui.shop.test/"

// pagePID returns the process of the page on a node, or 0.
func (s *site) pagePID(n *harness.Node) int {
	s.T.Helper()
	all, err := n.Processes()
	if err != nil {
		s.T.Fatal(err)
	}
	for _, p := range all {
		if len(p.Args) > 1 && p.Args[1] == "ui" {
			return p.PID
		}
	}
	return 0
}

func (s *site) showsPage(n *harness.Node) bool {
	a := s.get(n, pageURL)
	return a.code == 200 && strings.Contains(a.body, "/-/app.js")
}

// crashPage kills the process of the page, and waits for the next one.
func (s *site) crashPage(n *harness.Node) {
	s.T.Helper()
	pid := s.pagePID(n)
	if pid == 0 {
		s.T.Fatal("the page does not run")
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		s.T.Fatal(err)
	}
	s.Await("another process serves the page", func() bool { return s.pagePID(n) != pid && s.showsPage(n) })
}

// checkNoRights looks at the process of the page from outside.
func (s *site) checkNoRights(n *harness.Node) {
	s.T.Helper()
	proc := fmt.Sprint("/proc/", s.pagePID(n))
	for file, patterns := range map[string][]string{
		"status":        {`Uid:(\s+65534){4}`, `Gid:(\s+65534){4}`, `Groups:\s*\n`, `NoNewPrivs:\s+1`, `CapEff:\s+0+\n`},
		"limits":        {`Max data size\s+402653184\s+402653184`},
		"oom_score_adj": {`^500`},
		"environ":       {`^((PATH|GOMEMLIMIT|GOGC|WARREN_COMPANION_\w+|\w+_PROXY|SSL_CERT_\w+)=[^\x00]*\x00)+$`},
	} {
		text, err := os.ReadFile(proc + "/" + file)
		for _, pattern := range patterns {
			if !regexp.MustCompile(pattern).Match(text) {
				s.T.Errorf("%s does not match %s: %q, %v", file, pattern, text, err)
			}
		}
	}
	var files []string
	err := filepath.Walk(proc+"/root/", func(path string, info os.FileInfo, err error) error {
		if err == nil && (info.Sys().(*syscall.Stat_t).Uid != 0 || info.Mode()&0o022 != 0) {
			s.T.Errorf("the page can write %s", path)
		}
		files = append(files, strings.TrimPrefix(path, proc+"/root"))
		return err
	})
	if got, want := strings.Join(files, " "), "/ /config.json /etc /etc/hosts /etc/resolv.conf"; got != want {
		s.T.Errorf("the page sees %s, want %s; %v", got, want, err)
	}
}

func TestPublishedPage(t *testing.T) {
	s := newSite(t, "m1", "w1")
	m, w := s.manager, s.Nodes[1]
	m.Apply(web(1, "")+object("Ingress", "any", `{rules: [{service: web}, {host: "*.shop.test", path: /-, service: web}],
  tls: [{hosts: ["*.shop.test"], issuer: Internal}]}`), "--wait")
	if s.showsPage(m) || s.pagePID(m) != 0 {
		t.Fatal("the page is on by default")
	}

	s.manager.Try("ui", "--publish", "ui.shop.test").Want(0, pageURL+"\n")
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(m.Ctl("certificate", "authority")))
	if !s.showsPage(m) {
		t.Fatalf("the command has succeeded, but: %+v", s.get(m, pageURL))
	}
	if _, err := s.get(m, pageURL).leaf.Verify(x509.VerifyOptions{DNSName: "ui.shop.test", Roots: roots}); err != nil {
		t.Error(err)
	}
	if a := s.get(m, "http://ui.shop.test/"); a.location != pageURL {
		t.Errorf("without TLS: %+v", a)
	}
	if a := s.get(m, pageURL+"-/app.js"); !strings.Contains(a.body, "fetch(") {
		t.Errorf("the wildcard has answered for the page: %+v", a)
	}
	s.Await("the worker closes the host", func() bool { return s.get(w, pageURL+"-/app.js").code == 503 })
	if leaf := s.get(w, pageURL).leaf; s.pagePID(w) != 0 || leaf.DNSNames[0] != "*.shop.test" {
		t.Errorf("the worker has the process %d, and a certificate for %s", s.pagePID(w), leaf.DNSNames)
	}
	s.checkNoRights(m)
	s.manager.Try("ui", "--publish", "ui.shop.test").Want(0, "ingress/ui unchanged")

	config := filepath.Join(t.TempDir(), "config.yaml")
	token := strings.TrimSpace(m.Ctl("token", "create", "--user", "olga", "--role", "operator"))
	m.Ctl("--config", config, "login", m.APIAddress(), "--token", token, "--context", "olga")
	refused := func(words, stdin string, args ...string) {
		t.Helper()
		r := m.Feed(stdin, append([]string{"--config", config, "--context", "olga"}, args...)...)
		if r.OK() || !strings.Contains(r.Stderr, words) {
			t.Errorf("an operator's %s: %v, want %q in\n%s%s", args, r.Err, words, r.Out, r.Stderr)
		}
	}
	onPort := object("Service", "front", `{image: "warren.io/nginx:1", args: [/1.conf], nodePorts: [{hostPort: 443, targetPort: 8080}]}`)
	refused("admin", "", "ui", "--publish", "mine.test")
	refused("admin", "", "delete", "ingress", "ui")
	refused("the host ui.shop.test is taken by", object("Ingress", "mine", "{rules: [{host: ui.shop.test, path: /x, service: web}]}"), "apply", "-f", "-")
	refused("leads to the page", onPort, "apply", "-f", "-")
	m.Apply(onPort)
	s.Await("the taken port is reported", func() bool { return strings.Contains(m.Ctl("describe", "ingress/ui"), "published by service front") })
	m.Ctl("delete", "service/front", "service/web", "--wait")
	s.Await("the page answers beside a broken route", func() bool { return s.get(m, "http://other.example/").code == 503 && s.showsPage(m) })
	s.crashPage(m)

	address := m.Address.Addr().String()
	s.manager.Try("ui", "--publish", address).Want(0, "https://"+address+"/\n")
	if a := s.get(m, "https://"+address+"/"); !strings.Contains(a.body, "/-/app.js") || a.leaf.VerifyHostname(address) != nil {
		t.Errorf("at the manager's address: %+v", a)
	}

	m.Apply(certificate(t, "own", 7, "ui.shop.test"))
	s.manager.Try("ui", "--publish", "ui.shop.test", "--secret", "own").Want(0, pageURL)
	if serial := s.get(m, pageURL).leaf.SerialNumber.Int64(); serial != 7 {
		t.Errorf("serial = %d, want that of the Secret", serial)
	}
	m.Ctl("patch", "ingress/ui", "-p", `{"spec":{"rules":[{"host":"ui.shop.test","ui":{},"allow":{"addresses":["203.0.113.7"]}}]}}`)
	s.manager.Try("ui", "--publish", "ui.shop.test").Want(0, pageURL)
	if a := s.get(m, pageURL); a.code != 403 {
		t.Errorf("from an address that is not allowed: %+v", a)
	}

	m.Ctl("delete", "ingress", "ui")
	s.Await("the page is off", func() bool { return s.pagePID(m) == 0 && s.get(m, pageURL).code == 404 })
}

// TestPublishedPageWithoutAManager stops the leader's warren, and then its machine.
func TestPublishedPageWithoutAManager(t *testing.T) {
	s := newSite(t, "m1")
	for _, name := range []string{"m2", "m3"} {
		n := s.Add(name)
		n.JoinAs("manager", s.manager, "--listen", n.APIAddress())
		s.manager.AwaitNodes(v1.NodeReady, name)
		s.Nodes = append(s.Nodes, n)
	}
	s.Await("three managers vote", func() bool {
		out := s.manager.Try("cluster", "status").Out
		return len(regexp.MustCompile(`(?m)^m\d +(leader|follower) +yes`).FindAllString(out, -1)) == 3
	})
	s.manager.Try("ui", "--publish", "ui.shop.test").Want(0, pageURL)
	key := s.logIn(s.manager, "vera")
	leader := regexp.MustCompile(`(?m)^(m\d) +leader`).FindStringSubmatch(s.manager.Ctl("cluster", "status"))[1]
	first := s.Nodes[slices.IndexFunc(s.Nodes, func(n *harness.Node) bool { return n.Name == leader })]

	first.KillWarren()
	for _, n := range s.Nodes {
		s.awaitCurrent(n, key)
	}
	if err := first.Cut(); err != nil {
		t.Fatal(err)
	}
	for _, n := range slices.DeleteFunc(s.Nodes, func(n *harness.Node) bool { return n == first }) {
		s.awaitCurrent(n, s.logIn(n, "at-"+n.Name))
	}
}

// TestPublishedPageOnASingleBox has a manager without --listen, whose authority is replaced and whose disk fills up.
func TestPublishedPageOnASingleBox(t *testing.T) {
	s := &site{Cluster: harness.New(t)}
	s.client, s.manager = s.Add("client"), s.Add("m1")
	m := s.manager
	if err := syscall.Mount("tmpfs", m.DataDir, "tmpfs", 0, "size=300M"); err != nil { // the testbed unmounts it
		t.Fatal(err)
	}
	m.Start("run", "--node-name", "m1")
	m.AwaitNodes(v1.NodeReady, "m1")
	s.manager.Try("ui", "--publish", "ui.shop.test").Want(0, pageURL)
	key := s.logIn(m, "vera")
	s.awaitCurrent(m, key)

	before := s.pagePID(m)
	m.KillWarren()
	m.Start("run")
	s.Await("the next warren runs its own program", func() bool { return s.pagePID(m) != before })
	s.awaitCurrent(m, key)

	m.Ctl("user", "rm", "vera") // or the rotation would wait for her
	m.Ctl("cluster", "rotate-ca")
	authority := m.Ctl("get", "cluster/"+v1.ClusterName, "-o", "jsonpath={.status.authorities}")
	s.Await("the page knows only the new authority", func() bool {
		var config struct{ Authorities string }
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/root/config.json", s.pagePID(m)))
		return json.Unmarshal(text, &config) == nil && strings.TrimSpace(config.Authorities) == strings.TrimSpace(authority)
	})
	key = s.logIn(m, "nina")

	s.Await("the disk is full", func() bool {
		ballast, err := os.CreateTemp(m.DataDir, "ballast")
		for block := make([]byte, 1<<20); err == nil; {
			_, err = ballast.Write(block)
		}
		ballast.Close()
		ready := m.Get("/readyz").Body
		return strings.Contains(ready, "MiB are free")
	})
	s.crashPage(m)
	s.Await("the page shows the cluster", func() bool { return strings.Contains(s.firstFrame(m, key), "m1") })
}

// ask sends a request to the page on a node, and returns the first line of a successful answer that has a text.
func (s *site) ask(n *harness.Node, method, path, key, body, text string) string {
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return s.client.Dial(ctx, network, n.Address.Addr().String()+":443")
	}
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	request, _ := http.NewRequest(method, pageURL+path, strings.NewReader(body))
	if key != "" {
		request.Header.Set("Authorization", "Bearer "+key)
	}
	r, err := client.Do(request)
	if err != nil {
		return ""
	}
	defer r.Body.Close()
	for lines := bufio.NewReader(r.Body); err == nil; {
		var line string
		if line, err = lines.ReadString('\n'); r.StatusCode != 200 {
			s.T.Logf("%s %s at %s: %s %s", method, path, n.Name, r.Status, line)
			break
		}
		if strings.Contains(line, text) {
			return line
		}
	}
	return ""
}

// logIn makes a viewer, and returns what the browser would keep.
func (s *site) logIn(n *harness.Node, user string) string {
	s.T.Helper()
	var answer struct{ Token string }
	s.Await(user+" logs in", func() bool {
		r := n.Try("token", "create", "--user", user, "--role", "viewer")
		if strings.Contains(r.Stderr, "forbidden") {
			s.T.Fatal(r.Stderr)
		}
		body := fmt.Sprintf(`{"link": %q}`, strings.TrimSpace(r.Out))
		return r.OK() && json.Unmarshal([]byte(s.ask(n, "POST", "-/login", "", body, "token")), &answer) == nil
	})
	return answer.Token
}

func (s *site) firstFrame(n *harness.Node, key string) string {
	return s.ask(n, "GET", "-/page?url=/cluster/nodes", key, "", "m1")
}

// awaitCurrent waits until the page on a node has data that are not stale.
func (s *site) awaitCurrent(n *harness.Node, key string) {
	s.T.Helper()
	s.Await("the page on "+n.Name+" shows the cluster", func() bool {
		frame := s.firstFrame(n, key)
		return frame != "" && !strings.Contains(frame, "stale")
	})
}
