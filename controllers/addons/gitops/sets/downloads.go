package sets

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// Needs is what has to be ready for a revision: images on the nodes, and update locks.
type Needs struct {
	// Workloads are the services, jobs and CronJobs that it creates or changes.
	Workloads []meta.Object
	// ChangesAccess is set if it changes their logins for registries, or the Cluster with its mirrors and proxies.
	ChangesAccess bool
	// Replaces are the services whose tasks it replaces, as they will be.
	Replaces []*v1.Service
}

// readiness says why the wanted revision cannot be applied yet. The zero value holds nothing.
type readiness struct {
	// isUnknown is set while an answer is expected too soon to be worth a report.
	isUnknown bool
	refusal   error
	// reason and message are for the condition Applied.
	reason, message string
	// hasImages is set if all nodes that were asked have them.
	hasImages bool
	// replaces is Needs.Replaces.
	replaces []*v1.Service
}

// downloadClock measures one round of orders.
type downloadClock struct {
	round               string
	began, failingSince time.Time
}

const (
	// quietDownload is how long a download goes unreported.
	quietDownload = 2 * time.Second
	// downloadPatience is how long a registry may fail before the revision counts as failing.
	downloadPatience = time.Minute
)

// prepare has the images of the wanted revision downloaded, and withdraws the orders that have served their purpose.
func (r *run) prepare() readiness {
	st, wanted := r.status, r.set.Spec.Wanted
	isDue := r.isNew() && wanted.Number != 0 && st.FailureOf(wanted) == nil && !r.isFinal()
	// Until its tasks exist, nothing else keeps an image that was pulled by its digest.
	isRollingOut := wanted.Number == st.Applied.Number && phaseOf(st) == notRunning && st.FailureOf(wanted) == nil
	switch {
	case r.policy.suspended:
	case isDue:
		return r.findNeeds()
	case isRollingOut:
		st.Downloading = false
		return readiness{}
	}
	r.withdrawOrders()
	return readiness{}
}

func (r *run) withdrawOrders() {
	r.status.Downloading = false
	writeDownloads(r.tx, r.set.Metadata.Name, nil)
}

func (r *run) findNeeds() readiness {
	kind, j := r.wantedJob()
	j.Set, j.Confirm = r.set, 0
	j.Inputs = r.policy.inputs
	p := control.Work[Needs]{
		Key: r.workKey("prepare to "+kind, j), Every: r.policy.interval,
		Run: func(ctx context.Context) (Needs, error) { return r.Applier.Needs(ctx, j) },
	}.Want(r.tx)
	switch {
	case p.Done():
		ready := r.orderImages(p.Value)
		ready.replaces = p.Value.Replaces
		return ready
	case control.IsPermanent(p.Err):
		r.withdrawOrders()
		return readiness{refusal: p.Err}
	case p.Runs >= quietRuns:
		return readiness{reason: v1.SourcePending, message: p.Err.Error()}
	}
	return readiness{isUnknown: true}
}

func (r *run) orderImages(needs Needs) readiness {
	isOpen := r.windowOpens().IsZero()
	if isOpen && r.isFirstStart(needs) {
		r.withdrawOrders()
		return readiness{}
	}
	// The nodes are asked again when the window opens, since a tag may have moved.
	clock := r.downloadClock(fmt.Sprint(r.set.Metadata.UID, r.set.Spec.Wanted.Number, isOpen))
	plan := newDownloadPlan(r.tx, r.set.Metadata.Name, clock.round, needs.Workloads)
	writeDownloads(r.tx, r.set.Metadata.Name, plan.Orders)
	if plan.Failure == "" {
		clock.failingSince = time.Time{}
	}
	fails := plan.Failure != "" && !needs.ChangesAccess // or it would wait for what only it can bring
	if plan.Done() && !fails {
		r.status.Downloading = false
		return readiness{hasImages: plan.Failure == ""}
	}
	if left := quietDownload - r.tx.Now().Sub(clock.began); left > 0 {
		r.wake(left)
		return readiness{isUnknown: true}
	}
	r.status.Downloading = true
	if fails {
		return readiness{reason: r.failureReason(clock), message: plan.Failure + "; it is applied when its images are there"}
	}
	message := fmt.Sprintf("downloading %d %%", plan.Percent())
	if plan.Delay != "" {
		message += "; " + plan.Delay
	}
	return readiness{reason: v1.SourcePending, message: message}
}

// isFirstStart reports whether nothing runs yet that waiting would spare. Then each service starts as soon as it can.
func (r *run) isFirstStart(needs Needs) bool {
	exists := func(o meta.Object) bool { return r.service(o.Key()) != nil }
	return r.status.Applied.Number == 0 && !slices.ContainsFunc(needs.Workloads, exists)
}

func (r *run) downloadClock(round string) *downloadClock {
	c := &r.clock().download
	if c.round != round {
		*c = downloadClock{round: round, began: r.tx.Now()}
	}
	return c
}

func (r *run) failureReason(c *downloadClock) string {
	c.failingSince = cmp.Or(c.failingSince, r.tx.Now())
	left := min(downloadPatience, r.policy.healthTimeout) - r.tx.Now().Sub(c.failingSince)
	if left <= 0 || r.hasReported(v1.SourceNoImage) {
		return v1.SourceNoImage
	}
	r.wake(left)
	return v1.SourcePending
}
