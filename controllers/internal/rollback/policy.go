// Package rollback decides whether a change has failed, and what is done about it. The reconciler carries out the
// decision for a single service, and controllers/addons/gitops/sets for the revision of a set.
package rollback

import (
	"fmt"
	"math"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// Action is what happens next to a change.
type Action string

// The values of Action.
const (
	Stay      Action = "Stay"      // what runs now is the best there is
	Wait      Action = "Wait"      // the failure may pass
	GoBack    Action = "GoBack"    // run the earlier revision
	GoForward Action = "GoForward" // run the revision again that was rolled back
)

const (
	// MaxRetries is how often a revision is tried again because its rollback has failed, and how often for its images.
	MaxRetries = 6
	// gracePeriod is how long a revision may fail that is costly to take back. It covers an outage of 30 s, and the
	// restart delay that a task has built up by then.
	gracePeriod = 90 * time.Second
	// firstPause is the time between the first two attempts while both revisions fail. It doubles with each.
	firstPause = time.Minute
	// firstImagePause is the same for an image that exists but cannot be pulled. Together they outlast a rate limit.
	firstImagePause = 10 * time.Minute
	// Forever is the FailingFor of a failure that is final.
	Forever = time.Duration(math.MaxInt64)
)

// Case is what is known about a change.
type Case struct {
	// RolledBack is set while the earlier revision runs in place of the new one. RolledBackFor is for how long.
	RolledBack    bool
	RolledBackFor time.Duration
	// Fails is set if the revision that runs has failed, and nothing else explains that. FailingFor is for how long.
	Fails      bool
	FailingFor time.Duration
	// Recovering is set if the tasks that have failed are ready again, and Serves if another one of their revision is.
	Recovering, Serves bool
	// Hold is set if the user wants no rollback, or there is no earlier revision.
	Hold bool
	// Data is what the new revision of the service that has failed has done to data.
	Data Data
	// Missing, if not empty, says what the earlier revision lacks to start.
	Missing string
	// Retries is how often the new revision was tried again because its rollback had failed, and ImageRetries because
	// its images had arrived.
	Retries, ImageRetries int
	// ImageMissing is set if the new revision has failed for lack of an image, and ImageArrived if that is there now.
	ImageMissing, ImageArrived bool
	// Unplaceable is set if no node meets the constraints of a service, which are the same for all of its revisions.
	Unplaceable bool
	// Several is set if the services of a set may need different revisions of it, as when more than one fails.
	Several bool
	// Cured is set if the rollback of a set has brought back a service that the new revision would take down again.
	Cured bool
	Traits
}

// Traits describe the service or job for which the new revision has failed.
type Traits struct {
	ForwardOnly bool
	// HasServed is set if its update was complete, so that the data may have its format by now.
	HasServed bool
	// Stateful is set if it writes data, or depends on other services, whose failures may be noticed later than its own.
	Stateful bool
	// RunsOnce is set for a migration, which only a user may have run again.
	RunsOnce bool
	// Monitor is the length of its probation.
	Monitor time.Duration
}

// Decision is an action, and for Wait its length.
type Decision struct {
	Action Action
	After  time.Duration
	// Note is added to the failure, for users. It may be empty.
	Note string
}

// Decide is the policy of rollbacks.
//
// If both revisions fail, the cause is probably outside of the cluster, and nobody knows which one will work when it
// ends. So both are tried in turn, and the one that has served last gets the pauses and the last turn.
func Decide(c Case) Decision {
	if c.RolledBack {
		return c.afterRollback()
	}
	switch {
	case !c.Fails:
		return Decision{Action: Stay}
	case c.ForwardOnly:
		return Decision{Action: Stay, Note: "it is not rolled back, because update.forwardOnly is set"}
	case c.Hold:
		return Decision{Action: Stay}
	case c.Data == Owned:
		return Decision{Action: Stay, Note: "it is not rolled back past a version that has written data and has not failed"}
	case c.Data == Irreversible:
		return Decision{Action: Stay, Note: "it is not rolled back, because its new image has started on data of which there is no snapshot; " +
			"to roll back in such a case, set update.failureAction: Rollback"}
	case c.Missing != "":
		return Decision{Action: Stay, Note: "it is not rolled back, because the earlier revision could not start: " + c.Missing}
	case c.Several && c.Retries > 0: // each may need another revision
		return Decision{Action: Stay, Note: "its rollback has failed, so its services are rolled back one by one"}
	case !c.HasServed:
		return Decision{Action: GoBack}
	case c.Retries >= MaxRetries:
		return Decision{Action: Stay, Note: fmt.Sprintf("it stays, because %d rollbacks have failed, too", c.Retries)}
	case c.Retries > 0:
		return c.after(firstPause<<(c.Retries-1), GoBack)
	case c.Stateful:
		return c.after(min(gracePeriod, c.Monitor), GoBack)
	}
	return Decision{Action: GoBack}
}

func (c Case) afterRollback() Decision {
	switch {
	case c.Retries >= MaxRetries:
		return Decision{Action: Stay}
	case c.ImageArrived:
		return c.afterImageArrived()
	case !c.Fails, c.Serves, c.ImageMissing, c.RunsOnce:
		return Decision{Action: Stay}
	case c.Unplaceable, c.Cured && c.Retries > 0:
		return Decision{Action: Stay}
	case c.HasServed:
		return Decision{Action: GoForward}
	case c.Retries == 0 && c.Stateful: // a short outage is likelier to end than the new revision is to work
		return c.after(min(gracePeriod, c.Monitor), GoForward)
	case c.Retries == 0:
		return Decision{Action: GoForward}
	}
	return c.after(firstPause<<(c.Retries-1), GoForward)
}

func (c Case) afterImageArrived() Decision {
	switch {
	case c.ImageRetries == 0:
		return Decision{Action: GoForward}
	case c.ImageRetries >= MaxRetries:
		return Decision{Action: Stay}
	}
	if left := firstImagePause<<(c.ImageRetries-1) - c.RolledBackFor; left > 0 {
		return Decision{Action: Wait, After: left}
	}
	return Decision{Action: GoForward}
}

// after takes an action once the failure has lasted for a time.
func (c Case) after(pause time.Duration, then Action) Decision {
	if c.FailingFor < pause || c.Recovering {
		return Decision{Action: Wait, After: max(pause-c.FailingFor, time.Second)}
	}
	return Decision{Action: then}
}

// Explain adds the note of a decision to a failure.
func (d Decision) Explain(failure string) string {
	if d.Note == "" {
		return failure
	}
	return failure + "; " + d.Note
}

// WithRetry returns the case with what is recorded of earlier attempts. retry may be nil.
func (c Case) WithRetry(retry *v1.Retry) Case {
	if retry != nil {
		c.Retries = FailedRollbacks(retry)
		c.ImageRetries = retry.ImageCount
		c.ImageMissing = len(retry.Images) > 0
	}
	return c
}

// NextRetry returns the record of the attempt that GoForward makes. failure is that of the earlier revision.
func (c Case) NextRetry(failure string) *v1.Retry {
	retry := &v1.Retry{Count: c.Retries + c.ImageRetries + 1, ImageCount: c.ImageRetries}
	number, reason := c.Retries+1, "the rollback has failed, too: "+failure
	if c.ImageArrived {
		retry.ImageCount++
		number, reason = retry.ImageCount, "its image is available now"
	}
	retry.Message = fmt.Sprintf("retry %d of %d, because %s", number, MaxRetries, reason)
	return retry
}

// FailedRollbacks returns how many rollbacks of a revision were given up. retry may be nil.
func FailedRollbacks(retry *v1.Retry) int {
	if retry == nil {
		return 0
	}
	return retry.Count - retry.ImageCount
}
