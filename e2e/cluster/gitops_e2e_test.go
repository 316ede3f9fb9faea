//go:build e2e

package cluster

import (
	"fmt"
	"math/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/sshd"
	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

// site is the content of the repository: a service on every node.
const site = `apiVersion: warren.io/v1
kind: Service
metadata: {name: web}
spec:
  image: warren.io/hello:1
  mode: Global
  env: {ROUND: "%d"}
  update: {parallelism: 3, minHealthyTime: 0s}
`

// TestGitOpsCluster follows a repository on git's own server over SSH. Signed commits run on all nodes, whichever manager is killed at
// whatever moment. Without the server the last commit stays.
func TestGitOpsCluster(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	a, b, m := c.Add("a"), c.Add("b"), c.Add("m")
	server, err := c.Network.AddHost("git")
	if err != nil {
		t.Fatal(err)
	}
	a.Start("run", "--node-name", "a", "--listen", "0.0.0.0:7070")
	a.AwaitNodes(v1.NodeReady, "a")
	b.JoinAs("manager", a)
	m.JoinAs("manager", a)
	a.AwaitQuorum(a, b, m)
	a.AwaitNodes(v1.NodeReady, "a", "b", "m")
	for _, x := range c.Nodes {
		x.ImportImage(a)
	}
	repo := gittest.Serve(t, nil)
	ssh := sshd.Start(t, server, filepath.Join(repo.Work, ".git"))
	key := filepath.Join(t.TempDir(), "anna")
	harness.Local(t, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "anna", "-f", key).Must()
	public, err := os.ReadFile(key + ".pub")
	if err != nil {
		t.Fatal(err)
	}
	push := func(round int, sign ...string) string {
		write(t, filepath.Join(repo.Work, "web.yaml"), fmt.Sprintf(site, round))
		repo.Git(repo.Work, "add", "-A")
		repo.Git(repo.Work, append([]string{"-c", "gpg.format=ssh", "-c", "user.signingkey=" + key, "commit", "-q", "-m", fmt.Sprint("round ", round)}, sign...)...)
		return repo.Git(repo.Work, "rev-parse", "HEAD")
	}
	known := filepath.Join(t.TempDir(), "known_hosts")
	write(t, known, ssh.KnownHosts)
	a.Ctl("create", "secret", "login", "--from-file", "ssh-privatekey="+ssh.Identity, "--from-file", known)
	push(0, "-S")
	a.Apply("apiVersion: warren.io/v1\nkind: GitSource\nmetadata: {name: site}\nspec: {url: '" + ssh.URL + "', credentials: login, interval: 5s, verify: ['" + strings.TrimSpace(string(public)) + "']}\n")
	runs := func(at *harness.Node, round int) {
		t.Helper()
		c.Await(fmt.Sprintf("round %d runs on all nodes", round), func() bool {
			count := 0
			for _, task := range at.ReadyTasks() {
				if len(task.Spec.Env) == 1 && task.Spec.Env[0].Value == fmt.Sprint(round) {
					count++
				}
			}
			return count == 3
		})
	}
	runs(a, 0)

	seed := time.Now().UnixNano()
	t.Logf("seed %d", seed)
	chance := rand.New(rand.NewSource(seed))
	round := 1
	for ; round <= number("ROUNDS", 1); round++ {
		push(round, "-S")
		leader := a.AwaitQuorum(a, b, m)
		leader.Ctl("gitops", "sync", "site")
		time.Sleep(time.Duration(chance.Intn(400)) * time.Millisecond) // at any stage
		leader.KillWarren()
		leader.Start("run", "--listen", "0.0.0.0:7070")
		runs(leader, round)
	}

	// The next commit is unsigned, and then the server is gone: the present state stays.
	bad := push(round)
	c.Await("it is refused", func() bool {
		return strings.Contains(a.Ctl("gitops", "status"), "commit "+bad[:12]+": is not signed by one of the keys in verify")
	})
	if err := server.Cut(); err != nil {
		t.Fatal(err)
	}
	a.Ctl("gitops", "sync", "site")
	c.Await("the server is missed", func() bool { return strings.Contains(a.Ctl("gitops", "status"), "site  Unreachable") })
	runs(a, round-1)
	if err := server.Heal(); err != nil {
		t.Fatal(err)
	}
	push(round+1, "-S")
	runs(a, round+1)
}

func write(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
