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
type prometheus struct{ *machine }

// startPrometheus runs Prometheus with the shipped files, in which only waiting times are shortened. It has its own
// root directory, for an /etc/hosts with the name of the managers.
func (c *cluster) startPrometheus(managers ...*machine) prometheus {
	t, p, root := c.T, prometheus{c.machine("prom")}, c.T.TempDir()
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
		p.check(err)
		files[filepath.Base(file)] = waits.ReplaceAllString(string(text), "$1: 5s")
	}
	p.check(os.Mkdir(filepath.Join(root, "etc"), 0o700))
	for name, text := range files {
		p.check(os.WriteFile(filepath.Join(root, "etc", name), []byte(text), 0o600))
	}
	install := `cp "$1" "$2" && cp --parents $(ldd "$1" | grep -o '/[^ ]*') "$2"`
	p.check(exec.Command("sh", "-c", install, "sh", prometheusProgram(t, "prometheus"), root).Run())
	cmd := p.Program("env", "-i", "GODEBUG=netdns=go", "/usr/sbin/chroot", root, "/prometheus", "--log.level=warn",
		"--config.file=/etc/prometheus.yml", "--storage.tsdb.path=/data", "--web.listen-address=127.0.0.1:9090")
	cmd.Stderr = t.Output()
	p.check(cmd.Start())
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(p.ask("targets"))
		}
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return p
}

func (p prometheus) check(err error) {
	p.T.Helper()
	if err != nil {
		p.T.Fatal(err)
	}
}

func (p prometheus) ask(path string) string {
	out, _, _ := p.Run("", "curl", "-s", "--noproxy", "*", "http://127.0.0.1:9090/api/v1/"+path)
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
	c := newCluster(t)
	a, b, d := c.machine("a"), c.machine("b"), c.machine("d")
	a.StartManager()
	a.AwaitNodes(v1.NodeReady, "a")
	b.JoinAsManager(a)
	d.JoinAsManager(a)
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
	c.awaitQuorum(a, a, b, d)
	a.AwaitNodes(v1.NodeReady, "w")
	w.ImportImage(a)
	a.Apply(scrapedService)

	p := c.startPrometheus(a, b, d)
	p.await("up == 1", "instance", "a b d w web.1")
	p.await("warren_info", "node", "a b d w")
	p.await(`hello_up{job="warren/web"}`, "instance", "web.1")

	t.Log("the task is replaced, and the manager that Prometheus uses is cut off")
	first := a.awaitTasks(1, "w")[0].Metadata.Name
	a.Ctl("rollout", "restart", "service/web")
	c.Await("the task is replaced", func() bool { return a.awaitTasks(1, "w")[0].Metadata.Name != first })
	p.check(a.Cut())
	c.Nodes[0], c.Nodes[1] = c.Nodes[1], c.Nodes[0] // which the harness asks after a failure
	p.await("up == 0", "instance", "a")
	p.await("up == 1", "instance", "b d w web.1")
	p.await("count_over_time(up[1h])", "instance", "a b d w web.1")
	p.await(`ALERTS{alertname="WarrenNodeUnreachable",alertstate="firing"}`, "instance", "a")

	t.Log("the service stops")
	stopped := `ALERTS{alertname="WarrenFailing",alertstate="firing",kind="Service"}`
	p.await(stopped, "name", "")
	_, _, _ = w.Run("", "curl", "-s", "--noproxy", "*", b.awaitTasks(1, "w")[0].Status.Address+":8080/crash")
	p.await(stopped, "name", "web")
	p.await("up == 0", "instance", "a web.1")

	t.Log("the managers lose their majority")
	p.check(b.Cut())
	p.await(`ALERTS{alertname="WarrenNoLeader",alertstate="firing"}`, "job", "warren")
	p.await("up == 1", "instance", "d w")
}
