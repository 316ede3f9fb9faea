//go:build e2e

package cluster

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"warren.io/warren/e2e/backupservers"
	"warren.io/warren/e2e/harness"
)

// cloudBucket gives rclone what it lacks: it claims to keep versions, and archives packs on request.
type cloudBucket struct {
	backupservers.Server
	pass     *httputil.ReverseProxy
	archived sync.Map // by the last part of the name
	// beforeDownload is called once, before the next read of a pack.
	beforeDownload atomic.Pointer[func()]
}

func newCloudBucket(t *testing.T) *cloudBucket {
	b := &cloudBucket{Server: backupservers.S3(t, t.TempDir())}
	b.pass = httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: b.Address})
	b.pass.ModifyResponse = b.setClasses
	front := httptest.NewServer(b)
	t.Cleanup(front.Close)
	address := front.Listener.Addr().String()
	b.URL, b.Address = strings.Replace(b.URL, b.Address, address, 1), address
	return b
}

func (b *cloudBucket) isArchived(name string) bool {
	_, is := b.archived.Load(path.Base(name))
	return is
}

func (b *cloudBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	readsPack := r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/volume.db/packs/")
	if readsPack {
		if do := b.beforeDownload.Swap(nil); do != nil {
			(*do)()
		}
	}
	switch {
	case r.URL.Query().Has("versioning"):
		fmt.Fprint(w, "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	case r.URL.Query().Has("lifecycle"):
		http.Error(w, "<Error><Code>NoSuchLifecycleConfiguration</Code></Error>", http.StatusNotFound)
	case readsPack && b.isArchived(r.URL.Path):
		http.Error(w, "<Error><Code>InvalidObjectState</Code></Error>", http.StatusForbidden)
	default:
		b.pass.ServeHTTP(w, r)
	}
}

var listedObject = regexp.MustCompile(`(?s)<Key>(.*?)</Key>.*?</Contents>`)

func (b *cloudBucket) setClasses(r *http.Response) error {
	if !r.Request.URL.Query().Has("list-type") {
		return nil
	}
	defer r.Body.Close()
	page, err := io.ReadAll(r.Body)
	page = listedObject.ReplaceAllFunc(page, func(object []byte) []byte {
		if name, _ := url.QueryUnescape(string(listedObject.FindSubmatch(object)[1])); b.isArchived(name) {
			return bytes.Replace(object, []byte("STANDARD"), []byte("GLACIER"), 1)
		}
		return object
	})
	r.Body = io.NopCloser(bytes.NewReader(page))
	r.Header.Del("Content-Length")
	return err
}

// TestCloudBucket has a versioned bucket, whose packs are archived. Then the site prunes during a restore by URL.
func TestCloudBucket(t *testing.T) {
	t.Parallel()
	b, s := newCloudBucket(t), newBackedUpSite(harness.New(t))
	b.ServeOn(t, s.m.Host)
	b.ServeOn(t, s.a.Host)
	s.applyTarget("s3", b.URL, "credentials: s3, keep: {last: 1}", b.Credentials)
	s.m.Ctl("backup", "run", "s3")
	s.m.AwaitOutput(`pruning frees no space`, "why", "backuptarget/s3")
	s.m.AwaitOutput(`s3 +Restorable`, "get", "backuptargets")

	packs, _ := filepath.Glob(filepath.Join(b.Dir, "*/*/volume.db/packs/*"))
	for _, name := range packs {
		b.archived.Store(filepath.Base(name), true)
	}
	s.a.KillWarren() // or it would look only in an hour
	s.a.Start("run")
	s.m.AwaitOutput(`s3 +Archived +0/1`, "get", "backuptargets")
	s.m.AwaitOutput(`lifecycle rule, then`, "why", "backuptarget/s3")
	passphrase := filepath.Join(t.TempDir(), "passphrase")
	harness.Must(s.T, os.WriteFile(passphrase, []byte("correct horse battery"), 0o600))
	restore := []string{"volume", "restore", "db", "--from", b.URL,
		"--passphrase-file", passphrase, "--credentials-file", b.CredentialsDir(t)}
	if r := s.m.Try(restore...); r.OK() || !strings.Contains(r.Stderr, "archive storage class") {
		t.Errorf("restore: %v\nwant a failure that names the archive", r)
	}
	s.m.Ctl("backup", "run", "s3")
	s.m.AwaitOutput(`s3 +Restorable +1/1`, "get", "backuptargets")

	s.write("large", 1<<20)
	prune := func() {
		if r := s.m.Try("backup", "run", "s3"); !r.OK() || !strings.Contains(r.Out, "volume/db: 2 backups") {
			t.Errorf("backup run: %v\nwant the new backup and the one that is being read", r)
		}
	}
	b.beforeDownload.Store(&prune)
	s.m.Ctl(restore...)
	if holds, _ := filepath.Glob(filepath.Join(b.Dir, "*/*/*/roots/*.hold")); len(holds) > 0 {
		t.Errorf("holds are left: %v", holds)
	}
}
