//go:build e2e

package sites

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

// TestWrongProxyIsUndone has a manager and a worker whose only way out is a proxy with a login, both set by the cluster.
func TestWrongProxyIsUndone(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	shop := o.anna.at("shop")
	m, w, gate := o.Add("m"), o.Add("w"), o.Add("gate")
	at := gate.Address.Addr().String()
	startProxy := func(port int) {
		config := fmt.Sprintf("Port %d\nTimeout 600\nBasicAuth anna pa55word\nLogLevel Critical\n", port)
		harness.Begin(gate.T, gate.Program("tinyproxy", "-d", "-c", writeFile(t, "tinyproxy.conf", config)))
	}
	declare := func(httpPort, httpsPort int) {
		const rule = `{"set": {"httpProxy": "http://%[1]s:%[2]d", "httpsProxy": "http://%[1]s:%[3]d", "proxyCredentials": "gate"}}`
		m.Ctl("patch", "cluster/warren", "-p", fmt.Sprintf(`{"spec": {"nodeSettings": [`+rule+`]}}`, at, httpPort, httpsPort))
	}
	awaitProxy := func(port int) {
		t.Helper()
		o.Await(fmt.Sprint("both nodes use the port ", port), func() bool {
			using := 0
			for _, n := range harness.Items[v1.Node](m, "nodes") {
				s := n.Status.Settings
				if s.Message == "" && strings.Count(fmt.Sprint(s.Values), fmt.Sprintf("%s:%d", at, port)) == 2 {
					using++
				}
			}
			return using == 2
		})
	}
	listen := func() (l net.Listener) {
		l = o.relay.Listen(o.relay.Address.Addr().String() + ":0")
		t.Cleanup(func() { _ = l.Close() })
		return l
	}
	startProxy(3128)
	m.Env = []string{"HTTP_PROXY=", "http_proxy=", "HTTPS_PROXY=", "https_proxy=", "NO_PROXY=", "no_proxy="}
	w.Env = m.Env
	m.StartManager("--relay-token", o.anna.token("site", "add", "shop"))
	m.AwaitNodes(v1.NodeReady, "m")
	w.Join(m)
	m.Ctl("create", "secret", "gate", "--from-literal", "username=anna", "--from-literal", "password=pa55word")
	declare(3128, 3128)
	awaitProxy(3128)
	shop.AwaitSaying(`^w +Ready`, "get", "nodes")
	for _, n := range []*harness.Node{m, w} {
		n.Run("", "nft", "add table ip closed; add chain ip closed out { type filter hook output priority 0; }; "+
			"add rule ip closed out oifname eth0 ip daddr != "+at+" tcp flags == syn reject with tcp reset").Must()
	}

	t.Log("the relay and the managers")
	hook, alerts := listen(), &harness.Transcript{}
	record := func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(alerts, r.Body) }
	go func() { _ = http.Serve(hook, http.HandlerFunc(record)) }()
	m.Apply("apiVersion: warren.io/v1\nkind: Notification\nmetadata: {name: office}\n" +
		"spec: {site: shop, delay: 1s, url: 'http://" + hook.Addr().String() + "'}\n")
	declare(3129, 3129)
	shop.AwaitSaying(`has undone .*:3129, which cuts it off from its relay`, "why", "node/m")
	shop.AwaitSaying(`has undone .*:3129, which cuts it off from its managers`, "why", "node/w")
	shop.AwaitText("has undone", alerts.String)

	t.Log("kill -9")
	for _, n := range []*harness.Node{m, w} {
		n.KillWarren()
	}
	w.Start("run")
	m.StartManager()
	shop.AwaitSaying("undoing a change of the proxy", "node", "logs", "w")

	t.Log("the new proxy was only late")
	startProxy(3129)
	awaitProxy(3129)

	t.Log("git")
	repository, public := gittest.Serve(t, nil), listen()
	go func() { _ = http.Serve(public, repository.Backend) }()
	commit := func(name string) {
		repository.Commit(map[string]string{name + ".yaml": "apiVersion: warren.io/v1\nkind: Config\nmetadata: {name: " + name + "}\nspec: {data: {a: b}}\n"})
	}
	commit("before")
	m.Apply("apiVersion: warren.io/v1\nkind: GitSource\nmetadata: {name: shops}\n" +
		"spec: {url: 'http://" + public.Addr().String() + "/work/.git', interval: 5s}\n")
	declare(3130, 3129)
	shop.AwaitSaying(`has undone .*:3130, which cuts it off from gitsource/shops`, "why", "node/m")
	commit("after")
	shop.AwaitSaying("^after", "get", "configs")

	for _, n := range []*harness.Node{m, w} {
		saved, err := os.ReadFile(filepath.Join(n.DataDir, "settings.json"))
		harness.Must(t, err)
		if strings.Contains(string(saved)+n.Log()+m.Ctl("get", "nodes", "-o", "yaml"), "pa55word") {
			t.Errorf("the password is in the file, the log or the status of %s", n.Name)
		}
	}
}
