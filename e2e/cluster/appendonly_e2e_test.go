//go:build e2e

package cluster

import (
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"warren.io/warren/e2e/backupservers"
	"warren.io/warren/e2e/harness"
)

// subscribe returns whether the site has posted a word.
func (s backedUpSite) subscribe(word string) (posted func() bool) {
	var heard atomic.Bool
	address := s.m.Serve("127.0.0.1:0", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), word) {
			heard.Store(true)
		}
	}))
	s.m.Apply(`{apiVersion: warren.io/v1, kind: Notification, metadata: {name: office},
  spec: {site: shop, delay: 1s, url: "http://` + address + `"}}`)
	return heard.Load
}

// TestAppendOnlyTarget has head office prune, changes the passphrase, and loses backups.
func TestAppendOnlyTarget(t *testing.T) {
	t.Parallel()
	const oldPhrase, newPhrase = "correct horse battery", "another long phrase"
	b, s := backupservers.Versioned(t, t.TempDir()), newBackedUpSite(harness.New(t))
	b.Site.ServeOn(t, s.m.Host)
	b.Site.ServeOn(t, s.a.Host)
	url, posted := b.Site.URL, s.subscribe("BackupsLost")
	with := func(key backupservers.Server, passphrase string, args ...string) []string {
		file := filepath.Join(t.TempDir(), "passphrase")
		harness.Must(s.T, os.WriteFile(file, []byte(passphrase), 0o600))
		return append(args, "--passphrase-file", file, "--credentials-file", key.CredentialsDir(t))
	}
	backUp := func(file, want string) {
		t.Helper()
		s.write(file, 100)
		out := s.m.Ctl("backup", "run", "s3")
		if warns := strings.Contains(out, "vanished") || strings.Contains(out, "version"); warns || !strings.Contains(out, want) {
			t.Fatalf("%swant %q without a warning", out, want)
		}
	}
	has := func(url, passphrase, file string) bool {
		dir := filepath.Join(t.TempDir(), "db")
		s.m.Ctl(with(b.Office, passphrase, "backup", "extract", url, "volume/db", "--to", dir)...)
		_, err := os.Stat(filepath.Join(dir, file))
		return err == nil
	}
	const fields = "credentials: s3, site: shop, appendOnly: true, keep: {last: 1}"
	s.applyTarget("s3", url, fields, b.Site.Credentials)
	backUp("first", "volume/db: ")
	backUp("second", "volume/db: ")
	if found := s.found("s3"); found.Backups < 2 {
		t.Errorf("the site has pruned: %+v", found)
	}
	removal := []string{"backup", "rm", url, "--site", "shop", "--yes"}
	if r := s.m.Try(with(b.Site, oldPhrase, removal...)...); !strings.Contains(r.Stderr, "access is denied") {
		t.Fatalf("backup rm with the site's key: %v", r)
	}
	s.m.Ctl(with(b.Office, oldPhrase, "backup", "prune", url, "--keep-within=0s", "--keep-days=0", "--keep-weeks=0", "--yes")...)
	backUp("earlier", "volume/db: 2 backups")

	values := maps.Clone(b.Site.Credentials)
	values["passphrase"], values["previous"] = []byte(newPhrase), []byte(oldPhrase)
	s.applyTarget("s3", url, fields, values)
	backUp("later", "2 foreign backups")
	past := url + "&versionAt=" + time.Now().UTC().Format(time.RFC3339Nano)
	if has(url, oldPhrase, "later") || !has(url, newPhrase, "later") {
		t.Error("want the later file with the new passphrase only")
	}
	s.m.Ctl(with(b.Site, oldPhrase, "volume", "restore", "db", "--from", url)...)
	s.m.Ctl(with(b.Office, oldPhrase, "backup", "verify", url)...)
	if posted() {
		t.Error("a loss was posted before there was one")
	}

	nextSecond := time.Now().Truncate(time.Second).Add(time.Second)
	s.Await("the server's clock has ticked", func() bool { return time.Now().After(nextSecond) })
	s.m.Ctl(with(b.Hider, oldPhrase, removal...)...)
	s.m.Ctl("backup", "run", "s3")
	s.m.AwaitOutput(`(?s)2 of the backups vanished.*--accept-loss`, "why", "backuptarget/s3")
	s.Await("the loss is posted", posted)
	if !has(past, oldPhrase, "earlier") {
		t.Error("the earlier versions lack the file")
	}
	prune := with(b.Office, oldPhrase, "backup", "prune", url, "--yes") // no backup with this passphrase is listed
	if r := s.m.Try(prune...); r.OK() || !strings.Contains(r.Stderr, "are hidden") || !strings.Contains(r.Stderr, "--unhide") {
		t.Errorf("backup prune: %vwant it to report hidden backups", r)
	}
	s.m.Ctl(append(prune, "--unhide")...)
	if !has(url, oldPhrase, "earlier") {
		t.Error("the backups that were brought back lack the file")
	}
	s.m.Ctl(with(b.Hider, oldPhrase, removal...)...)
	s.m.Ctl(append(prune, "--accept-loss")...)
	if out := s.m.Try(with(b.Office, oldPhrase, "backup", "list", past)...).Out; strings.Contains(out, "volume/db") {
		t.Errorf("the versions of the backups that were given up are still there:\n%s", out)
	}
	s.m.Ctl(with(b.Office, newPhrase, removal...)...)
	s.m.Ctl(with(b.Office, newPhrase, "backup", "prune", url, "--yes")...) // head office's own removal is no theft
	s.m.Ctl("backup", "run", "s3", "--accept-loss")
	s.m.AwaitOutput(`s3 +Restorable +1/1`, "get", "backuptargets")

	for want, key := range map[string]backupservers.Server{"can hide backups": b.Hider, "can delete versions": b.Office} {
		maps.Copy(values, key.Credentials)
		s.applyTarget("s3", url, fields, values)
		s.m.AwaitOutput(want, "why", "backuptarget/s3")
	}

	b.SetVersioning(t, "Suspended")
	s.m.Ctl("backup", "run", "s3")
	s.m.AwaitOutput(`overwriting`, "why", "backuptarget/s3")
}
