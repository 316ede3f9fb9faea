//go:build e2e

package selfupgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testrelease"
	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

func manifest(kind, name, spec string, args ...any) string {
	return fmt.Sprintf("apiVersion: warren.io/v1\nkind: %s\nmetadata: {name: %s}\nspec: {%s}\n",
		kind, name, fmt.Sprintf(spec, args...))
}

func upgradeTo(version string) string {
	return manifest("Upgrade", "warren", "version: %q, probation: 1s", version)
}

func TestFromGit(t *testing.T) {
	t.Parallel()
	good, bad := testrelease.Get(t, testrelease.Good), testrelease.Get(t, testrelease.NoStart)
	s := newSite(t, "m1")
	s.m.ImportImage(s.m)
	s.m.Ctl("image", "import", good.File, bad.File)
	repo := gittest.Serve(t, nil)
	harness.Must(s.T, os.Rename(repo.Work, filepath.Join(s.dir, "repo")))
	repo.Work = filepath.Join(s.dir, "repo")
	sync := func() { // the manager may restart meanwhile
		s.m.AwaitCtl("gitops", "sync", "site", "--wait")
	}
	repo.Commit(map[string]string{"web.yaml": web})
	s.m.Apply(manifest("GitSource", "site", "url: 'file://%s/.git', interval: 5s, prune: true", repo.Work))
	sync()

	// A failed release leaves the commit healthy, and the next commit does not repeat it.
	repo.Commit(map[string]string{"upgrade.yaml": upgradeTo(bad.Version)})
	sync()
	failed := s.awaitPhase(bad.Version, v1.UpgradeRolledBack)
	repo.Commit(map[string]string{"note.yaml": manifest("Config", "note", "data: {a: b}")})
	sync()
	if got := s.awaitPhase(bad.Version, v1.UpgradeRolledBack); got.Attempt != failed.Attempt {
		t.Errorf("attempt after another commit = %s, want %s", got.Attempt, failed.Attempt)
	}

	// The rollback of a failed application leaves the release of the same commit.
	repo.Commit(map[string]string{"upgrade.yaml": upgradeTo(good.Version), "web.yaml": web + "  args: [-exit, '3']\n"})
	if s.m.Try("gitops", "sync", "site", "--wait").OK() {
		t.Fatal("the broken commit counts as healthy")
	}
	s.Await("the application is rolled back", func() bool {
		r := s.m.Try("get", "service/web", "-o", "jsonpath={.spec.args}")
		return r.OK() && !strings.Contains(r.Out, "exit")
	})
	s.awaitPhase(good.Version, v1.UpgradeUnconfirmed)

	s.upgrade(0, "--rollback")
	repo.Commit(map[string]string{"web.yaml": web})
	sync()
	s.upgrade(3, good.Version)
	s.upgrade(0, "--retry")
	s.awaitVersion(good.Version, s.old)

	repo.Git(repo.Work, "rm", "upgrade.yaml")
	repo.Git(repo.Work, "commit", "-m", "Take the upgrade back")
	sync()
	s.awaitVersion(s.old, "")
}

func TestFromBundle(t *testing.T) {
	t.Parallel()
	good := testrelease.Get(t, testrelease.Good)
	s := newSite(t, "m1", "w1")
	s.m.ImportImage(s.m)
	key, file := filepath.Join(s.dir, "key"), filepath.Join(s.dir, "site.bundle")
	harness.Local(t, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key).Must()
	public, err := os.ReadFile(key + ".pub")
	harness.Must(s.T, err)
	s.m.Apply(manifest("Bundle", "site", "verify: [%q]", strings.TrimSpace(string(public))))
	declared := s.write("upgrade.yaml",
		manifest("Upgrade", "warren", "version: %q, probation: 1s, confirmAfter: 1s", good.Version))
	s.m.Ctl("bundle", "create", "-f", declared, "--image", good.File, "--key", key, "-o", file)
	s.m.Ctl("bundle", "apply", file)
	s.awaitVersion(good.Version, "")
}
