package logship

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/store/durable"
)

// state is the content of a shipper's file. Positions and counts are saved together, so they agree after any crash.
type state struct {
	// Settings are those by which Cursors were selected. They are nil before the first count.
	Settings *v1.LogTargetSpec  `json:"settings"`
	Cursors  map[string]*cursor `json:"cursors"` // by the ID of the log
	Lines    v1.LogCounts       `json:"lines"`
	Clock    clock              `json:"clock"`
	Budget   budget             `json:"budget"`
	// Since is the time of the selection in Settings.
	Since time.Time `json:"since,omitzero"`
	// Losses has the time of the latest loss for each reason.
	Losses map[lossReason]time.Duration `json:"losses"`
}

func (s *shipper) file() string { return filepath.Join(s.Dir, s.object.Metadata.Name+".json") }

// shipperOfFile also knows the temporary file of a write.
func shipperOfFile(name string) string { return name[:max(strings.LastIndex(name, ".json"), 0)] }

// load reads the state. Without a usable file, it continues the counts of the last report.
func (s *shipper) load() {
	err := osfile.ReadJSON(s.file(), &s.state)
	if err == nil && s.Cursors != nil && s.Losses != nil {
		s.Budget.Used = max(s.Budget.Used, s.Budget.Reserved)
		return
	}
	if !errors.Is(err, fs.ErrNotExist) {
		s.Log.Error(err, "cannot read which lines were sent; sending the kept ones again", "file", s.file())
	}
	reported := &s.object.Status
	s.state = state{
		Cursors: map[string]*cursor{}, Losses: map[lossReason]time.Duration{},
		Lines: reported.Lines, Budget: budget{Used: int64(reported.BudgetUsed)}, Clock: clock{Last: s.node.uptime()},
	}
}

// save writes the state if more has changed than the time, and traffic that was reserved.
// Shipping goes on if that fails, since the logs may explain what is wrong with the disk.
func (s *shipper) save() {
	essential := s.state
	essential.Clock = clock{}
	essential.Budget.Began = 0
	essential.Budget.Used = max(s.Budget.Used, s.Budget.Reserved)
	content, _ := json.Marshal(essential) // it has only plain values
	if bytes.Equal(content, s.saved) {
		return
	}
	err := s.write()
	if err == nil {
		s.saved = content
	} else if s.saveErr == nil {
		s.Log.Error(err, "cannot save which lines were sent; a restart will send them again")
	}
	s.saveErr = err
}

func (s *shipper) write() error {
	for id, c := range s.Cursors {
		if c.unsynced && id != auditID { // the audit log syncs itself
			c.unsynced = s.Logs.Sync(id) != nil // then a power cut may cause duplicates
		}
	}
	data, err := json.Marshal(s.state)
	if err != nil {
		return err
	}
	if err = os.Mkdir(s.Dir, 0o700); err == nil {
		err = durable.SyncDir(filepath.Dir(s.Dir))
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return durable.Write(s.file(), data)
}
