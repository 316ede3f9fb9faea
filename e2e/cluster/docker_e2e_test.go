//go:build e2e

package cluster

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// engine is Debian's Docker on a machine of its own, for which somebody has logged in.
type engine struct {
	developer
	socket string
}

func startDocker(d developer) engine {
	d.T.Helper()
	harness.Local(d.T, "../../hack/fixtures/docker").Must()
	usr, err := filepath.Abs("../../.build/docker/usr")
	if err != nil {
		d.T.Fatal(err)
	}
	h, e := d.Host, engine{d, filepath.Join(d.home, "docker.sock")}
	cmd := h.Command(context.Background(), "unshare", "--mount", "sh", "-c", `mkdir -p /etc/docker && mount --bind "$HOME/docker" /etc/docker && exec "$@"`, "sh",
		usr+"/sbin/dockerd", "--data-root", h.DataDir, "--exec-root", h.RunDir, "--pidfile", filepath.Join(d.home, "pid"), "--host", "unix://"+e.socket,
		"--bridge", "none", "--iptables=false", "--cgroup-parent", "/warren-"+h.Instance)
	cmd.Env = append(cmd.Env, "HOME="+d.home, "PATH="+usr+"/sbin:"+usr+"/bin:"+os.Getenv("PATH"))
	daemon := harness.Begin(d.T, cmd)
	d.T.Cleanup(func() { daemon.Stop(syscall.SIGTERM) })
	d.Await("docker answers", func() bool { _, err := e.call("GET", "/_ping", nil); return err == nil })
	return e
}

// call sends a request to the engine, with the login that warrenctl has written. Answers may have an error in their last line.
func (e engine) call(method, path string, body io.Reader) (string, error) {
	web := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", e.socket)
	}}}
	r, err := http.NewRequestWithContext(e.T.Context(), method, "http://docker"+path, body)
	if err != nil {
		return "", err
	}
	var config struct {
		Auths map[string]struct{ Auth string }
	}
	text, err := os.ReadFile(e.home + "/.docker/config.json")
	if err == nil {
		err = json.Unmarshal(text, &config)
	}
	for _, entry := range config.Auths {
		login, _ := base64.StdEncoding.DecodeString(entry.Auth)
		user, password, _ := strings.Cut(string(login), ":")
		header, _ := json.Marshal(map[string]string{"username": user, "password": password})
		r.Header.Set("X-Registry-Auth", base64.URLEncoding.EncodeToString(header))
	}
	if err != nil {
		return "", err
	}
	answer, err := web.Do(r)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	text, err = io.ReadAll(answer.Body)
	if answer.StatusCode >= 300 || strings.Contains(string(text), `"errorDetail"`) {
		err = fmt.Errorf("%s %s: %s %s", method, path, answer.Status, text)
	}
	return string(text), err
}

// TestDocker has a Docker engine push to a manager and pull again.
func TestDocker(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, other := c.Add("m"), c.Add("docker")
	m.StartCluster()
	archive := filepath.Join(t.TempDir(), "hello.tar")
	harness.Local(t, "go", "run", "../../hack/hello/pack", "-docker", "-o", archive).Must()
	f, err := os.Open(archive)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	d := startDocker(developerOf(other, m, "ci", v1.RoleOperator))
	name := m.APIAddress() + "/shop/web"
	must := func(method, path string, body io.Reader) {
		t.Helper()
		if text, err := d.call(method, path, body); err != nil {
			t.Fatal(text, err)
		}
	}
	must("POST", "/images/load", f)
	must("POST", "/images/warren.io/hello:1/tag?tag=1&repo="+url.QueryEscape(name), nil)
	must("POST", "/images/"+name+"/push?tag=1", nil)
	must("DELETE", "/images/"+name+":1", nil)
	must("DELETE", "/images/warren.io/hello:1", nil)
	must("POST", "/images/create?tag=1&fromImage="+url.QueryEscape(name), nil)
	must("GET", "/images/"+name+":1/json", nil)
	m.Apply(strings.Replace(strings.Replace(web, "replicas: 3", "replicas: 1", 1), "warren.io/hello:1", name+":1", 1))
	m.AwaitTasks(1, "m")
}
