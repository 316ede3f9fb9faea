//go:build e2e

package cluster

import (
	"fmt"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

const workersRelease = `apiVersion: warren.io/v1
kind: Service
metadata: {name: web}
spec:
  image: %s
  imageCredentials: registry
  mode: Global
  placement: {constraints: ["node.name != m"]}
  update: {parallelism: 2, minHealthyTime: 0s}
`

// TestDownloadFirst has two workers fetch a commit from a slow private registry, ahead of its window and only once.
func TestDownloadFirst(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	outside, err := c.Network.AddHost("outside")
	if err != nil {
		t.Fatal(err)
	}
	listen := func(on func(func() error) error, ip string) (l net.Listener) {
		if err := on(func() (err error) { l, err = net.Listen("tcp4", ip+":0"); return err }); err != nil {
			t.Fatal(err)
		}
		return l
	}
	l := listen(outside.Do, outside.Address.Addr().String())
	s := newSlowRegistry(t)
	server := &http.Server{Handler: withLogin(s.rest), ReadHeaderTimeout: 5 * time.Second}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })

	m, address := c.Add("m"), l.Addr().String()
	repo := gittest.Serve(t, listen(m.Do, "127.0.0.1"))
	m.StartCluster()
	for _, name := range []string{"a", "b"} {
		worker := c.Add(name)
		worker.Flags = []string{"--registry-mirror", address + "=http://" + address}
		worker.Join(m)
	}
	m.AwaitNodes(v1.NodeReady, "a", "b")
	for _, name := range []string{"git", "registry"} {
		m.Apply("apiVersion: warren.io/v1\nkind: Secret\nmetadata: {name: " + name + "}\n" +
			"spec: {stringData: {registry: '" + address + "', username: anna, password: secret}}\n")
	}
	follow := func(from, to time.Duration) (opens string) {
		at := func(d time.Duration) string { return time.Now().UTC().Add(d).Format("15:04") }
		opens = at(from)
		m.Apply(fmt.Sprintf("apiVersion: warren.io/v1\nkind: GitSource\nmetadata: {name: site}\n"+
			"spec: {url: %q, credentials: git, windows: [{from: %q, to: %q}]}\n", repo.URL, opens, at(to)))
		return opens
	}
	push := func(tag string) {
		repo.Commit(map[string]string{"web.yaml": fmt.Sprintf(workersRelease, address+"/hello:"+tag)})
	}
	waits := func(text string) {
		t.Helper()
		m.Await("the status says "+text, func() bool { return strings.Contains(m.Ctl("gitops", "status"), text) })
		t.Log(m.Ctl("gitops", "status"))
		if services := m.Ctl("get", "services", "-o", "name"); services != "" {
			t.Fatalf("%s was applied while the status says %s", services, text)
		}
	}

	push("typo")
	opens := follow(5*time.Hour, 6*time.Hour)
	waits("node a cannot download " + address + "/hello:typo")

	push("1")
	m.Ctl("gitops", "sync", "site")
	m.Await("both workers receive it", func() bool { return receiving(m) == 2 })
	m.Await("there is progress", func() bool {
		return regexp.MustCompile(`downloading [1-9]0 %`).MatchString(m.Ctl("gitops", "status"))
	})
	waits("downloading")
	s.rest.Open()
	waits("ready, waits for " + opens)
	s.checkSent(t, 0)

	_ = server.Close() // the switch needs no registry
	follow(-time.Hour, time.Hour)
	m.AwaitTasks(2, "a", "b")
	m.Await("the orders are withdrawn", func() bool {
		return !slices.ContainsFunc(harness.Items[v1.Node](m, "nodes"), func(n v1.Node) bool {
			return len(n.Status.ImageOrders)+len(n.Status.ImageReports) > 0
		})
	})
}

func withLogin(inner http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "anna" || password != "secret" {
			w.Header().Set("WWW-Authenticate", `Basic realm="registry"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		inner.ServeHTTP(w, r)
	})
}
