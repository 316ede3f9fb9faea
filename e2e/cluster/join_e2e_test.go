//go:build e2e

package cluster

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestRefusedJoins checks that every refused join says what to do, and leaves nothing on the machine or at the manager.
func TestRefusedJoins(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, w, other := c.Add("m"), c.Add("w"), c.Add("o")
	m.StartManager()
	other.StartManager()
	m.AwaitNodes(v1.NodeReady, "m")
	other.AwaitNodes(v1.NodeReady, "o")
	token := func(at *harness.Node, flags ...string) string {
		return strings.TrimSpace(at.Ctl(append([]string{"token", "create", "--role", "worker"}, flags...)...))
	}
	revoked := token(m)
	m.Ctl("token", "revoke", strings.Split(revoked, ".")[2])
	good := token(m, "--uses", "2")
	wrong := good[:len(good)-4] + "aaaa"
	silent := listenSilently(t, w)
	for what, x := range map[string]struct{ address, token, name, says, next string }{
		"no token":          {m.APIAddress(), "nonsense", "w", "not a join token", "warrenctl token create"},
		"wrong secret":      {m.APIAddress(), wrong, "w", "has the wrong secret", "warrenctl token create"},
		"revoked":           {m.APIAddress(), revoked, "w", "was revoked", "warrenctl token create"},
		"another cluster":   {m.APIAddress(), token(other), "w", "a different cluster", "the address and a token of the same cluster"},
		"nobody there":      {m.Address.Addr().String() + ":7071", good, "w", "nothing is listening there", "--listen"},
		"what is no warren": {silent, good, "w", "", "--listen"},
		"taken":             {m.APIAddress(), good, "m", `the node name "m" is taken`, "--node-name"},
		"a bad name":        {m.APIAddress(), good, "-", "--node-name", ""},
	} {
		errs := refusedJoin(w, x.address, x.token, x.name)
		if !strings.Contains(errs, x.says) || !strings.Contains(errs, x.next) || x.next != "" && !strings.Contains(errs, "\ntry: ") {
			t.Errorf("%s: %s", what, errs)
		}
		if left, _ := os.ReadDir(w.DataDir); len(left) > 0 {
			t.Errorf("%s: left in %s: %v", what, w.DataDir, left)
		}
	}
	if names := nodeNames(m); !slices.Equal(names, []string{"m"}) {
		t.Errorf("nodes after refused joins: %v", names)
	}
	if out := m.Ctl("token", "list"); !strings.Contains(out, "0/2") {
		t.Errorf("a refused join used up a token:\n%s", out)
	}
	testUsedToken(w, m)
}

// testUsedToken checks that a used token admits no other machine, and that the machine does not become another node.
func testUsedToken(w, m *harness.Node) {
	t := w.T
	once := strings.TrimSpace(m.Ctl("token", "create", "--role", "worker"))
	w.Start("join", m.APIAddress(), "--token", once, "--node-name", "w")
	m.AwaitNodes(v1.NodeReady, "w")
	if errs := refusedJoin(w, m.APIAddress(), once, "x"); !strings.Contains(errs, "there is already a node in") || !strings.Contains(errs, "try: warren run") {
		t.Errorf("joining twice: %s", errs)
	}
	second := w.Cluster.Add("s")
	if errs := refusedJoin(second, m.APIAddress(), once, "s"); !strings.Contains(errs, "has already been used") {
		t.Errorf("a token used twice: %s", errs)
	}
	if out := m.Ctl("token", "list"); !strings.Contains(out, "Used") {
		t.Errorf("tokens:\n%s", out)
	}
	w.KillWarren()
	testInterruptedJoin(w, m, once)
	if got := nodeNames(m); !slices.Equal(got, []string{"m", "w"}) {
		t.Errorf("nodes: %v", got)
	}
}

// testInterruptedJoin kills a join after the manager has admitted the machine and before that was saved. The same command completes it.
func testInterruptedJoin(w, m *harness.Node, token string) {
	t := w.T
	key, err := os.ReadFile(keyFile(w, "node.key"))
	if err == nil {
		err = w.Reboot()
	}
	if err := errors.Join(err, os.RemoveAll(w.DataDir), os.MkdirAll(filepath.Dir(keyFile(w, "node.key")), 0o700), os.WriteFile(keyFile(w, "node.key"), key, 0o600)); err != nil {
		t.Fatal(err)
	}
	w.Start("join", m.APIAddress(), "--token", token, "--node-name", "w")
	w.Await("the machine is in", func() bool { return strings.Count(w.Log(), "msg=joined") == 2 })
}

func nodeNames(m *harness.Node) (names []string) {
	for _, n := range harness.Items[v1.Node](m, "nodes") {
		names = append(names, n.Metadata.Name)
	}
	return names
}

// TestJoinOnly joins without running the node, as an installer does before it starts the service.
func TestJoinOnly(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, w := c.Add("m"), c.Add("w")
	m.StartCluster()
	token := strings.TrimSpace(m.Ctl("token", "create", "--role", "worker"))
	r := w.Warren("join", m.APIAddress(), "--token", token, "--node-name", "w", "--no-run")
	if !r.OK() || !strings.Contains(r.Out, "joined") {
		t.Fatalf("%v", r)
	}
	w.Start("run")
	m.AwaitNodes(v1.NodeReady, "m", "w")
}

// refusedJoin runs a join that must fail, and returns its errors.
func refusedJoin(m *harness.Node, address, token, name string) string {
	m.T.Helper()
	r := m.Warren("join", address, "--token", token, "--node-name", name)
	if r.Code <= 0 {
		m.T.Errorf("the join is not refused: %v", r)
	}
	return r.Stderr
}

// listenSilently listens on the host and sends no sensible answer.
func listenSilently(t *testing.T, m *harness.Node) string {
	t.Helper()
	var l net.Listener
	err := m.Do(func() (err error) {
		l, err = new(net.ListenConfig).Listen(context.Background(), "tcp", "127.0.0.1:0")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = conn.Write([]byte("220 mail.example.org\r\n"))
			_ = conn.Close()
		}
	}()
	return l.Addr().String()
}
