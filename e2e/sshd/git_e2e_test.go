//go:build e2e

package sshd

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/runtime/addons/gitops/git"
	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

// TestThinLinkOverSSH counts what following a repository costs with OpenSSH, encryption included.
func TestThinLinkOverSSH(t *testing.T) {
	for _, c := range []struct {
		name, settings string
		filter         bool
	}{{"forge", "AcceptEnv GIT_PROTOCOL\n", true}, {"no filter", "AcceptEnv GIT_PROTOCOL\n", false}, {"version 0", "", false}} {
		t.Run(c.name, func(t *testing.T) {
			repo, link := gittest.Serve(t, nil), gittest.NewLink(t)
			repo.Git(repo.Work, "config", "core.compression", "0")
			repo.Git(repo.Work, "config", "uploadpack.allowFilter", fmt.Sprint(c.filter))
			repo.Commit(map[string]string{"video.bin": gittest.Noise(1, 8<<20), "north/web.yaml": "0"})
			if c.settings != "" {
				repo.AddPullRequests(2000)
			}
			odd := filepath.Join(t.TempDir(), "anna's shops!")
			if err := os.Symlink(repo.Work, odd); err != nil {
				t.Fatal(err)
			}
			server := StartOnLink(t, link, odd, c.settings)
			key, err := os.ReadFile(server.Identity)
			if err != nil {
				t.Fatal(err)
			}
			cache, from := &git.Cache{Dir: t.TempDir()}, git.Source{URL: server.URL, Identity: key, KnownHosts: []byte(server.KnownHosts)}
			costs := func(what, want string, budget int64) {
				t.Helper()
				before := link.Bytes.Load()
				commit, err := cache.Fetch(t.Context(), from)
				if err != nil {
					t.Fatalf("%s: %v", what, err)
				}
				got, err := fs.ReadFile(commit.Files, "north/web.yaml")
				commit.Files.Close()
				cost := link.Bytes.Load() - before
				if t.Logf("%s: %d bytes", what, cost); err != nil || string(got) != want || cost >= budget {
					t.Errorf("%s: %q, %v; the budget is %d bytes", what, got, err, budget)
				}
			}
			costs("the first fetch", "0", map[bool]int64{true: 100_000, false: 9 << 20}[c.filter])
			costs("an idle poll", "0", 10_000)
			repo.Commit(map[string]string{"north/web.yaml": "1"})
			costs("one line", "1", 100_000)
			repo.Commit(map[string]string{"north/web.yaml": "2"})
			repo.Git(repo.Work, "tag", "-a", "-m", "release", "v1.0")
			from.URL, from.Ref = "[git@"+link.Addr().String()+"]:"+odd, "^1"
			costs("one line and a tag", "2", 100_000)
			from.URL += "x"
			if _, err := cache.Fetch(t.Context(), from); err == nil || !strings.Contains(err.Error(), "no such repository") {
				t.Error(err)
			}
		})
	}
}
