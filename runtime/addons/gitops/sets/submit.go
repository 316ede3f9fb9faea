package sets

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/gitops/sets"
	"warren.io/warren/runtime/api/admission"
	"warren.io/warren/runtime/kubernetes"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/store"
)

// Source is where the revisions of a set come from.
type Source struct {
	Set string
	// Owner is its GitSource or Bundle. The kiosk's directory has none, and these settings instead.
	Owner         meta.Object
	OnFailure     v1.SourceFailure
	HealthTimeout meta.Duration
	// Earlier is the status with which the set begins if it does not exist, and the cluster has objects of it. They
	// become the manifests of Applied, and of Good if that has the same name.
	Earlier v1.SetStatus
}

// Request is a revision that a source has.
type Request struct {
	Source
	// Version needs no Number, Content, Parts, Objects and Files.
	Version v1.SetVersion
	Objects []meta.Object
	// Files are those from which the objects were read.
	Files manifest.Listing
	// Again makes it a new revision even if the set wants the same one already, which reverts manual changes or retries it.
	Again bool
	// Check, if set, may refuse the revision in view of the set. It returns guards for what else it has read.
	Check func(context.Context, *v1.Set) ([]store.Op, error)
}

// Submit makes a revision the wanted one of its set, and returns its number. It writes nothing if that is so already.
func (s Store) Submit(ctx context.Context, r Request) (number int64, err error) {
	s, r = s.forRequest(r)
	var notes []string
	if r.Objects, notes, err = s.fitKubernetes(ctx, r); err != nil {
		return 0, err
	}
	c, err := s.encode(r.Objects)
	if err != nil {
		return 0, err
	}
	r.Version.Files = describe(r.Files, notes...)
	err = retryConflicts(func() error {
		set, err := s.Open(ctx, r.Source)
		var guards []store.Op
		if err == nil {
			err = s.checkFiles(ctx, set, r)
		}
		if err == nil && r.Check != nil {
			guards, err = r.Check(ctx, set)
		}
		if err == nil {
			number, err = s.submit(ctx, set, r, c, guards)
		}
		return err
	})
	return number, err
}

// fitKubernetes returns the objects of a request under their names in the cluster, if their NetworkPolicies hold there.
func (s Store) fitKubernetes(ctx context.Context, r Request) (objects []meta.Object, notes []string, err error) {
	in, pruned := s.Admit(s.Store), ""
	if objects, notes, err = kubernetes.KeepNames(ctx, in, r.Objects); err != nil {
		return nil, nil, err
	}
	if r.Version.Prune {
		pruned = r.Set
	}
	return objects, notes, kubernetes.CheckPolicies(ctx, in, objects, pruned)
}

func (s Store) submit(ctx context.Context, set *v1.Set, r Request, c content, guards []store.Op) (int64, error) {
	v, was := r.Version, set.Spec.Wanted
	v.Number = max(was.Number, set.Status.Applied.Number) + 1
	same, known, err := s.find(ctx, set, c)
	if err != nil {
		return 0, err
	}
	if v.Content, v.Parts, v.Objects = same.Content, same.Parts, same.Objects; !known {
		// Admission would be too late: a leader of the last release would apply them without the fields that it lacks.
		if err := admission.CheckAllReleases(ctx, s.Store, s.Node, r.Objects); err != nil {
			return 0, err
		}
		if err := s.write(ctx, set, &v, c); err != nil {
			return 0, err
		}
	}
	onlySourceChanged := v.Generation != was.Generation && v.Name == was.Name && v.Request == was.Request
	if onlySourceChanged && set.Status.FailureOf(was) != nil {
		v.Retry, v.Whole = false, false // it may have failed since the caller read the set, which has used up the request
	}
	if staysLeftOut(set, v) {
		v.Number = was.Number // a request retries only the failures of lower numbers
	}
	isSameRevision := v.Content == was.Content && v.Name == was.Name && v.Prune == was.Prune && v.Generation == was.Generation && !r.Again
	switch {
	case isSameRevision && v.Request == was.Request:
		v = was
	case isSameRevision && set.Status.FailureOf(was) == nil: // findings are about changes, and these may be applied by now
		v.Files.Warnings = was.Files.Warnings
	default:
		v.Files.Warnings = append(s.warnings(ctx, set, r), v.Files.Warnings...)
	}
	next := meta.CloneOf(set)
	next.Spec = v1.SetSpec{Wanted: v, OnFailure: r.OnFailure, HealthTimeout: r.HealthTimeout}
	catchesUp := CatchesUp(set, v)
	if catchesUp {
		next.Metadata.Annotate(policy.AnnotationRecoveredSet, "")
	}
	if meta.SpecChanged(set, next) {
		next.Metadata.Generation++
	} else if !catchesUp {
		return v.Number, nil
	}
	_, err = s.Store.Commit(ctx, append(guards, store.UpdateOp(next))...)
	return v.Number, err
}

// Open returns the set of a source, and creates it if it does not exist.
func (s Store) Open(ctx context.Context, from Source) (*v1.Set, error) {
	var owner meta.Owner
	if from.Owner != nil {
		owner = meta.OwnerOf(from.Owner)
	}
	set, err := s.Get(ctx, from.Set)
	if errors.Is(err, store.ErrNotFound) {
		set = meta.New[v1.Set](from.Set)
		set.Metadata.Owner, set.Metadata.Created, set.Metadata.Generation = owner, s.Now().UTC(), 1
		if _, err = s.Store.Commit(ctx, store.CreateOp(set)); err == nil {
			set, err = s.Get(ctx, from.Set)
		}
	}
	switch {
	case err != nil:
		return nil, err
	case set.Metadata.Owner != owner:
		return nil, fmt.Errorf("%s still exists and belongs to an earlier source: %w", set.Key(), store.ErrConflict)
	case set.Spec.Wanted.Number != 0 || set.Status.Applied.Number != 0 || from.Earlier.Applied.Name == "":
		return set, nil
	}
	return s.inherit(ctx, set, from.Earlier)
}

// inherit makes the objects that the cluster has of a new set its first revision, so that the next one has a way back.
func (s Store) inherit(ctx context.Context, set *v1.Set, st v1.SetStatus) (*v1.Set, error) {
	objects, services, err := s.members(ctx, set.Metadata.Name)
	if err != nil || len(objects) == 0 && set.Metadata.Owner.Kind != v1.GitSourceKind.Name {
		return set, err
	}
	st.Applied.Number, st.Applied.Inherited = 1, true
	if c, err := s.encode(objects); err == nil && len(objects) > 0 { // too many are no reason to refuse the next revision
		if err := s.write(ctx, set, &st.Applied, c); IsTemporary(err) {
			return nil, err
		} else if err != nil {
			st.Applied.Content, st.Applied.Parts = "", 0
		}
	}
	if st.Good.Name == st.Applied.Name {
		st.Good = st.Applied
	} else {
		st.Changed = maps.Clone(services)
	}
	next := meta.CloneOf(set)
	next.Status = st
	if _, err := s.Store.Commit(ctx, store.UpdateOp(next)); err != nil {
		return nil, err
	}
	return s.Get(ctx, set.Metadata.Name)
}

// members returns the objects of a set as manifests, and the templates of its services. It returns none if a Secret cannot be read.
func (s Store) members(ctx context.Context, set string) (objects []meta.Object, services map[string]string, err error) {
	all, _, err := s.Store.List(ctx)
	services = map[string]string{}
	for _, o := range all {
		if o.Meta().Labels[manifest.SetLabel] != set || !o.Meta().Deleted.IsZero() || o.Key().Kind == v1.TaskKind.Name {
			continue
		}
		if secret, ok := o.(*v1.Secret); ok && secret.Spec.Content.DecryptError != "" { // Get waits for the keys of a manager that starts
			if o, err = s.Store.Get(ctx, o.Key()); err != nil {
				return nil, nil, err
			}
		}
		written := manifest.UserPart(o)
		switch o := written.(type) {
		case *v1.Service:
			services[o.Metadata.Name] = sets.TemplateOf(o)
		case *v1.Secret:
			values, unreadable := v1.ValuesOf(o)
			if unreadable != nil {
				return nil, nil, nil //nolint:nilerr // then there is no way back, which must not block the way forward
			}
			o.Spec = v1.SecretSpec{Data: v1.WriteOnlyBlobs{Values: values}}
		}
		objects = append(objects, written)
	}
	return objects, services, err
}

// Preview returns what a revision would change, or why it would be refused. It changes nothing.
func (s Store) Preview(ctx context.Context, r Request, emptyFiles ...string) (manifest.Plan, error) {
	s, r = s.forRequest(r)
	set, err := s.Get(ctx, r.Set)
	if errors.Is(err, store.ErrNotFound) {
		set = meta.New[v1.Set](r.Set)
	} else if err != nil {
		return manifest.Plan{}, err
	}
	if r.Objects, _, err = s.fitKubernetes(ctx, r); err != nil {
		return manifest.Plan{}, err
	}
	people, o := s.Admit(s.Store), s.requestOptions(ctx, set, r)
	if o.Keeps, err = s.keepJobs(ctx, sets.Job{Version: r.Version}, set, r.Objects, o.Keeps); err != nil {
		return manifest.Plan{}, err
	}
	o.EmptyFiles, r.Version.Files.Projects = emptyFiles, r.Files.Projects
	o.Check = true
	plan, err := s.compare(ctx, r.Version, r.Objects, o)
	plan.Findings = s.noteLeftOut(ctx, set, r.Objects, forSource(plan.Findings))
	if lost := checkManifests(set, r.Files); lost != nil && !errors.Is(err, manifest.ErrEmptyFile) {
		return plan, lost
	}
	if err != nil || plan.IsEmpty() {
		return plan, err
	}
	first, _ := plan.Batch()
	return plan, first.DryRun(ctx, people, meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName})
}
