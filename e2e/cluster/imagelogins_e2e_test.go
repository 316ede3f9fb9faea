//go:build e2e

package cluster

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/registry"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host/images/registry/registrytest"
)

// TestLoginFromTheCluster runs a Compose project from a private registry on a worker that has no file with a login.
func TestLoginFromTheCluster(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	outside := c.AddOutsider("outside")
	l := outside.Listen(outside.Address.Addr().String() + ":0")
	private := registrytest.New(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	pushHello(t, private)
	var password, accepted atomic.Value // accepted is the address of the last client that has logged in
	server := &http.Server{ReadHeaderTimeout: 5 * time.Second, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, given, _ := r.BasicAuth(); given != password.Load() {
			w.Header().Set("WWW-Authenticate", `Basic realm="registry"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		accepted.Store(r.RemoteAddr)
		private.ServeHTTP(w, r)
	})}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })

	m, w, address := c.Add("m"), c.Add("w"), l.Addr().String()
	m.StartCluster(w)
	setPassword := func(to string) {
		password.Store(to)
		m.Apply("apiVersion: warren.io/v1\nkind: Secret\nmetadata: {name: shop-login}\nspec: {stringData: {username: anna, password: " + to + "}}\n")
	}
	awaitHolders := func(want ...string) {
		t.Helper()
		m.Await(fmt.Sprint("the login is on ", want), func() bool {
			var nodes []string
			for _, d := range harness.Items[v1.Delivery](m, "deliveries") {
				nodes = append(nodes, d.Spec.Node)
			}
			return slices.Equal(slices.Sorted(slices.Values(nodes)), want)
		})
	}
	setPassword("first-pa55word")
	m.Ctl("cluster", "set", "registry-login="+address+"=shop-login", "registry-mirror="+address+"=http://"+address)
	awaitHolders("m")

	project := filepath.Join(t.TempDir(), "compose.yaml")
	text := "name: shop\nservices:\n  web:\n    image: " + address + "/hello:1\n    deploy: {placement: {constraints: [node.name == w]}}\n"
	if err := os.WriteFile(project, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	m.Ctl("apply", "-f", project, "--wait")
	awaitHolders("m", "w")
	if from, _ := accepted.Load().(string); !strings.HasPrefix(from, w.Address.Addr().String()+":") {
		t.Errorf("the last login came from %s, want the worker", from)
	}
	before := harness.Items[v1.Task](m, "tasks")

	setPassword("second-pa55word")
	for _, node := range []string{"w", "m"} {
		m.AwaitCtl("image", "pull", "--node", node, address+"/hello:1")
	}
	if after := harness.Items[v1.Task](m, "tasks"); len(after) != 1 || after[0].Status.PID != before[0].Status.PID {
		t.Errorf("tasks after a new password = %+v, want the same", after)
	}
	if shown := m.Log() + w.Log() + m.Ctl("get", "all", "-o", "yaml") + m.Ctl("events"); strings.Contains(shown, "pa55word") {
		t.Error("a password is in a log or an object")
	}
	for _, node := range []*harness.Node{m, w} {
		if files, _ := exec.Command("grep", "-rlF", "--exclude-dir=containerd", "-D", "skip", "pa55word", node.DataDir).Output(); len(files) > 0 {
			t.Errorf("a password is in %s", files)
		}
	}
	m.Ctl("delete", "service/shop-web")
	awaitHolders("m")
}
