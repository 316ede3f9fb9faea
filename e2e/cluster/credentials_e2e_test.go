//go:build e2e

package cluster

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/pki"
)

// job is a machine whose programs have a credential, and nothing else.
type job struct {
	*harness.Node
	credential, home string
}

func newJob(on *harness.Node, credential string) job {
	n := *on
	j := job{&n, strings.TrimSpace(credential), n.T.TempDir()}
	n.Env = []string{"HOME=" + j.home, "WARREN_SERVER=", "WARREN_CREDENTIAL=" + j.credential}
	return j
}

func (j job) at(m *harness.Node) job {
	n := *j.Node
	n.Env = append([]string{}, append(n.Env, "WARREN_SERVER="+m.APIAddress())...)
	j.Node = &n
	return j
}

// curl returns the body and the status of a request to a manager that it verifies.
func (j job) curl(ca string, m *harness.Node, path string) string {
	r := j.Run(ca, "curl", "-sS", "--noproxy", "*", "--cacert", "/dev/stdin", "-w", "%{http_code}",
		"-H", "Authorization: Bearer "+j.credential, "https://"+m.APIAddress()+path)
	return r.Text()
}

func (j job) checkLeftNoTrace(managers ...*harness.Node) {
	j.T.Helper()
	if files, _ := os.ReadDir(j.home); len(files) > 0 {
		j.T.Errorf("the job has written %v", files)
	}
	token, _ := pki.ParseProgramToken(j.credential)
	for _, m := range managers {
		for _, root := range []string{m.DataDir, m.LogFile} {
			_ = filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
				if err == nil && e.Type().IsRegular() {
					if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(token.Secret)) {
						j.T.Errorf("%s has the secret", path)
					}
				}
				return nil
			})
		}
	}
}

func TestCredentialOfAPipeline(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, runner := c.Add("m"), c.Add("r")
	m.StartCluster()
	ci := newJob(runner, m.Ctl("token", "create", "--role", "operator", "--program", "ci"))
	m.AwaitSaying(`^ci +operator +Valid +program +never .* none in `, "token", "list")
	m.AwaitSaying("already a token ci", "token", "create", "--role", "admin", "--program", "ci")

	var jobs sync.WaitGroup
	for range 5 {
		jobs.Go(func() {
			if r := ci.Try("whoami"); !r.OK() || !strings.Contains(r.Out, "token/ci") {
				t.Errorf("whoami: %v", r)
			}
		})
	}
	jobs.Wait()
	ci.Ctl("image", "import", artifacts.HelloTar)
	ci.Apply(web)
	m.AwaitTasks(3, "m")
	ci.Ctl("logs", "service/web")
	ci.Ctl("cp", "web:/hello", filepath.Join(t.TempDir(), "hello"))
	ca := ci.Ctl("cluster", "ca")
	if own := m.Ctl("cluster", "ca"); own != ca {
		t.Errorf("the manager's authority is\n%s\nand the job's\n%s", own, ca)
	}
	for _, path := range []string{"/v1/services/web", "/metrics", "/v2/_catalog"} {
		if got := ci.curl(ca, m, path); !strings.HasSuffix(got, "200") {
			t.Errorf("%s: %s", path, got)
		}
	}
	ci.AwaitSaying("token/ci has the role operator", "token", "create", "--role", "viewer", "--program", "more")
	m.AwaitSaying(`^ci .* \d+s ago$`, "token", "list")
	m.AwaitSaying(`(?s)token/ci \(operator\) created service/web.*token/ci \(operator\) from .* was refused`, "audit")
	m.AwaitSaying("hashes of the credentials ci", "node", "secrets", "m")

	t.Log("a revocation ends a watch")
	file, phrase := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "phrase")
	if err := os.WriteFile(phrase, []byte("correct horse battery\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m.Ctl("backup", "create", "-o", file, "--passphrase-file", phrase)
	watch := ci.Begin("get", "services", "-w")
	watch.AwaitLine("web")
	m.Ctl("token", "revoke", "ci")
	if r := watch.Wait(); r.OK() || !strings.Contains(r.Out, "ci was revoked") {
		t.Errorf("the end of the watch: %v", r)
	}
	if got := ci.curl(ca, m, "/v1/services"); !strings.HasSuffix(got, "401") {
		t.Errorf("after the revocation: %s", got)
	}

	t.Log("a recovery names the credential that it brings back")
	m.KillWarren()
	r := m.Warren("recover", "--from", file, "--passphrase-file", phrase, "--force")
	if !r.OK() || !strings.Contains(r.Text(), "token/ci (operator)") {
		t.Fatalf("recover: %v", r)
	}
	m.StartManager()
	m.AwaitSaying(`^ci .* none in `, "token", "list")
	ci.AwaitSaying("^web ", "get", "services")

	t.Log("a credential ends with its author")
	anna := []string{"--config", filepath.Join(t.TempDir(), "config.yaml"), "--context", "lab"}
	invitation := strings.TrimSpace(m.Ctl("token", "create", "--role", "admin", "--user", "anna"))
	runner.Ctl(append(anna, "login", m.APIAddress(), "--token", invitation)...)
	hers := newJob(runner, runner.Ctl(append(anna, "token", "create", "--role", "admin", "--program", "hers")...))
	hers.Ctl("token", "create", "--role", "viewer", "--program", "child", "--ttl", "1h")
	hers.AwaitSaying("would lock itself out", "cluster", "rotate-ca")
	r = m.Try("user", "rm", "anna")
	if !r.OK() || !strings.Contains(r.Stderr, "token/hers (admin) was created") || !strings.Contains(r.Stderr, "token/child") {
		t.Errorf("user rm: %v", r)
	}
	hers.AwaitSaying("hers was revoked", "whoami")

	t.Log("after a rotation, only those who are given the new authority go on")
	const warning = "credentials child, ci need you as soon as the phase renew begins"
	if r := m.Try("cluster", "rotate-ca"); !r.OK() || !strings.Contains(r.Stderr, warning) {
		t.Fatalf("rotate-ca: %v", r)
	}
	ci.AwaitSaying("after warrenctl cluster rotate-ca, a new credential", "whoami")
	ca = m.Ctl("cluster", "ca")
	c.Await("curl gets in", func() bool { return strings.HasSuffix(ci.curl(ca, m, "/v1/services"), "200") })
	ci.checkLeftNoTrace(m)
}

func TestCredentialAtLockedManagersWithoutQuorum(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	a, b, runner := c.Add("a"), c.Add("b"), c.Add("r")
	a.StartCluster()
	b.JoinAs("manager", a)
	a.AwaitQuorum(a, b)
	a.Ctl("cluster", "update", "--autolock")
	ci := newJob(runner, a.Ctl("token", "create", "--role", "viewer", "--program", "ci"))
	ci.at(b).Ctl("get", "nodes")
	a.AwaitSaying(`^ci .* \d+s ago$`, "token", "list")

	a.KillWarren()
	ci.AwaitSaying("^b ", "get", "nodes") // the credential has the address of b, too
	b.AwaitSaying(`(?s)^ci .* ago or later$.*manager a does not answer`, "token", "list")
	b.KillWarren()
	b.Start("run")
	ci.AwaitSaying("token/ci", "whoami")
	a.Start("run")
	c.Await("both are locked", func() bool { return a.Try("get", "nodes").OK() && a.NodeStatus("a").Locked })
	ci.at(a).AwaitSaying("^a .*Locked", "get", "nodes")
	a.AwaitSaying("cluster unlock", "token", "create", "--role", "viewer", "--program", "other")
	a.AwaitSaying("token/ci revoked", "token", "revoke", "ci")
	ci.at(b).AwaitSaying("ci was revoked", "whoami")
}
