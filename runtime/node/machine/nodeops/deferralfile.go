package nodeops

import (
	"encoding/json"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

const deferralFile = "deferred-reboot.json"

// deferredReboot is a reboot that waits for update locks. It need not survive a power cut, which does its job.
type deferredReboot struct {
	BootID  string        `json:"bootID"`
	Author  string        `json:"author"`
	Force   bool          `json:"force"`
	Since   time.Duration `json:"since"`   // an uptime, because the clock may be set
	Holders []string      `json:"holders"` // at that time
}

func (d deferredReboot) save(dir string) error {
	data, err := json.Marshal(d)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, deferralFile), data, 0o600)
}

// loadDeferredReboot ignores a file that is incomplete: its request was never accepted.
func loadDeferredReboot(dir string) (d deferredReboot, found bool) {
	data, err := os.ReadFile(filepath.Join(dir, deferralFile))
	found = err == nil && json.Unmarshal(data, &d) == nil
	return d, found
}

func removeDeferredReboot(dir string) { _ = os.Remove(filepath.Join(dir, deferralFile)) }

func uptime() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &now)
	return time.Duration(now.Nano())
}
