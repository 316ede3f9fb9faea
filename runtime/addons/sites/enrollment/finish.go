package enrollment

import (
	"context"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// Finish does what needs the running node, tells head office the result, and removes File. s admits what is written.
func (b *Box) Finish(ctx context.Context, node string, s store.Store) error {
	if b.currentToken() == "" || !Exists(b.DataDir) {
		return nil
	}
	if b.link != nil {
		if err := b.report(ctx, node, s); err != nil {
			return err
		}
		b.disconnect()
	}
	return remove(b.DataDir)
}

// report returns once the relay expects nothing more of the box.
func (b *Box) report(ctx context.Context, node string, s store.Store) error {
	if a := b.approval; a != nil {
		result := fleet.Progress{State: relay.BoxDone, Node: node, Log: b.state.Log}
		if err := b.setUp(ctx, *a, s); err != nil {
			result.Error = err.Error()
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		b.state.Approval, b.state.Log, b.state.Result = nil, nil, sealWithinLimit(a.ProgressKey, result)
		b.state.AwaitsLink = a.Action != relay.JoinSite
		if err := b.state.save(b.DataDir); err != nil {
			return err
		}
		b.approval = nil
		b.Log.Info("this box is installed", "site", a.Site, "node", node, "problem", result.Error)
	}
	if b.state.AwaitsLink {
		awaitLink(ctx, s, relay.Token{Secret: b.state.SiteSecret}.ID())
	}
	if ctx.Err() == nil {
		b.link.Report(relay.BoxReport{Approval: b.state.Newest, State: relay.BoxDone, Installed: true, Progress: b.state.Result})
		chans.Wait(ctx, b.released)
	}
	return ctx.Err()
}

// setUp connects a new site or a successor to the relay. That comes first, so that head office can mend the rest.
func (b *Box) setUp(ctx context.Context, a fleet.Approval, s store.Store) error {
	if a.Action == relay.JoinSite {
		return nil
	}
	verb := map[relay.BoxAction]string{relay.FoundSite: "approve", relay.ReplaceSite: "replace"}[a.Action]
	ctx = store.WithAuthor(ctx, fmt.Sprintf("%s (admin) via site %s, box %s", a.By, verb, b.keys.code))
	token := relay.Token{
		Kind: relay.SiteToken, Name: a.Site, Address: b.addresses().Reached, Fingerprint: b.token.Fingerprint,
		Secret: b.state.SiteSecret, Login: a.Login,
	}
	users := func(ctx context.Context, t relay.Token) ([]store.Op, error) { return userOps(ctx, s, t) }
	sites.RelayFlag{Token: token, Store: s, Log: b.Log, TokenOps: users}.Apply(ctx)
	if err := applyManifests(ctx, a, s); err != nil {
		recordUnapplied(ctx, s, a.Manifests, err)
		return fmt.Errorf("its manifests were not applied: %w", err)
	}
	return nil
}

// userOps creates the users in a token. Those whom a restored site has already keep their roles, except for the first,
// who has approved the box.
func userOps(ctx context.Context, s store.Store, t relay.Token) ([]store.Op, error) {
	ops, err := fleet.MemberOps(ctx, s, t)
	if err != nil || len(ops) == 0 {
		return nil, err
	}
	exists := func(op store.Op) bool { return op.Guard != store.Absent }
	return append(ops[:1:1], slices.DeleteFunc(ops[1:], exists)...), nil
}

func applyManifests(ctx context.Context, a fleet.Approval, s store.Store) error {
	if len(a.Manifests) == 0 {
		return nil
	}
	docs, err := manifest.Reader{}.Parse(manifest.Text{Name: "approval.yaml", Data: a.Manifests})
	if err != nil {
		return err
	}
	for failures := 1; ; failures++ {
		_, err := manifest.Apply(ctx, s, manifest.Objects(docs), manifest.Options{Set: a.Set})
		if !isPassing(err) || !delay.Sleep(ctx, delay.Backoff(failures, 100*time.Millisecond, 10*time.Second)) {
			return err
		}
	}
}

// awaitLink waits until the relay has accepted or refused a token, or the site no longer has it.
func awaitLink(ctx context.Context, s store.Store, tokenID string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var current *v1.Relay
	isAnswered := func(l v1.RelayLink) bool {
		return l.ObservedGeneration == current.Metadata.Generation && l.State != v1.RelayUnreachable
	}
	check := func() {
		if current == nil || current.Spec.TokenID != tokenID || slices.ContainsFunc(current.Status.Links, isAnswered) {
			cancel()
		}
	}
	store.Follow(ctx, s, v1.RelayKind.Name, time.Second, func(_ string, o meta.Object) {
		current, _ = o.(*v1.Relay)
		check()
	}, check)
}
