//go:build e2e

package target_test

import (
	"bytes"
	"io"
	"os"
	"os/exec"
	"testing"

	"warren.io/warren/e2e/backupservers"
	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/addons/backups/target/targettest"
	"warren.io/warren/runtime/encryption"
)

// series makes backups of one file.
type series struct {
	t      *testing.T
	key    repository.Key
	writer *repository.Writer
}

func newSeries(t *testing.T) series {
	key, err := repository.DeriveKey("correct horse battery", "c1")
	must(t, err)
	return series{t, key, repository.NewWriter(key.For(repository.Volume, "db"), t.TempDir())}
}

func (s series) backUp(to target.Target, data []byte) error {
	file := repository.Stream{Name: "table", Write: func(w io.Writer) error { _, err := w.Write(data); return err }}
	_, err := s.writer.Backup(s.t.Context(), to, repository.About{}, repository.Streams(file))
	return err
}

// restores checks that the target has these backups and no others, newest first.
func (s series) restores(to target.Target, want ...[]byte) []repository.Backup {
	s.t.Helper()
	r := repository.OpenWithKeys(to, s.key)
	all, err := r.List(s.t.Context(), repository.Series{})
	if err != nil || len(all.Backups) != len(want) {
		s.t.Fatalf("%d backups, %v; want %d", len(all.Backups), err, len(want))
	}
	for i, b := range all.Backups {
		var got bytes.Buffer
		if err := r.WriteFile(s.t.Context(), b, "table", &got); err != nil || !bytes.Equal(got.Bytes(), want[i]) {
			s.t.Errorf("backup %d: got %d bytes, %v; want its %d", i, got.Len(), err, len(want[i]))
		}
	}
	return all.Backups
}

// TestFaultsLoseNoBackup makes backups on real servers that refuse, throttle, fill up and damage an object.
func TestFaultsLoseNoBackup(t *testing.T) {
	other := targettest.Noise(7, 100_000)
	t.Run("directory", func(t *testing.T) {
		dir := smallDisk(t)
		checkFaults(t, backupservers.Server{URL: dir, Dir: dir}, target.ErrFull, "make room", func(series) {})
	})
	t.Run("sftp", func(t *testing.T) {
		server := backupservers.SFTP(t, smallDisk(t))
		checkFaults(t, server, target.ErrFull, "make room", func(s series) {
			wrong := openWith(t, server, target.KeyIdentity, "", target.KeyPassword, "wrong")
			fails(t, s.backUp(wrong, other), target.ErrDenied, "check the password")
		})
	})
	t.Run("s3", func(t *testing.T) {
		server := backupservers.S3(t, smallDisk(t))
		checkFaults(t, server, nil, "free space", func(s series) { // rclone reports only an internal error
			wrong := openWith(t, server, target.KeySecretAccessKey, "wrong")
			fails(t, s.backUp(wrong, other), target.ErrDenied, "check the credentials")
			busy := openWith(t, throttled(t, server, func() bool { return true }))
			fails(t, s.backUp(busy, other), target.ErrThrottled, "SlowDown")
		})
	})
}

// checkFaults needs a server with 8 MiB. refusals makes backups that fail.
func checkFaults(t *testing.T, server backupservers.Server, full error, advice string, refusals func(series)) {
	s, to := newSeries(t), openWith(t, server)
	first, second := targettest.Noise(1, 200_000), targettest.Noise(2, 400_000)
	must(t, s.backUp(to, first))
	refusals(s)
	must(t, os.WriteFile(server.Dir+"/Filler", make([]byte, 5<<20), 0o600))
	fails(t, s.backUp(to, targettest.Noise(3, 3<<20)), full, advice)
	s.restores(to, first)
	if left, _ := os.ReadDir(server.Dir + "/.tmp"); len(left) > 0 {
		t.Errorf("temporary files = %v", left)
	}
	must(t, os.Remove(server.Dir+"/Filler"))
	must(t, s.backUp(to, second))
	backups := s.restores(to, second, first)

	var pack string
	must(t, to.List(t.Context(), "", func(o target.Object) error {
		if o.Size/100_000 == 4 {
			pack = o.Name
		}
		return nil
	}))
	data, err := os.ReadFile(server.Dir + "/" + pack)
	must(t, err)
	data[len(data)/2] ^= 1
	must(t, os.WriteFile(server.Dir+"/"+pack, data, 0o600))
	r := repository.OpenWithKeys(to, s.key)
	fails(t, r.WriteFile(t.Context(), backups[0], "table", io.Discard), encryption.ErrDamaged, pack)
	must(t, r.WriteFile(t.Context(), backups[1], "table", io.Discard))
}

func TestExFAT(t *testing.T) {
	image, dir := t.TempDir()+"/stick", t.TempDir()
	const script = `truncate -s 32M "$0" && mkfs.exfat "$0" && mount -t exfat-fuse -o loop "$0" "$1"`
	if out, err := exec.Command("sh", "-c", script, image, dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Cleanup(func() { exec.Command("umount", dir).Run() })
	targettest.Conformance(t, open(t, dir+"/objects", target.Options{}))
	s, to, data := newSeries(t), open(t, dir+"/site", target.Options{}), targettest.Noise(1, 1<<20)
	must(t, s.backUp(to, data))
	s.restores(to, data)
}
