//go:build e2e

package cluster

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/time/rate"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/backupservers"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

// meteredLink is the way to a server. It counts and slows what the server sends, and is down once that reaches a limit.
type meteredLink struct {
	sent, limit atomic.Int64
	speed       *rate.Limiter
}

const unlimited = 1 << 60

// newMeteredLink returns a link, and the server as it is reached through that.
func newMeteredLink(t *testing.T, server backupservers.Server, bytesPerSecond rate.Limit) (*meteredLink, backupservers.Server) {
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	link, address := &meteredLink{speed: rate.NewLimiter(bytesPerSecond, 64<<10)}, server.Address
	link.limit.Store(unlimited)
	forward := func(client net.Conn) {
		defer client.Close()
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			_, _ = io.Copy(conn, client)
		}()
		for buf := make([]byte, 16<<10); err == nil; {
			var n int
			n, err = conn.Read(buf)
			if link.speed.WaitN(t.Context(), n) != nil || link.isDown() {
				return
			}
			link.sent.Add(int64(n))
			if _, err := client.Write(buf[:n]); err != nil {
				return
			}
		}
	}
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			go forward(client)
		}
	}()
	server.Address = l.Addr().String()
	server.URL = strings.Replace(server.URL, address, server.Address, 1)
	return link, server
}

func (l *meteredLink) isDown() bool { return l.sent.Load() >= l.limit.Load() }

// meteredSite has a backup of db with noiseSize random bytes behind a metered link. Its worker has a disk of its own.
type meteredSite struct {
	doomedSite
	server backupservers.Server
	link   *meteredLink
	disk   *testbed.Disk
	noise  []byte
	// backup has the flags with which an interrupted restore has told the user to continue.
	backup []string
}

const (
	noiseSize = 64 << 20
	// faultCost is the most that a fault may waste, on average: what was read ahead, and what came after the last
	// checkpoint. Starting over wastes at least half of the data.
	faultCost = 12 << 20
)

func newMeteredSite(t *testing.T) *meteredSite {
	link, server := newMeteredLink(t, backupservers.S3(t, t.TempDir()), 1<<20)
	c := harness.New(t)
	m, a := c.Add("m"), c.Add("a")
	disk, err := a.AddDisk()
	harness.Must(c.T, err)
	s := &meteredSite{doomedSite: startDoomedSite(c, m, a, server), server: server, link: link, disk: disk}
	s.noise = make([]byte, noiseSize)
	_, _ = rand.Read(s.noise) // never fails
	file := filepath.Join(s.only(a, "db-*/data"), "noise")
	harness.Must(c.T, os.WriteFile(file, s.noise, 0o600))
	m.Ctl("backup", "run", "offsite")
	harness.Must(c.T, os.Remove(file))
	return s
}

// only returns the one path among the volumes of a machine that matches a pattern.
func (s *meteredSite) only(m *harness.Node, pattern string) string {
	s.T.Helper()
	found, _ := filepath.Glob(filepath.Join(m.DataDir, "volumes", pattern))
	if len(found) != 1 {
		s.T.Fatalf("%s on %s = %q, want one", pattern, m.Name, found)
	}
	return found[0]
}

func (s *meteredSite) restore() error {
	r := s.m.Try(append([]string{"volume", "restore", "db", "--from", "offsite"}, s.backup...)...)
	s.T.Log(r.Stderr)
	if hint := regexp.MustCompile(`--backup [\w-]+`).FindString(r.Stderr); hint != "" {
		s.backup = strings.Fields(hint)
	}
	return r.Err
}

// failInOutage runs a restore whose link fails after half of the data.
func (s *meteredSite) failInOutage() {
	s.T.Helper()
	s.link.sent.Store(0)
	s.link.limit.Store(noiseSize / 2)
	if err := s.restore(); err == nil || !s.link.isDown() {
		s.T.Fatalf("restore = %v after %d bytes, want it to fail in the outage", err, s.link.sent.Load())
	}
	s.link.limit.Store(unlimited)
}

// interrupt runs a restore to its end. The link fails halfway, and the faults follow.
func (s *meteredSite) interrupt(faults ...func()) {
	s.T.Helper()
	s.failInOutage()
	ended := make(chan error, 1)
	go func() { ended <- s.restore() }()
	for i, fault := range faults {
		s.Await("the restore has gone on", func() bool {
			select {
			case err := <-ended: // warrenctl waits only half a minute for the node
				s.T.Logf("repeating the command after: %v", err)
				go func() { ended <- s.restore() }()
			default:
			}
			return s.link.sent.Load() > noiseSize/2+int64(i+1)*noiseSize/5
		})
		fault()
	}
	if <-ended != nil {
		harness.Must(s.T, s.restore())
	}
	sent := s.link.sent.Load()
	s.T.Logf("the target has sent %.1f MiB for %d", float64(sent)/(1<<20), noiseSize>>20)
	if sent > noiseSize+int64(1+len(faults))*faultCost {
		s.T.Errorf("the target has sent %d bytes for %d", sent, noiseSize)
	}
	s.checkRestored(s.a)
}

func (s *meteredSite) checkRestored(on *harness.Node) {
	s.T.Helper()
	if got, err := os.ReadFile(s.only(on, "db-*/data/noise")); !bytes.Equal(got, s.noise) {
		s.T.Errorf("the restored data differs: %v", err)
	}
	left, _ := filepath.Glob(on.DataDir + "/volumes/.restore-*")
	checkpoints, _ := filepath.Glob(on.DataDir + "/volumes/*/checkpoints")
	if len(left)+len(checkpoints) > 0 {
		s.T.Errorf("the restore has left %q %q", left, checkpoints)
	}
}

func (s *meteredSite) startWorker() {
	s.a.Start("run")
	s.m.AwaitNodes(v1.NodeReady, "a")
}

func (s *meteredSite) killWorker() {
	s.a.KillWarren()
	s.startWorker()
}

// cutWorkersPower loses what was not synced. Like a cheap card, the disk also loses the last MiB that was.
func (s *meteredSite) cutWorkersPower() {
	harness.Must(s.T, s.disk.CutPower())
	s.server.ServeOn(s.T, s.a.Host)
	f, err := os.OpenFile(s.only(s.a, ".restore-*/data/noise"), os.O_WRONLY, 0)
	harness.Must(s.T, err)
	size, err := f.Seek(0, io.SeekEnd)
	harness.Must(s.T, err)
	_, err = f.WriteAt(make([]byte, 1<<20), size-1<<20)
	harness.Must(s.T, errors.Join(err, f.Close()))
	s.startWorker()
}

// TestRestoreResumes has the node fetch a backup through an outage, kill -9 and a power cut.
func TestRestoreResumes(t *testing.T) {
	t.Parallel()
	s := newMeteredSite(t)
	s.interrupt(s.killWorker, s.cutWorkersPower)
	if s.backup == nil {
		t.Error("no error has named the backup with which the restore continues")
	}
}
