//go:build e2e

package node

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

const quickRestarts = "restart: {delay: 100ms, maxDelay: 200ms, window: 1s}\n"

// portSecret returns the Secret that tells web its port. With another port than 8080 it does not become ready, and with no number it exits.
func portSecret(port, unused string) string {
	return fmt.Sprintf("---\napiVersion: warren.io/v1\nkind: Secret\nmetadata: {name: web}\nspec: {stringData: {port: %q, unused: %q}}\n", port, unused)
}

func checkedWeb(version, more string) string {
	return service("web", image+quickRestarts+"readiness: {tcp: {port: 8080}}\nenv: {VERSION: '"+version+"', PORT: {secret: web, key: port}}\n"+more)
}

// awaitVersion waits until the only task of web is ready with a version, and returns it.
func awaitVersion(w *harness.Node, version string) (task v1.Task) {
	w.T.Helper()
	w.Await("web runs version "+version, func() bool {
		all := w.Tasks("web")
		if len(all) != 1 {
			return false
		}
		task = all[0]
		return ready(task) && slices.Contains(task.Spec.Env, v1.EnvVar{Name: "VERSION", Value: version})
	})
	return task
}

// TestRollbackOfSecret breaks only the Secret of a service whose old task has to stop first, and so is gone by the time of the rollback.
func TestRollbackOfSecret(t *testing.T) {
	t.Parallel()
	w, stopsFirst := startNode(t), "update: {order: StopFirst, minHealthyTime: 500ms}"
	w.Apply(portSecret("8080", "a")+checkedWeb("1", stopsFirst), "--wait")
	w.Apply(portSecret("8080", "a")+checkedWeb("2", stopsFirst), "--wait")
	before := awaitVersion(w, "2")
	if w.Apply(portSecret("8080", "b"), "--wait"); awaitVersion(w, "2").Metadata.Name != before.Metadata.Name {
		t.Error("a key that the service does not use has replaced its task")
	}
	if r := w.Feed(portSecret("typo", "b"), "apply", "-f", "-", "--wait"); r.Code != 3 || !strings.Contains(r.Stderr, "service/web was rolled back to revision 2") {
		t.Fatalf("%+v", r)
	}
	checkAlive(w, awaitVersion(w, "2"))
	contains(t, "why", w.Ctl("why", "service/web"), "its tasks have secret/web as in revision 2")

	w.Ctl("rollout", "undo", "service/web", "--to", "1", "--with-sources", "--wait")
	checkAlive(w, awaitVersion(w, "1"))
	if out := w.Ctl("get", "contentrevisions", "-o", "yaml"); strings.Contains(out, "typo") || strings.Contains(out, "sealed") {
		t.Errorf("earlier versions are shown:\n%s", out)
	}
	w.Apply(portSecret("8080", "c")+checkedWeb("3", stopsFirst), "--wait")
	awaitVersion(w, "3")

	w.Apply(portSecret("08080", "c"), "--wait")
	w.Ctl("rollout", "undo", "service/web", "--wait")
	contains(t, "history", w.Ctl("rollout", "history", "service/web"), "an undo restored an earlier version of secret/web")
}

// TestProbation delivers a version that passes its update and crashes later, by apply and by a kiosk's directory.
func TestProbation(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "boot")
	till := func(args string) string { return service("till", image+quickRestarts+"args: "+args) }
	write(t, dir+"/till.yaml", till("[]")+portSecret("8080", ""))
	w := startNode(t, "--manifests", dir)
	set := func() v1.SetStatus { return harness.First[v1.Set](w, "sets").Status }
	w.Await("the directory's services run", func() bool {
		return len(harness.Items[json.RawMessage](w, "sets")) == 1 && set().Conditions.Find(v1.ConditionHealthy).Reason == "Running"
	})
	w.Apply(checkedWeb("1", ""), "--wait")

	extra := service("extra", image)
	write(t, dir+"/till.yaml", till("[-fail-after, 3s]")+portSecret("8080", "")+extra)
	w.Apply(checkedWeb("2", "args: [-fail-after, 3s]"))
	w.Await("web is rolled back", func() bool { r := w.Service("web").Status.Rollout; return r != nil && r.Phase == v1.RolledBack })
	awaitVersion(w, "1")
	back := func() bool {
		return len(set().Failed) == 1 && len(w.Service("till").Spec.Args) == 0 && runsExactly(w, "till", "web")
	}
	w.Await("the directory is rolled back", back)
	contains(t, "the set", w.Ctl("get", "set/manifests", "-o", "wide"), "Unhealthy", "service till: ", "keeps crashing")

	commits := set().Commits
	w.Terminate()
	w.StartAlone("--manifests", dir)
	w.Await("the manifests are held back after a restart", func() bool { _, why := w.Check("manifests"); return strings.Contains(why, "touch a file") })
	if set().Commits != commits || !back() {
		t.Errorf("they were applied again: %+v", set())
	}
	write(t, dir+"/till.yaml", till("[]")+portSecret("8080", "")+extra)
	w.Await("the next ones run", func() bool { return runsExactly(w, "extra", "till", "web") })
	awaitManifestsOK(w)
}

// TestKioskHolds has a directory whose service finds no node fail after its timeout, and stay.
func TestKioskHolds(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "boot")
	write(t, dir+"/a.yaml", portSecret("1", ""))
	w := startNode(t, "--manifests", dir, "--manifests-on-failure", "Hold", "--manifests-health-timeout", "1s")
	awaitManifestsOK(w)
	set := func() v1.SetStatus { return harness.First[v1.Set](w, "sets").Status }
	w.Await("there is a way back", func() bool { return set().Good.Number != 0 })
	write(t, dir+"/b.yaml", service("gpu", image+"placement: {constraints: [node.labels.gpu exists]}"))
	w.Await("it has failed", func() bool { return set().Conditions.Find(v1.ConditionApplied).Reason == v1.SourceUnhealthy })
	w.Ctl("label", "node/n1", "gpu=yes")
	w.Await("it was held, and runs after all", func() bool { return len(set().Failed) == 0 && runsExactly(w, "gpu") })
}

// TestUpgradeWithSources upgrades a node of the last release that has a repository, a bundle, a directory and a running trial.
func TestUpgradeWithSources(t *testing.T) {
	t.Parallel()
	w, dir := harness.New(t).Add("a"), t.TempDir()
	w.BinDir = harness.LastRelease(t)
	flags := []string{"--manifests", dir + "/boot", "--allow-host-path", dir}
	write(t, dir+"/boot/a.yaml", portSecret("8080", "a")+checkedWeb("1", shortProbation))
	w.StartAlone(flags...)
	w.AwaitReady()
	w.Ctl("image", "import", artifacts.HelloTar)
	must := func(program string, args ...string) {
		t.Helper()
		if r := w.Run("", program, args...); r.Code != 0 {
			t.Fatalf("%s %q: %+v", program, args, r)
		}
	}
	must("git", "init", "-q", dir+"/repo")
	commit := func(more string) {
		write(t, dir+"/repo/a.yaml", service("git", image+quickRestarts+shortProbation+more))
		must("git", "-C", dir+"/repo", "add", ".")
		must("git", "-C", dir+"/repo", "-c", "user.name=Anna", "-c", "user.email=anna@example.org", "commit", "-q", "-m", "change")
	}
	bundle := func(number, more string) {
		write(t, dir+"/bundle.yaml", service("bundled", image+quickRestarts+shortProbation+more))
		w.Ctl("bundle", "create", "-f", dir+"/bundle.yaml", "--name", "site", "--number", number, "--key", dir+"/key", "--allow-missing", "-o", dir+"/"+number)
		w.Ctl("bundle", "apply", dir+"/"+number)
	}
	commit("")
	must("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", dir+"/key")
	key, err := os.ReadFile(dir + "/key.pub")
	if err != nil {
		t.Fatal(err)
	}
	w.Apply(fmt.Sprintf("apiVersion: warren.io/v1\nkind: Bundle\nmetadata: {name: site}\nspec: {verify: [%q]}\n---\n"+
		"apiVersion: warren.io/v1\nkind: GitSource\nmetadata: {name: site}\nspec: {url: 'file://%s/repo/.git', interval: 5s}\n", strings.TrimSpace(string(key)), dir))
	bundle("1", "")
	w.Apply(service("tried", image), "--wait")
	w.Apply(service("tried", image+"env: {A: tried}"), "--confirm", "1h", "--wait")
	source := func() v1.GitSourceStatus { return harness.First[v1.GitSource](w, "gitsources").Status }
	all := []string{"bundled", "git", "tried", "web"}
	w.Await("all runs", func() bool { return runsExactly(w, all...) && source().Healthy != "" })
	w.Await("the sources have proved good", func() bool {
		sets := harness.Items[v1.Set](w, "sets")
		isUnproved := func(s v1.Set) bool { return s.Status.Good.Number != s.Spec.Wanted.Number || s.Status.Observed == 0 }
		return len(sets) > 0 && !slices.ContainsFunc(sets, isUnproved)
	})
	processes := func() (text string) {
		for _, task := range harness.Items[v1.Task](w, "tasks") {
			text += fmt.Sprintln(task.Metadata.Name, task.Status.PID, task.Status.Restarts)
		}
		return text
	}
	before, good := processes(), source().Applied

	w.Terminate()
	w.BinDir = ""
	w.StartAlone(flags...)
	w.AwaitReady()
	w.Ctl("rollout", "status", "service/web", "service/tried")
	if after := processes(); after != before || !v1.TrialPending(new(harness.First[v1.Trial](w, "trials"))) {
		t.Fatalf("before the upgrade:\n%safter it:\n%s", before, after)
	}

	// What the last release has applied is the way back.
	w.Ctl("confirm", "--undo")
	commit("args: [-exit, '1']")
	bundle("2", "args: [-exit, '1']")
	w.Await("all three are rolled back", func() bool {
		failed := harness.First[v1.Bundle](w, "bundles").Status.Conditions.Find(v1.ConditionApplied).Reason == v1.SourceUnhealthy && len(source().Failed) == 1
		return failed && source().Applied == good && len(w.Service("bundled").Spec.Args)+len(w.Service("tried").Spec.Env) == 0 && runsExactly(w, all...)
	})
}
