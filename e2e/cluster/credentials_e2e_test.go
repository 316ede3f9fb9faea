//go:build e2e

package cluster

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/pki"
)

// job is a machine whose programs have a credential, and nothing else.
type job struct {
	*harness.Node
	credential, home string
}

func newJob(on *machine, credential string) job {
	n := *on.Node
	j := job{&n, strings.TrimSpace(credential), n.T.TempDir()}
	n.Env = []string{"HOME=" + j.home, "WARREN_SERVER=", "WARREN_CREDENTIAL=" + j.credential}
	return j
}

func (j job) at(m *machine) job {
	n := *j.Node
	n.Env = append([]string{}, append(n.Env, "WARREN_SERVER="+m.APIAddress())...)
	j.Node = &n
	return j
}

// awaitSaying repeats a command until its output or its error matches.
func awaitSaying(n *harness.Node, pattern string, args ...string) {
	n.T.Helper()
	var said string
	defer func() { n.T.Logf("warrenctl %s:\n%s", strings.Join(args, " "), said) }()
	n.Await("warrenctl says "+pattern, func() bool {
		out, errs, _ := n.Try(args...)
		said = out + errs
		return regexp.MustCompile("(?m)" + pattern).MatchString(said)
	})
}

// curl returns the body and the status of a request to a manager that it verifies.
func (j job) curl(ca string, m *machine, path string) string {
	out, errs, _ := j.Run(ca, "curl", "-sS", "--noproxy", "*", "--cacert", "/dev/stdin", "-w", "%{http_code}",
		"-H", "Authorization: Bearer "+j.credential, "https://"+m.APIAddress()+path)
	return out + errs
}

func (j job) checkLeftNoTrace(managers ...*machine) {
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
	c := newCluster(t)
	m, runner := c.machine("m"), c.machine("r")
	m.StartManager()
	m.AwaitNodes(v1.NodeReady, "m")
	ci := newJob(runner, m.Ctl("token", "create", "--role", "operator", "--program", "ci"))
	awaitSaying(m.Node, `^ci +operator +Valid +program +never .* none in `, "token", "list")
	awaitSaying(m.Node, "already a token ci", "token", "create", "--role", "admin", "--program", "ci")

	var jobs sync.WaitGroup
	for range 5 {
		jobs.Go(func() {
			if out, errs, err := ci.Try("whoami"); err != nil || !strings.Contains(out, "token/ci") {
				t.Errorf("whoami: %v\n%s%s", err, out, errs)
			}
		})
	}
	jobs.Wait()
	ci.Ctl("image", "import", artifacts.HelloTar)
	ci.Apply(web)
	m.awaitTasks(3, "m")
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
	awaitSaying(ci.Node, "token/ci has the role operator", "token", "create", "--role", "viewer", "--program", "more")
	awaitSaying(m.Node, `^ci .* \d+s ago$`, "token", "list")
	awaitSaying(m.Node, `(?s)token/ci \(operator\) created service/web.*token/ci \(operator\) from .* was refused`, "audit")
	awaitSaying(m.Node, "hashes of the credentials ci", "node", "secrets", "m")

	t.Log("a revocation ends a watch")
	file, phrase := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "phrase")
	if err := os.WriteFile(phrase, []byte("correct horse battery\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m.Ctl("backup", "create", "-o", file, "--passphrase-file", phrase)
	watch := ci.Program(artifacts.Warrenctl, "get", "services", "-w")
	var said text
	watch.Stdout, watch.Stderr = &said, &said
	if err := watch.Start(); err != nil {
		t.Fatal(err)
	}
	c.Await("the job watches", func() bool { return strings.Contains(said.String(), "web") })
	m.Ctl("token", "revoke", "ci")
	if err := watch.Wait(); err == nil || !strings.Contains(said.String(), "ci was revoked") {
		t.Errorf("the watch ends with %v: %s", err, &said)
	}
	if got := ci.curl(ca, m, "/v1/services"); !strings.HasSuffix(got, "401") {
		t.Errorf("after the revocation: %s", got)
	}

	t.Log("a recovery names the credential that it brings back")
	m.KillWarren()
	out, err := m.Warren("recover", "--from", file, "--passphrase-file", phrase, "--force").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "token/ci (operator)") {
		t.Fatalf("recover: %v\n%s", err, out)
	}
	m.StartManager()
	awaitSaying(m.Node, `^ci .* none in `, "token", "list")
	awaitSaying(ci.Node, "^web ", "get", "services")

	t.Log("a credential ends with its author")
	anna := []string{"--config", filepath.Join(t.TempDir(), "config.yaml"), "--context", "lab"}
	invitation := strings.TrimSpace(m.Ctl("token", "create", "--role", "admin", "--user", "anna"))
	runner.Ctl(append(anna, "login", m.APIAddress(), "--token", invitation)...)
	hers := newJob(runner, runner.Ctl(append(anna, "token", "create", "--role", "admin", "--program", "hers")...))
	hers.Ctl("token", "create", "--role", "viewer", "--program", "child", "--ttl", "1h")
	awaitSaying(hers.Node, "would lock itself out", "cluster", "rotate-ca")
	_, errs, err := m.Try("user", "rm", "anna")
	if err != nil || !strings.Contains(errs, "token/hers (admin) was created") || !strings.Contains(errs, "token/child") {
		t.Errorf("user rm: %v\n%s", err, errs)
	}
	awaitSaying(hers.Node, "hers was revoked", "whoami")

	t.Log("after a rotation, only those who are given the new authority go on")
	const warning = "credentials child, ci need you as soon as the phase renew begins"
	if _, errs, err := m.Try("cluster", "rotate-ca"); err != nil || !strings.Contains(errs, warning) {
		t.Fatalf("rotate-ca: %v\n%s", err, errs)
	}
	awaitSaying(ci.Node, "after warrenctl cluster rotate-ca, a new credential", "whoami")
	ca = m.Ctl("cluster", "ca")
	c.Await("curl gets in", func() bool { return strings.HasSuffix(ci.curl(ca, m, "/v1/services"), "200") })
	ci.checkLeftNoTrace(m)
}

func TestCredentialAtLockedManagersWithoutQuorum(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	a, b, runner := c.machine("a"), c.machine("b"), c.machine("r")
	a.StartManager()
	a.AwaitNodes(v1.NodeReady, "a")
	b.JoinAsManager(a)
	c.awaitQuorum(a, a, b)
	a.Ctl("cluster", "update", "--autolock")
	ci := newJob(runner, a.Ctl("token", "create", "--role", "viewer", "--program", "ci"))
	ci.at(b).Ctl("get", "nodes")
	awaitSaying(a.Node, `^ci .* \d+s ago$`, "token", "list")

	a.KillWarren()
	awaitSaying(ci.Node, "^b ", "get", "nodes") // the credential has the address of b, too
	awaitSaying(b.Node, `(?s)^ci .* ago or later$.*manager a does not answer`, "token", "list")
	b.KillWarren()
	b.Start("run")
	awaitSaying(ci.Node, "token/ci", "whoami")
	a.Start("run")
	c.Await("both are locked", func() bool { _, _, err := a.Try("get", "nodes"); return err == nil && a.isLocked("a") })
	awaitSaying(ci.at(a).Node, "^a .*Locked", "get", "nodes")
	awaitSaying(a.Node, "cluster unlock", "token", "create", "--role", "viewer", "--program", "other")
	awaitSaying(a.Node, "token/ci revoked", "token", "revoke", "ci")
	awaitSaying(ci.at(b).Node, "ci was revoked", "whoami")
}
