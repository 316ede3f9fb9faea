package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/explain/rollouts"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/imagechoice"
	"warren.io/warren/runtime/store"
)

// planJSON is what applying some manifests would do.
type planJSON struct {
	Steps    []stepJSON         `json:"steps"`
	Findings []manifest.Finding `json:"findings"`
	rolloutJSON
}

type stepJSON struct {
	meta.Key
	Action manifest.Action `json:"action"`
}

// check compares the manifests in the body with what the caller may see of the cluster, as warrenctl diff does.
func (s jsonReads) check(w http.ResponseWriter, r *http.Request) error {
	if r.Method != http.MethodPost {
		w.Header().Set("Allow", http.MethodPost)
		writeJSON(w, http.StatusMethodNotAllowed, map[string]string{"error": "use POST, with manifests as the body"})
		return nil
	}
	if err := onlyParams(r, []string{"set", "prune"}); err != nil {
		return err
	}
	o, err := setOptions(r)
	if err != nil {
		return err
	}
	err = s.bodies.use(w, r, func(body []byte) error {
		docs, err := parseManifests(body)
		if err != nil {
			return rpc.Invalid("%v", err)
		}
		plan, err := s.compare(r.Context(), docs, o)
		if err == nil {
			writeJSON(w, http.StatusOK, planAsJSON(plan))
		}
		return err
	})
	if special, ok := errors.AsType[httpError](err); ok {
		return special.error // this route has the status 400 for a body that is too large
	}
	return err
}

func parseManifests(body []byte) ([]manifest.Document, error) {
	docs, err := manifest.Reader{Most: store.MaxUserOps}.Parse(manifest.Text{Name: "body", Data: body})
	if _, hasMistakes := errors.AsType[*manifest.Problems](err); err != nil && !hasMistakes {
		return nil, rpc.Invalid("%v", err)
	}
	return docs, err
}

func (s jsonReads) compare(ctx context.Context, docs []manifest.Document, o manifest.Options) (manifest.Plan, error) {
	view, err := s.objects.access.View(ctx)
	if err != nil {
		return manifest.Plan{}, err
	}
	o.Inherits = manifest.Orphans(ctx, view)
	plan, err := manifest.Compare(ctx, view, manifest.Objects(docs), o)
	if err != nil {
		return plan, asConflict(err)
	}
	plan.Findings = append(plan.Findings, plan.CheckSources(ctx, view, o.Set)...)
	tags, _ := rollouts.ReadTags(ctx, view) // as for the other findings, a kind that cannot be read has no objects
	plan.Findings = append(plan.Findings, tags.Findings(plan)...)
	return plan, plan.CheckRoutes(ctx, view)
}

// asConflict classifies the refusals of manifests that depend on the state of the cluster.
func asConflict(err error) error {
	switch {
	case errors.Is(err, manifest.ErrPruneTooMuch), errors.Is(err, manifest.ErrPruneBreaks):
		return fmt.Errorf("%w: %w; if you mean it, add force=true", store.ErrConflict, err)
	case errors.Is(err, manifest.ErrOtherSet), errors.Is(err, manifest.ErrDeleting), errors.Is(err, manifest.ErrRenamed),
		errors.Is(err, manifest.ErrStartsEmpty):
		return fmt.Errorf("%w: %w", store.ErrConflict, err)
	}
	return err
}

func planAsJSON(plan manifest.Plan) planJSON {
	out := planJSON{Findings: append([]manifest.Finding{}, plan.Findings...)}
	for _, step := range plan.Steps {
		out.Steps = append(out.Steps, stepJSON{step.Key.Unwrap(), step.Action})
	}
	return out
}

func setOptions(r *http.Request) (o manifest.Options, err error) {
	q := r.URL.Query()
	o = manifest.Options{Set: q.Get("set"), Guard: manifest.GuardNone, Check: true}
	if o.Prune, err = parseFlag(q.Get("prune"), "prune"); err != nil {
		return o, err
	}
	if why := meta.CheckName(o.Set); why != "" && (o.Set != "" || o.Prune) {
		return o, rpc.Invalid("parameter set: %s", why)
	}
	return o, nil
}

// undoJSON is a service as it has to be committed to return to a revision.
type undoJSON struct {
	To       int64              `json:"to"`
	Note     string             `json:"note,omitempty"`
	Findings []manifest.Finding `json:"findings"`
	Service  *v1.Service        `json:"service"`
}

// undo returns what warrenctl rollout undo would commit.
func (s jsonReads) undo(w http.ResponseWriter, r *http.Request) error {
	if err := onlyParams(r, []string{"to", "withSources"}); err != nil {
		return err
	}
	q := r.URL.Query()
	to, err := parseNumber(q.Get("to"), "to", 0)
	if err != nil {
		return err
	}
	withSources, err := parseFlag(q.Get("withSources"), "withSources")
	if err != nil {
		return err
	}
	view, err := s.objects.access.View(r.Context(), v1.SecretKind.Name) // the answer depends on their versions
	if err != nil {
		return err
	}
	out, err := planUndo(r.Context(), view, r.PathValue("name"), to, withSources)
	if err == nil {
		writeJSON(w, http.StatusOK, out)
	}
	return err
}

func planUndo(ctx context.Context, view store.Store, name string, to int64, withSources bool) (*undoJSON, error) {
	was, err := view.Get(ctx, meta.Key{Kind: v1.ServiceKind.Name, Name: name})
	if err != nil {
		return nil, err
	}
	revisions, err := manifest.ListKinds(ctx, view, v1.RevisionKind.Name)
	if err != nil {
		return nil, err
	}
	svc := was.Clone().(*v1.Service)
	history := manifest.RevisionsOf(name, revisions)
	target, err := manifest.UndoTarget(svc, history, to)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", store.ErrNotFound, err)
	}
	objects, err := manifest.ListKinds(ctx, view, v1.NodeKind.Name, v1.ImageCopyKind.Name)
	if err != nil {
		return nil, err
	}
	if err := imagechoice.CheckRevision(target, objects); err != nil {
		return nil, fmt.Errorf("%w: %w", store.ErrNotFound, err)
	}
	var unreadable error
	get := func(key meta.Key) meta.Object {
		o, err := view.Get(ctx, key)
		if err != nil && !errors.Is(err, store.ErrNotFound) {
			unreadable = err
		}
		return o
	}
	if err := manifest.CheckUndoOnData(svc, target, get); err != nil && to == 0 {
		return nil, fmt.Errorf("%w: %w; to go back on the present data, add to=%d", store.ErrConflict, err, target.Spec.Number)
	}
	note, err := manifest.RestoreRevision(svc, target, withSources, get)
	if unreadable != nil {
		return nil, unreadable
	} else if errors.Is(err, manifest.ErrSourceNotKept) {
		return nil, fmt.Errorf("%w: %w", store.ErrNotFound, err)
	} else if err != nil {
		return nil, err
	}
	lastChange, err := view.Get(ctx, meta.Key{Kind: v1.EventKind.Name, Name: v1.EventName(svc.Key(), v1.ReasonChanged)})
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return nil, err
	}
	if err := manifest.CheckUndo(svc, history, target, lastChange); err != nil && to == 0 {
		return nil, fmt.Errorf("%w: %w; apply the earlier manifest or, to revert only the task template, add to=%d",
			store.ErrConflict, err, target.Spec.Number)
	}
	if left := manifest.LeftByUndo(svc, history, target, lastChange); len(left) > 0 {
		note = strings.TrimPrefix(note+"; these newer changes stay: "+strings.Join(left, "; "), "; ")
	}
	plan := manifest.Plan{Steps: []manifest.Step{{Key: svc.Key(), Action: manifest.Configured, From: was, To: svc}}}
	findings := append([]manifest.Finding{}, manifest.Check(plan, manifest.Options{}, manifest.StateOf(ctx, view))...)
	return &undoJSON{To: target.Spec.Number, Note: note, Findings: findings, Service: svc}, nil
}
