package images

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/store/durable"
)

// CrashMarker is a file that tells a crash from a stop. It is in DATA_DIR while a host is open, and until everything that a crash may have damaged
// was checked.
type CrashMarker struct {
	path    string
	log     logr.Logger
	crashed *crash // the last run; nil if it has ended in good order
	checked atomic.Bool
}

// crash is the content of the file: since when everything was known to be intact, and in which boot of the machine.
type crash struct {
	Boot  string    `json:"boot"`
	Since time.Time `json:"since"`
}

// OpenCrashMarker writes the marker before anything else is changed, unless a crash has left one. An unreadable one says nothing about what was
// intact when, as the zero value does.
func OpenCrashMarker(dataDir string, log logr.Logger) *CrashMarker {
	m := &CrashMarker{path: filepath.Join(dataDir, "unclean"), log: log}
	data, err := os.ReadFile(m.path)
	if errors.Is(err, fs.ErrNotExist) {
		m.Checked(time.Now())
		return m
	}
	m.crashed = &crash{}
	if err == nil && json.Unmarshal(data, m.crashed) != nil {
		m.crashed = &crash{}
	}
	return m
}

// MachineCrashed reports whether the machine went down during the last run.
func (m *CrashMarker) MachineCrashed() bool { return m.crashed != nil && m.crashed.Boot != BootID() }

// Checked notes that everything was intact at a time. Without a marker the next start trusts what it finds.
func (m *CrashMarker) Checked(at time.Time) {
	data, err := json.Marshal(crash{Boot: BootID(), Since: at})
	if err == nil {
		err = durable.Write(m.path, data)
	}
	if err != nil {
		m.log.Error(err, "cannot write the crash marker; images will not be checked after a crash")
	}
	m.checked.Store(true)
}

// IsChecked reports whether everything that the last run may have damaged was checked.
func (m *CrashMarker) IsChecked() bool { return m.checked.Load() }

// Close removes the marker, last of all. It stays if the damage of an earlier crash is still to be looked for.
func (m *CrashMarker) Close() error {
	if !m.IsChecked() {
		return nil
	}
	if err := os.Remove(m.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return durable.SyncDir(filepath.Dir(m.path))
}

// BootID tells one boot of this machine from another.
func BootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
}
