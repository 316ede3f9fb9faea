package logship

import (
	"os"
	"path/filepath"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/api/audit"
	"warren.io/warren/runtime/host/containers/tasklog"
)

// auditID is the ID of the audit log, and its name in records. No workload can have a name with an underscore.
const auditID = "warren_audit"

var auditSource = recordSource{Workload: meta.Key{Kind: "Audit", Name: auditID}, Container: auditID}

// countAudit is like countLog.
func (s *shipper) countAudit() {
	if !s.object.Spec.Settings.Audit {
		delete(s.Cursors, auditID)
		return
	}
	if _, err := os.Stat(s.AuditDir); err != nil { // the first entry creates it
		s.watcher.watch(filepath.Dir(s.AuditDir), entryChanges)
	}
	s.watcher.watch(s.AuditDir, anyChange)
	if s.Cursors[auditID] == nil {
		s.Cursors[auditID] = &cursor{Since: s.selectedSince()}
	}
	s.Cursors[auditID].source = auditSource
	s.withFiles(auditID, func(map[*segment]*os.File) error { return nil })
}

// openLog calls use with the files of the audit log or of a container.
func (s *shipper) openLog(id string, use func([]*os.File) error) error {
	if id == auditID {
		return audit.WithFiles(s.AuditDir, use)
	}
	return s.Logs.WithFiles(id, use)
}

// parser reads one record of a file, like tasklog.ParseRecord.
type parser func(record []byte) (line tasklog.Line, partial, ok bool)

// parse is the parser of the cursor's log.
func (c *cursor) parse(record []byte) (line tasklog.Line, partial, ok bool) {
	if c.source != auditSource {
		return tasklog.ParseRecord(record)
	}
	at, ok := audit.TimeOf(record)
	return tasklog.Line{Time: at, Stream: "audit", Text: strings.TrimSuffix(string(record), "\n")}, false, ok
}
