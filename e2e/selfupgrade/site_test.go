//go:build e2e

package selfupgrade

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/load"
	"warren.io/warren/e2e/testrelease"
)

const (
	web = `apiVersion: warren.io/v1
kind: Service
metadata: {name: web}
spec:
  image: warren.io/hello:1
  mode: Global
  ports: [{port: 80, targetPort: 8080, publish: Cluster, hostPort: 8000}]
`
	officeAddress = "127.0.0.1:8099"
	office        = `apiVersion: warren.io/v1
kind: Notification
metadata: {name: office}
spec: {site: shop, url: "http://` + officeAddress + `/", delay: 1s, topics: [Upgrade, Node, Service]}
`
)

// site is a cluster whose nodes trust the test releases.
type site struct {
	*harness.Cluster
	m   *harness.Node // the first manager, and the only one that commands know
	dir string        // which the nodes may read
	old string        // the installed version

	mu    sync.Mutex
	posts []string
}

// newSite starts the nodes. Those whose names begin with m are managers.
func newSite(t *testing.T, names ...string) *site { return newSiteOf(t, "", names...) }

// newSiteOf is newSite with the programs in a directory installed.
func newSiteOf(t *testing.T, binDir string, names ...string) *site {
	s := &site{Cluster: harness.New(t), dir: t.TempDir()}
	for _, name := range names {
		n := s.Add(name)
		n.BinDir = binDir
		n.Flags = []string{"--release-keys", testrelease.KeysFile(t), "--allow-host-path", s.dir}
		s.listenForPosts(n)
		switch {
		case s.m == nil:
			s.m = n
			n.StartCluster()
		case name[0] == 'm':
			n.JoinAs("manager", s.m, "--listen", n.APIAddress())
		default:
			n.Join(s.m)
		}
	}
	s.m.AwaitNodes(v1.NodeReady, names...)
	s.Await("the first node reports its version", func() bool {
		nodes := harness.Items[v1.Node](s.m, "nodes")
		if len(nodes) > 0 {
			s.old = nodes[0].Status.Version
		}
		return s.old != ""
	})
	s.awaitVersion(s.old, "")
	return s
}

func (s *site) write(name, text string) (path string) {
	path = filepath.Join(s.dir, name)
	harness.Must(s.T, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// listenForPosts listens on the loopback of a node, since any manager may lead.
func (s *site) listenForPosts(n *harness.Node) {
	record := func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.posts = append(s.posts, string(body))
	}
	n.Serve(officeAddress, http.HandlerFunc(record))
}

func (s *site) posted() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Join(s.posts, "\n")
}

func (s *site) awaitPost(text string) {
	s.T.Helper()
	s.Await("a post has "+text, func() bool { return strings.Contains(s.posted(), text) })
}

// upgrade runs cluster upgrade, and returns what it has printed.
func (s *site) upgrade(wantCode int, args ...string) string {
	s.T.Helper()
	began := time.Now()
	line := append([]string{"cluster", "upgrade", "--timeout", "6m"}, args...)
	r := harness.Run(s.T, s.m.Program(s.m.Binary("warrenctl"), line...))
	s.T.Logf("%q took %s:\n%s", args, time.Since(began).Round(time.Second), r.Text())
	if r.Code != wantCode {
		s.T.Fatalf("exit code = %d, want %d\n%s", r.Code, wantCode, s.m.Try("cluster", "upgrade").Out)
	}
	return r.Text()
}

func (s *site) awaitStatus(what string, ok func(v1.UpgradeStatus) bool) (status v1.UpgradeStatus) {
	s.T.Helper()
	s.Await(what, func() bool {
		for _, u := range harness.Items[v1.Upgrade](s.m, "upgrades") {
			status = u.Status
		}
		return ok(status)
	})
	return status
}

func (s *site) awaitPhase(version string, phase v1.UpgradePhase) v1.UpgradeStatus {
	s.T.Helper()
	return s.awaitStatus(version+" is "+string(phase), func(st v1.UpgradeStatus) bool {
		return st.Version == version && st.Phase == phase
	})
}

func (s *site) awaitWait(reason v1.UpgradeWaitReason) {
	s.T.Helper()
	s.awaitStatus("it waits for "+string(reason), func(st v1.UpgradeStatus) bool { return st.Waiting.Reason == reason })
}

// awaitVersion waits until all nodes are ready, and run a version with a fallback, which may be "".
func (s *site) awaitVersion(version, fallback string) {
	s.T.Helper()
	s.Await(fmt.Sprintf("all nodes run %s with the fallback %q", version, fallback), func() bool {
		nodes := slices.DeleteFunc(harness.Items[v1.Node](s.m, "nodes"), func(n v1.Node) bool {
			return n.Status.State != v1.NodeReady || n.Status.Version != version || n.Status.FallbackVersion != fallback
		})
		return len(nodes) == len(s.Nodes)
	})
}

// processes waits for a ready task on each node, and returns their process IDs by name.
func (s *site) processes() map[string]int {
	s.T.Helper()
	ready := map[string]int{}
	s.Await("each node has a ready task", func() bool {
		clear(ready)
		for _, t := range harness.Items[v1.Task](s.m, "tasks") {
			if t.Status.Ready {
				ready[t.Metadata.Name] = t.Status.PID
			}
		}
		return len(ready) == len(s.Nodes)
	})
	return ready
}

// serveCustomers starts a service and sends requests to it through every node. The function that it returns checks
// that none has failed, and that no task has restarted.
func (s *site) serveCustomers() (check func()) {
	s.m.ImportImage(s.m)
	s.m.Apply(web, "--wait")
	s.m.Apply(office)
	before := s.processes()
	customer, err := s.Network.AddHost("customer")
	harness.Must(s.T, err)
	loads := map[string]*load.Generator{}
	for _, n := range s.Nodes {
		address := n.Address.Addr().String() + ":8000"
		url := "http://" + address
		s.Await(n.Name+" serves", func() bool {
			conn, err := customer.Dial(s.T.Context(), "tcp", address)
			return err == nil && conn.Close() == nil
		})
		loads[n.Name] = load.Start(load.Config{URL: url, Dial: customer.Dial, Every: 100 * time.Millisecond})
		s.T.Cleanup(loads[n.Name].Stop)
	}
	return func() {
		s.T.Helper()
		if after := s.processes(); !maps.Equal(before, after) {
			s.T.Errorf("processes of the tasks = %v, want %v", after, before)
		}
		for name, l := range loads {
			l.Stop()
			answered, slowest := l.Answered()
			s.T.Logf("%s has answered %d requests, the slowest in %s", name, answered, slowest)
			if failed := l.Failures(); len(failed) > 0 || answered == 0 {
				s.T.Errorf("%d requests through %s have failed:\n%s", len(failed), name, load.Summary(failed))
			}
		}
	}
}
