package logship

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/audit"
)

func TestAuditLog(t *testing.T) {
	s := newSite(t, accept)
	file := filepath.Join(s.dir, "audit", audit.FileName)
	write := func(key string) {
		log := audit.Open(filepath.Dir(file), logr.Discard(), func() {})
		log.Append(audit.Entry{Time: time.Now(), Key: key})
		s.must(log.Close())
	}
	s.start()
	write("unselected")
	s.change(func(spec *v1.LogShipperSpec) { spec.Settings.Audit, spec.Since = true, time.Now() })
	write("first")
	s.awaitLines(v1.LogCounts{Sent: 1})
	s.node.Close()
	write("second")
	s.must(os.Rename(file, file+".1"))
	write("third")
	s.start()
	s.awaitLines(v1.LogCounts{Sent: 3})
	s.node.Close()
	for i, key := range []string{"first", "second", "third"} {
		if got := s.received[auditID][i]; !strings.HasSuffix(got, `"key":"`+key+`"}`) {
			t.Errorf("line %d = %s, want the entry %s", i, got, key)
		}
	}
}
