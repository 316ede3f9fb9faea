// Package batches decides when the sites behind a relay reboot: in growing batches, which stop when a site does not
// come back. It has both sides, and does no I/O. See hack/design/sites.md#reboots.
package batches

// Request is the latest turn that a site has asked for. The relay reads it in the site's summary.
type Request struct {
	// Number rises with each request of a site.
	Number int64  `json:"number"`
	Phase  Phase  `json:"phase"`
	Node   string `json:"node"`
	// Target is what the node would boot. A reboot proves something only for nodes with the same target.
	Target Target `json:"target"`
	// Last is the last turn in which a node has rebooted. The relay may miss the moment at which a request ends.
	Last Result `json:"last,omitzero"`
	// Stop is that of the relay's last Answer. Even a site that has never asked reports it.
	Stop StopID `json:"stop,omitempty"`
}

// StopID is when a stop began, in nanoseconds of Unix time by the relay's clock. It is 0 for none.
type StopID int64

// Target is a kernel for an architecture.
type Target struct {
	Arch   string `json:"arch"`
	Kernel string `json:"kernel"`
}

// Phase is how far a request has come.
type Phase string

// The values of Phase.
const (
	Asking Phase = "Asking" // also with the turn, until the node begins
	Begun  Phase = "Begun"
	Ended  Phase = "Ended"
)

// Result is how the reboot for a request has ended.
type Result struct {
	Number  int64   `json:"number"`
	Outcome Outcome `json:"outcome"`
}

// Outcome is what has become of a node that began to reboot.
type Outcome string

// The values of Outcome.
const (
	Booted      Outcome = "Booted"
	OtherKernel Outcome = "OtherKernel" // it is back, but proves nothing: its boot loader may have fallen back
	GivenUp     Outcome = "GivenUp"     // it was removed or drained by force before it was back
)

// Answer is the relay's word on a request. It has no text, since a site does not trust its relay.
type Answer struct {
	Number  int64   `json:"number"`
	Verdict Verdict `json:"verdict"`
	// Stop is kept by each site, also if it does not ask, since a relay that is restored from a copy may lack it.
	Stop StopID `json:"stop,omitempty"`
}

// Verdict says whether a site may reboot.
type Verdict string

// The values of Verdict.
const (
	Wait    Verdict = "Wait"
	Go      Verdict = "Go"
	Stopped Verdict = "Stopped"
	// Lost is Stopped for a site that is the cause. It is listed, but not sent.
	Lost Verdict = "Lost"
)
