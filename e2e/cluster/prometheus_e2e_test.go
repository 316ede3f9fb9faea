//go:build e2e

package cluster

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

func prometheusProgram(t *testing.T, name string) string {
	t.Helper()
	script := exec.Command("../../hack/fixtures/prometheus")
	script.Stderr = t.Output()
	dir, err := script.Output()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(strings.TrimSpace(string(dir)), name)
}

func TestPrometheusRules(t *testing.T) {
	t.Parallel()
	tests := "../../manifests/prometheus/warren-rules_test.yml"
	if out, err := exec.Command(prometheusProgram(t, "promtool"), "test", "rules", tests).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// prometheus is a Prometheus on a machine of its own.
type prometheus struct{ *harness.Node }

// startPrometheus runs Prometheus with the shipped files, in which only waiting times are shortened. It has its own
// root directory, for an /etc/hosts with the name of the managers.
func startPrometheus(c *harness.Cluster, managers ...*harness.Node) prometheus {
	t, p, root := c.T, prometheus{c.Add("prom")}, c.T.TempDir()
	files := map[string]string{
		"warren.token":  managers[0].Ctl("token", "create", "--role", "metrics", "--program", "prometheus"),
		"warren-ca.crt": managers[0].Ctl("cluster", "ca"),
	}
	for _, m := range managers {
		files["hosts"] += m.Address.Addr().String() + " warren-managers\n"
	}
	waits := regexp.MustCompile(`(interval|timeout|for): \d+[sm]`)
	for _, file := range []string{
		"../../manifests/prometheus/prometheus.yml", "../../manifests/prometheus/warren-rules.yml",
	} {
		text, err := os.ReadFile(file)
		harness.Must(p.T, err)
		files[filepath.Base(file)] = waits.ReplaceAllString(string(text), "$1: 5s")
	}
	harness.Must(p.T, os.Mkdir(filepath.Join(root, "etc"), 0o700))
	for name, text := range files {
		harness.Must(p.T, os.WriteFile(filepath.Join(root, "etc", name), []byte(text), 0o600))
	}
	install := `cp "$1" "$2" && cp --parents $(ldd "$1" | grep -o '/[^ ]*') "$2"`
	harness.Local(t, "sh", "-c", install, "sh", prometheusProgram(t, "prometheus"), root).Must()
	cmd := p.Program("env", "-i", "GODEBUG=netdns=go", "/usr/sbin/chroot", root, "/prometheus", "--log.level=warn",
		"--config.file=/etc/prometheus.yml", "--storage.tsdb.path=/data", "--web.listen-address=127.0.0.1:9090")
	harness.Begin(t, cmd)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(p.ask("targets"))
		}
	})
	return p
}

func (p prometheus) ask(path string) string {
	out := p.Run("", "curl", "-s", "--noproxy", "*", "http://127.0.0.1:9090/api/v1/"+path).Out
	return out
}

// await waits until the series of a query have exactly these values of a label.
func (p prometheus) await(query, label, want string) {
	p.T.Helper()
	p.Await(fmt.Sprintf("%s has the %s %q", query, label, want), func() bool {
		var answer struct {
			Data struct {
				Result []struct{ Metric map[string]string }
			}
		}
		err := json.Unmarshal([]byte(p.ask("query?query="+url.QueryEscape(query))), &answer)
		var got []string
		for _, series := range answer.Data.Result {
			got = append(got, series.Metric[label])
		}
		slices.Sort(got)
		return err == nil && strings.Join(got, " ") == want
	})
}

const scrapedService = `apiVersion: warren.io/v1
kind: Service
metadata:
  name: web
  annotations: {prometheus.io/scrape: "true", prometheus.io/port: "8080"}
spec: {image: "warren.io/hello:1", placement: {constraints: [node.name == w]}, restart: {delay: 1h, maxDelay: 1h}}
`

// TestPrometheus scrapes three managers, and a worker behind NAT and its task.
func TestPrometheus(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	a, b, d := c.Add("a"), c.Add("b"), c.Add("d")
	a.StartCluster()
	b.JoinAs("manager", a)
	d.JoinAs("manager", a)
	router, err := c.Network.AddRouter("router", testbed.Symmetric)
	if err != nil {
		t.Fatal(err)
	}
	behind, err := router.AddHost("w")
	if err != nil {
		t.Fatal(err)
	}
	w := c.Adopt(behind)
	w.Join(a)
	a.AwaitQuorum(a, b, d)
	a.AwaitNodes(v1.NodeReady, "w")
	w.ImportImage(a)
	a.Apply(scrapedService)

	p := startPrometheus(c, a, b, d)
	p.await("up == 1", "instance", "a b d w web.1")
	p.await("warren_info", "node", "a b d w")
	p.await(`hello_up{job="warren/web"}`, "instance", "web.1")

	t.Log("the task is replaced, and the manager that Prometheus uses is cut off")
	first := a.AwaitTasks(1, "w")[0].Metadata.Name
	a.Ctl("rollout", "restart", "service/web")
	c.Await("the task is replaced", func() bool { return a.AwaitTasks(1, "w")[0].Metadata.Name != first })
	harness.Must(p.T, a.Cut())
	p.await("up == 0", "instance", "a")
	p.await("up == 1", "instance", "b d w web.1")
	p.await("count_over_time(up[1h])", "instance", "a b d w web.1")
	p.await(`ALERTS{alertname="WarrenNodeUnreachable",alertstate="firing"}`, "instance", "a")

	t.Log("the service stops")
	stopped := `ALERTS{alertname="WarrenFailing",alertstate="firing",kind="Service"}`
	p.await(stopped, "name", "")
	w.Run("", "curl", "-s", "--noproxy", "*", b.AwaitTasks(1, "w")[0].Status.Address+":8080/crash")
	p.await(stopped, "name", "web")
	p.await("up == 0", "instance", "a web.1")

	t.Log("the managers lose their majority")
	harness.Must(p.T, b.Cut())
	p.await(`ALERTS{alertname="WarrenNoLeader",alertstate="firing"}`, "job", "warren")
	p.await("up == 1", "instance", "d w")
}
