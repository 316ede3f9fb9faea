package relay

import (
	"context"
	"encoding/json"
	"io"
	"net/http"

	"warren.io/warren/runtime/policy/batches"
)

// What a relay sends over a link about reboots. The requests of a site are in its summary.
const (
	// RebootsHeader is in the request for ReportsPath. Without it, a site of the last release takes no turns.
	RebootsHeader = "Warren-Reboots"
	RebootPath    = "/v1/reboot" // POST: a batches.Answer; the status 503 asks for it again
)

// Reboots is the state of the reboots of all sites.
type Reboots struct {
	// Stop is absent unless reboots are stopped.
	Stop batches.Stop `json:"stop,omitzero"`
}

// Reboots returns whether reboots are stopped.
func (c *Client) Reboots(ctx context.Context) (r Reboots, err error) {
	err = c.call(ctx, http.MethodGet, "/v1/reboots", nil, &r)
	return r, err
}

// ResumeReboots ends a stop, if there is one. It returns the state before.
func (c *Client) ResumeReboots(ctx context.Context) (was Reboots, err error) {
	err = c.call(ctx, http.MethodDelete, "/v1/reboots/stop", nil, &was)
	return was, err
}

func (l *Link) serveRebootAnswer(w http.ResponseWriter, request *http.Request) {
	var a batches.Answer
	if json.NewDecoder(io.LimitReader(request.Body, maxMessage)).Decode(&a) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	if a.Verdict != batches.Go && a.Verdict != batches.Stopped { // a later release may know others
		a.Verdict = batches.Wait
	}
	ctx, cancel := context.WithTimeout(request.Context(), requestTimeout)
	defer cancel()
	if l.StoreTurn(ctx, a) != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
}

// HasRebootsStopped reports whether the relay lets no site reboot.
func (s Site) HasRebootsStopped() bool {
	return s.RebootTurn == batches.Stopped || s.RebootTurn == batches.Lost
}
