package relay

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"sync"
)

// Reporter holds the Report of a manager, and sends its changes. The zero value is ready for use.
type Reporter struct {
	mu      sync.Mutex
	report  Report
	changed chan struct{} // nil if nobody waits
}

// SetSummary sets Report.Summary, which must be JSON of at most MaxSummary bytes.
func (r *Reporter) SetSummary(summary []byte) error {
	encoded, err := json.Marshal(json.RawMessage(summary))
	if err != nil {
		return err
	}
	if len(encoded) > MaxSummary {
		return fmt.Errorf("the summary has %d bytes; at most %d are allowed", len(encoded), MaxSummary)
	}
	r.update(func(to *Report) { to.Summary = encoded })
	return nil
}

// SetQuorum sets Report.Quorum.
func (r *Reporter) SetQuorum(quorum bool) { r.update(func(to *Report) { to.Quorum = quorum }) }

// SetSpare sets Report.Spare.
func (r *Reporter) SetSpare(spare bool) { r.update(func(to *Report) { to.Spare = spare }) }

func (r *Reporter) update(change func(*Report)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.report
	change(&r.report)
	if r.changed != nil && !reflect.DeepEqual(before, r.report) {
		close(r.changed)
		r.changed = nil
	}
}

func (r *Reporter) current() (_ Report, changed <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.changed == nil {
		r.changed = make(chan struct{})
	}
	return r.report, r.changed
}

func (r *Reporter) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	for {
		report, changed := r.current()
		if json.NewEncoder(flushWriter{w}).Encode(report) != nil {
			return
		}
		select {
		case <-changed:
		case <-req.Context().Done():
			return
		}
	}
}
