package relay

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"sync"

	"warren.io/warren/runtime/internal/chans"
)

// Reporter holds the Report of a manager, and sends its changes. The zero value is ready for use.
type Reporter struct {
	mu      sync.Mutex
	report  Report
	changed chans.Signal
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
	if !reflect.DeepEqual(before, r.report) {
		r.changed.Broadcast()
	}
}

func (r *Reporter) current() (_ Report, changed <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.report, r.changed.Next()
}

func (r *Reporter) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	for {
		report, changed := r.current()
		if json.NewEncoder(flushWriter{w}).Encode(report) != nil {
			return
		}
		if !chans.Wait(req.Context(), changed) {
			return
		}
	}
}
