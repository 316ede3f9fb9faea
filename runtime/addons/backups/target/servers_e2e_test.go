//go:build e2e

package target_test

import (
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/lifecycle"
	"golang.org/x/sys/unix"

	"warren.io/warren/e2e/backupservers"
	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/addons/backups/target/targettest"
)

// openWith opens a server with changed credentials, which are given as pairs of key and value.
func openWith(t *testing.T, s backupservers.Server, changes ...string) target.Target {
	c := maps.Clone(s.Credentials)
	for ; len(changes) > 0; changes = changes[2:] {
		c[changes[0]] = []byte(changes[1])
	}
	return open(t, s.URL, target.Options{Credentials: c})
}

// via returns a server as it is reached at another address.
func via(s backupservers.Server, address net.Addr) backupservers.Server {
	s.URL = strings.Replace(s.URL, s.Address, address.String(), 1)
	return s
}

// throttled returns an S3 server that refuses the requests for which refuses says so.
func throttled(t *testing.T, s backupservers.Server, refuses func() bool) backupservers.Server {
	pass := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.Address})
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if refuses() {
			refuse(w, http.StatusServiceUnavailable, "SlowDown")
		} else {
			pass.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(front.Close)
	return via(s, front.Listener.Addr())
}

func TestSeaweedFS(t *testing.T) {
	s := backupservers.SeaweedFS(t, t.TempDir())
	to := open(t, s.URL, target.Options{Credentials: s.Credentials, RetryDelay: 8 * time.Second}) // it may be starting
	targettest.Conformance(t, to)
	wrong := openWith(t, s, "secretAccessKey", "wrong")
	fails(t, wrong.Put(t.Context(), "x", make([]byte, 4<<20)), target.ErrDenied, "check the credentials")
	fails(t, list(t, wrong), target.ErrDenied, "check the credentials")

	var requests atomic.Int64
	slow := openWith(t, throttled(t, s, func() bool { return requests.Add(1)%2 == 1 }))
	targettest.Lists(t, slow, "many", putMany(t, to, 1010)) // a page has 1,000
	checkBadLinks(t, s)

	checkVersions(t, s)

	s.URL = strings.Replace(s.URL, "backups", "missing", 1)
	fails(t, list(t, openWith(t, s)), target.ErrUnreachable, "there is no bucket missing")
}

func checkVersions(t *testing.T, s backupservers.Server) {
	login := credentials.NewStaticV4(string(s.Credentials["accessKeyID"]), string(s.Credentials["secretAccessKey"]), "")
	admin, err := minio.New(s.Address, &minio.Options{Creds: login})
	must(t, err)
	expect := func(want target.Versions) {
		t.Helper()
		if got, err := target.VersionsOf(t.Context(), openWith(t, s), "many/", "many/1"); got != want || err != nil {
			t.Errorf("VersionsOf = %v, %v; want %v", got, err, want)
		}
	}
	expect(target.VersionsFreed)
	must(t, admin.EnableVersioning(t.Context(), "backups"))
	expect(target.VersionsKept)
	rule := lifecycle.Rule{ID: "pruned", Status: minio.Enabled, RuleFilter: lifecycle.Filter{Prefix: "shop/"}}
	rule.NoncurrentVersionExpiration.NoncurrentDays = 7
	must(t, admin.SetBucketLifecycle(t.Context(), "backups", &lifecycle.Configuration{Rules: []lifecycle.Rule{rule}}))
	expect(target.VersionsFreed)
}

func putMany(t *testing.T, to target.Target, n int) map[string]int64 {
	all := map[string]int64{}
	for i := range n {
		name := fmt.Sprint("many/", i)
		targettest.MustPut(t, to, name, []byte("x"))
		all[name] = 1
	}
	return all
}

func TestOpenSSH(t *testing.T) {
	s := backupservers.SFTP(t, t.TempDir())
	to := openWith(t, s)
	targettest.Conformance(t, to)
	targettest.Lists(t, to, "many", putMany(t, to, 110)) // a page has 100
	checkSweep(t, openWith(t, s), s.Dir)
	checkBadLinks(t, s)

	plain := backupservers.SFTP(t, t.TempDir(), "-P", "posix-rename,fsync,statvfs") // as servers without extensions
	plain.URL = strings.TrimSuffix(plain.URL, plain.Dir) + "/~/site"
	targettest.Conformance(t, openWith(t, plain))

	readOnly := backupservers.SFTP(t, t.TempDir(), "-R")
	fails(t, openWith(t, readOnly).Put(t.Context(), "x", nil), target.ErrDenied, "permissions")
}

func TestSSHLogins(t *testing.T) {
	s, other := backupservers.SFTP(t, t.TempDir()), backupservers.SFTP(t, t.TempDir())
	const identity, known = target.KeyIdentity, target.KeyKnownHosts
	must(t, list(t, openWith(t, s, identity, "", "password", s.Password+"\r\n")))
	fails(t, list(t, openWith(t, s, identity, "", "password", "wrong")), target.ErrDenied, "refuses the login")
	fails(t, list(t, openWith(t, s, identity, string(other.Credentials[identity]))), target.ErrDenied, "refuses the login")
	fails(t, list(t, openWith(t, s, known, string(other.Credentials[known]))), target.ErrDenied, "has changed")

	err := list(t, openWith(t, s, known, "elsewhere "+string(s.Credentials[known])))
	fails(t, err, target.ErrDenied, "is not known")
	shown := strings.Split(err.Error(), `"`)[1]
	must(t, list(t, openWith(t, s, known, shown)))
	fails(t, list(t, openWith(t, s, known, shown+"\n@revoked * "+shown)), target.ErrDenied, "revoked")

	// A laptop has hashed names in known_hosts, and a key with a passphrase.
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("WARREN_SFTP_PASSWORD", "open sesame")
	hosts := write(t, home+"/.ssh/known_hosts", "["+strings.Replace(s.Address, ":", "]:", 1)+" "+shown+"\n")
	key := write(t, home+"/.ssh/id_ed25519", string(s.Credentials[identity]))
	must(t, exec.Command("ssh-keygen", "-H", "-f", hosts).Run())
	must(t, exec.Command("ssh-keygen", "-p", "-a", "1", "-N", "open sesame", "-f", key).Run())
	l, _ := target.Parse(s.URL)
	s.Credentials, err = target.LocalCredentials(l, "")
	must(t, err)
	must(t, list(t, openWith(t, s)))
}

// badLink passes connections on. It cuts one when cutAfter has run out, and drops all bytes while it is dead.
type badLink struct {
	net.Listener
	cutAfter atomic.Int64
	dead     atomic.Bool
}

func newBadLink(t *testing.T, to string) *badLink {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	l := &badLink{Listener: listener}
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			if server, err := net.Dial("tcp", to); err == nil {
				go l.pass(client, server)
				go l.pass(server, client)
			}
		}
	}()
	return l
}

func (l *badLink) pass(from io.Reader, to io.WriteCloser) {
	defer to.Close()
	for b := make([]byte, 32<<10); ; {
		n, err := from.Read(b)
		left := l.cutAfter.Add(int64(-n))
		if err != nil || left <= 0 && left > int64(-n) {
			return
		}
		if !l.dead.Load() {
			to.Write(b[:n])
		}
	}
}

func checkBadLinks(t *testing.T, s backupservers.Server) {
	link, data := newBadLink(t, s.Address), targettest.Noise(9, 600_000)
	s = via(s, link.Addr())
	var count target.Counters
	to := open(t, s.URL, target.Options{Credentials: s.Credentials, Counters: &count})
	link.cutAfter.Store(300_000)
	targettest.MustPut(t, to, "cut", data)
	link.cutAfter.Store(300_000)
	targettest.Holds(t, to, "cut", data)
	if count.Retries.Load() < 2 || min(count.Sent.Load(), count.Received.Load()) < 800_000 {
		t.Errorf("%d retries, %d bytes sent and %d received; want those of two cuts",
			count.Retries.Load(), count.Sent.Load(), count.Received.Load())
	}

	const timeout = 3 * time.Second
	to = open(t, s.URL, target.Options{Credentials: s.Credentials, Timeout: timeout, BytesPerSecond: 150_000})
	began := time.Now()
	targettest.MustPut(t, to, "slow", data)
	if took := time.Since(began); took < timeout {
		t.Errorf("600 kB at 150 kB/s took %s", took)
	}
	link.dead.Store(true)
	fails(t, to.Put(t.Context(), "slow", []byte("x")), target.ErrUnreachable, "timeout")
	link.dead.Store(false)
	targettest.Holds(t, openWith(t, s), "slow", data)
	must(t, to.Delete(t.Context(), "slow"))
}

// smallDisk returns the mount point of a file system of 8 MiB.
func smallDisk(t *testing.T) string {
	dir := t.TempDir()
	must(t, unix.Mount("stick", dir, "tmpfs", 0, "size=8m"))
	t.Cleanup(func() { unix.Unmount(dir, unix.MNT_DETACH) })
	return dir
}

func TestMissingStick(t *testing.T) {
	dir := smallDisk(t)
	to := open(t, dir+"/site", target.Options{})
	targettest.MustPut(t, to, "x", nil)
	must(t, unix.Unmount(dir, 0)) // nothing keeps it busy
	fails(t, to.Put(t.Context(), "x", nil), target.ErrUnreachable, "not mounted at "+dir)
	fails(t, list(t, open(t, dir+"/site", target.Options{})), target.ErrUnreachable, "not mounted at "+dir)
	must(t, unix.Rmdir(dir)) // the way out that the error names
	targettest.MustPut(t, to, "x", nil)
}

func TestVisitorLeavesNoMark(t *testing.T) {
	dir := smallDisk(t)
	targettest.MustPut(t, open(t, dir+"/site", target.Options{Visiting: true}), "x", nil)
	must(t, unix.Unmount(dir, 0))
	must(t, list(t, open(t, dir+"/site", target.Options{})))
}
