package audit

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/pki"
)

// Anybody can cause refusals, so they must neither wear out the disk nor push changes out of the log.
const (
	maxRefusals         = 100 // in a day
	maxRefusalsOfCaller = 20  // in a day; all strangers count as one caller
	maxRefusalText      = 80
	refusalInterval     = time.Hour // between equal ones
	day                 = 24 * time.Hour
)

// DryRun is the detail of a refused request that would have changed nothing.
const DryRun = "dry run"

// Refused records that a request was not allowed. It leaves out nodes, which retry for ever once they are removed.
func (a *Auditor) Refused(c access.Caller, request string, subject meta.Key, details ...string) {
	if c.IsNode() {
		return
	}
	author := cmp.Or(c.Name, "a stranger")
	if (c.User || c.Credential != "") && c.Role != "" {
		author += fmt.Sprintf(" (%s)", c.Role)
	}
	if c.Relayed {
		author += " via " + c.Address
	} else if host, _, err := net.SplitHostPort(c.Address); err == nil {
		author += " from " + host
	}
	subject = meta.Key{Kind: clip(subject.Kind, maxRefusalText), Name: clip(subject.Name, maxRefusalText)}
	x := act("was refused "+clip(request, maxRefusalText)+" on", subject, details...)
	allowed, isLast := a.refusals.take(c.Name, fmt.Sprint(author, x))
	if isLast {
		x.details = append(slices.Clip(x.details), "further refusals may go unrecorded for a day")
	}
	if allowed {
		a.record(author, x)
	}
}

// detailsOf marks a dry run, which is a commit with a condition that never holds.
func detailsOf(request proto.Message) []string {
	neverHolds := func(op *rpc.Op) bool { return op.GetVerb() == rpc.Verb_CHECK && op.GetGuard() == math.MaxInt64 }
	if r, ok := request.(*rpc.CommitRequest); ok && slices.ContainsFunc(r.GetOps(), neverHolds) {
		return []string{DryRun}
	}
	return nil
}

// subjectOf returns the object that a request is about, or the first of several, or the zero key.
func subjectOf(request proto.Message) meta.Key {
	switch r := request.(type) {
	case *rpc.CommitRequest:
		for _, op := range r.GetOps() {
			if op.GetVerb() != rpc.Verb_CHECK {
				return op.GetKey().Meta()
			}
		}
	case *rpc.PreviewRequest:
		return r.GetObject().GetKey().Meta()
	case interface{ GetKey() *rpc.Key }:
		return r.GetKey().Meta()
	case interface{ GetToken() string }:
		if token, err := pki.ParseToken(r.GetToken()); err == nil {
			return meta.Key{Kind: v1.TokenKind.Name, Name: token.ID}
		}
	}
	return meta.Key{}
}

// recent has when entries were last recorded.
type recent struct {
	mu sync.Mutex
	at map[string]time.Time
}

// isNew reports whether an entry was not recorded within an interval, and notes that it is now.
func (r *recent) isNew(entry string, interval time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.at, func(_ string, at time.Time) bool { return time.Since(at) >= interval })
	if _, known := r.at[entry]; known {
		return false
	}
	meta.SetEntry(&r.at, entry, time.Now())
	return true
}

// quota counts the recorded refusals of a day.
type quota struct {
	mu       sync.Mutex
	began    time.Time
	total    int
	byCaller map[string]int
	recent   recent
}

func (q *quota) take(caller, entry string) (allowed, isLast bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if time.Since(q.began) >= day {
		q.began, q.total, q.byCaller = time.Now(), 0, map[string]int{}
	}
	left := min(maxRefusals-q.total, maxRefusalsOfCaller-q.byCaller[caller])
	if left == 0 || !q.recent.isNew(entry, refusalInterval) {
		return false, false
	}
	q.total++
	q.byCaller[caller]++
	return true, left == 1
}
