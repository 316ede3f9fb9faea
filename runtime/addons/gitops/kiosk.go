package gitops

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/gitops/sets"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/manifest"
)

// This file submits the manifests of a directory as revisions of a set, whenever they change.

// KioskSet labels what the directory has brought, wherever that lies: it may be moved.
const KioskSet = "manifests"

// Kiosk is the directory of --manifests.
type Kiosk struct {
	Path          string
	OnFailure     v1.SourceFailure
	HealthTimeout time.Duration
	Decryption    string // the Secret with the key for encrypted files
	// FollowsImages rolls out what is imported under the tags of its services.
	FollowsImages bool
	Sets          sets.Store
	Log           logr.Logger
	// SetHealth is told why the cluster does not have what the directory says, or nil.
	SetHealth func(error)
	Record    func(context.Context, control.Event)
}

// Run follows the directory until ctx ends.
func (d Kiosk) Run(ctx context.Context) error {
	var last manifest.Contents
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	changed := make(chan struct{}, 1)
	watching.Go(func() { d.watchKey(ctx, changed) })
	if d.FollowsImages {
		watching.Go(func() { d.watchImages(ctx, changed) })
	}
	f := &manifest.Follower{Dir: d.Path, Trigger: changed, IsTemporary: sets.IsTemporary}
	f.Read = func(ctx context.Context) (_ manifest.Contents, err error) {
		last, err = d.read(ctx)
		return last, err
	}
	stop := func() {}
	f.Apply = func(ctx context.Context, _ []meta.Object) error {
		stop()
		before, err := d.Sets.Revision(ctx)
		if err != nil {
			return err
		}
		if err = d.submit(ctx, last); err != nil && !sets.IsTemporary(err) {
			refused, cancel := context.WithCancel(ctx)
			stop = cancel
			watching.Go(func() { d.awaitRemedy(refused, before, changed) })
		}
		return err
	}
	f.Report = func(s manifest.Status) {
		d.SetHealth(s.Err)
		event := control.Event{About: meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName}, Warning: true, Reason: "ManifestsRefused", Message: s.String()}
		if s.Err == nil {
			d.Log.Info("manifests are valid", "status", s.String())
			if len(s.Warnings) == 0 {
				return
			}
			event.Reason = "ManifestsDoubtful"
		} else if errors.Is(s.Err, errUnhealthy) {
			d.Log.Error(s.Err, "manifests were applied, but their services have failed", "dir", s.Dir)
			event.Message = s.Dir + ": " + s.Err.Error()
		} else {
			d.Log.Error(s.Err, "manifests were not applied; keeping the last good state", "dir", s.Dir)
		}
		d.Record(ctx, event)
	}
	return f.Run(ctx)
}

var errUnhealthy = errors.New("to try them again, touch a file")

// applyTimeout limits the wait for the leader. Changes of the directory are not seen meanwhile.
const applyTimeout = 30 * time.Second

// submit submits the objects of the directory, and waits until they are applied. It removes only what the directory has brought, and never
// most of that at once unless as much replaces it: half a copy of the directory looks like that.
func (d Kiosk) submit(ctx context.Context, c manifest.Contents) error {
	r := d.request(c)
	if d.FollowsImages {
		pinned, err := d.Sets.PinImages(ctx, r.Objects)
		if err != nil {
			return err
		}
		r.Objects = pinned
	}
	plan, err := d.Sets.Preview(ctx, r, d.paths(c.Empty)...)
	if errors.Is(err, manifest.ErrPruneTooMuch) {
		return fmt.Errorf("%w; if that is intended: warrenctl apply -f %s --set %s --prune --force", err, d.Path, KioskSet)
	} else if err != nil {
		return err
	}
	// Whoever saves a file wants it to be applied. But if the cluster differs because it was rolled back, that needs a newer file.
	set, _ := d.Sets.Get(ctx, KioskSet) // Submit reports that
	r.Again = plan.Changes() > 0 && set != nil && set.Status.FailureOf(set.Spec.Wanted) == nil
	if err = d.await(ctx, r); errors.Is(err, sets.ErrDownloading) {
		return nil // the set reports the rest, and a change of the directory must be able to supersede it
	}
	if err == nil && plan.Changes() > 0 {
		d.Log.Info("manifests applied", "dir", d.Path, "changes", plan.Changes())
	}
	return err
}

func (d Kiosk) await(ctx context.Context, r sets.Request) error {
	number, err := d.Sets.Submit(ctx, r)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	switch is, err := d.Sets.Await(ctx, KioskSet, number); {
	case err != nil:
		return fmt.Errorf("the leader has not applied them yet: %w", err)
	case is.Reason == v1.SourceUnhealthy:
		return fmt.Errorf("%s; %w", is.Message, errUnhealthy)
	case is.Status != meta.True:
		return errors.New(is.Message)
	}
	return nil
}

// request names the manifests by the time of the newest file. So manifests that have failed are tried again when somebody writes them
// again, but not after a reboot.
func (d Kiosk) request(c manifest.Contents) sets.Request {
	var newest time.Time
	for _, name := range c.Uses {
		if info, err := os.Stat(name); err == nil && !info.IsDir() && info.ModTime().After(newest) {
			newest = info.ModTime().UTC()
		}
	}
	earlier := v1.SetVersion{Name: "earlier", Title: "the earlier manifests", By: "manifests " + d.Path}
	return sets.Request{Objects: manifest.Objects(c.Documents), Files: c.Listing,
		Source: sets.Source{Set: KioskSet, OnFailure: d.OnFailure, HealthTimeout: meta.Duration(d.HealthTimeout), Earlier: v1.SetStatus{Applied: earlier, Good: earlier}},
		Version: v1.SetVersion{Name: newest.Format(time.RFC3339Nano), Title: "the manifests of " + newest.Format(time.RFC3339), By: earlier.By,
			Subject: fmt.Sprintf("%d objects", len(c.Documents)), Prune: true, Retry: true},
	}
}
