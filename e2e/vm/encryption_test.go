//go:build e2e

package vm

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
)

// withPassphrase answers the prompts of the guide, and makes the key derivation cheap enough to emulate.
const withPassphrase = `set -e
export PASSWORD=kept-at-head-office
cryptsetup() { printf %s $PASSWORD | command cryptsetup -q --pbkdf pbkdf2 --pbkdf-force-iterations 1000 "$@" -; }
`

// TestDiskEncryption follows `warrenctl help disk-encryption`, and moves the disks to a machine with another TPM.
func TestDiskEncryption(t *testing.T) {
	text, err := os.ReadFile("../../cmd/warrenctl/help/disk-encryption.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(string(text), -1)
	setUp, enrollAgain := strings.Replace(blocks[0][1], "/dev/sdb1", "/dev/vdc", 1), blocks[1][1]
	own, other := t.TempDir(), t.TempDir()
	disk := filepath.Join(t.TempDir(), "data")
	harness.Local(t, "truncate", "-s", "2G", disk).Must()

	m := boot(t, Config{Name: "luks", Arch: "amd64", SecondDisk: disk, TPM: startTPM(t, own)})
	m.Sh("tar -xf /dev/vdb && systemctl is-system-running --wait || true")
	m.Sh("bin/warren check | grep '/var/lib/warren is not encrypted'")
	m.Sh("tpm2_pcrextend 7:sha256=" + strings.Repeat("1", 64)) // so it differs at the next boot, as with a new shim
	m.Sh(withPassphrase + setUp)
	m.Sh(guide(t, "On a machine with systemd"))
	m.AwaitSh("warrenctl create config prices --from-literal=bread=3")

	rebootWithTPM(m, own)
	m.AwaitSh("warrenctl get config/prices")
	m.AwaitSh("warrenctl node check $(hostname) | grep '/var/lib/warren is encrypted'")

	rebootWithTPM(m, other)
	m.AwaitSh("systemctl is-failed systemd-cryptsetup@warren")
	m.AwaitSh("journalctl -b -u warren | grep 'not mounted'")
	m.Sh(`[ ! -e /dev/mapper/warren ] && [ -z "$(ls /var/lib/warren)" ]`)
	m.Sh(withPassphrase + enrollAgain)

	rebootWithTPM(m, other)
	m.AwaitSh("warrenctl get config/prices")
}

// startTPM runs a TPM with its state in a directory until its machine is off, and returns its socket.
func startTPM(t *testing.T, state string) string {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "tpm")
	tpm := exec.CommandContext(t.Context(), "swtpm", "socket", "--tpm2", "--terminate",
		"--tpmstate", "dir="+state, "--ctrl", "type=unixio,path="+socket)
	harness.Begin(t, tpm).Await("swtpm listens", func() bool { _, err := os.Stat(socket); return err == nil })
	return socket
}

func rebootWithTPM(m *machine, state string) {
	m.T.Helper()
	ctx, cancel := context.WithTimeout(m.T.Context(), patience)
	defer cancel()
	m.Sh("systemctl --no-block reboot")
	if err := m.WaitOff(ctx); err != nil {
		m.T.Fatal(err)
	}
	m.TPM = startTPM(m.T, state)
	if err := m.Boot(); err != nil {
		m.T.Fatal(err)
	}
}
