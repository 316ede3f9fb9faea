package v1

import (
	"cmp"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
)

// Set is the desired state from a git repository, a bundle or a kiosk directory, and the progress of applying it. Its objects carry its name
// in the label warren.io/set. Deleting a Set deletes none of them, but discards the revision to roll back to.
type Set = meta.Resource[SetSpec, SetStatus]

// SetSpec is written by the source of the set.
type SetSpec struct {
	// Wanted is the newest revision.
	Wanted SetVersion `json:"wanted,omitzero"`
	// OnFailure and HealthTimeout are as in a GitSource. A set with an owner has them from there.
	OnFailure     SourceFailure `json:"onFailure,omitempty"`
	HealthTimeout meta.Duration `json:"healthTimeout,omitempty"`
}

// SetVersion describes a revision of a set.
type SetVersion struct {
	// Number grows with each revision, also with one that has the same manifests.
	Number int64 `json:"number,omitempty"`
	// Name is what the source calls it: COMMIT:PATH#VALUES, the number of a bundle, or the time of the newest file.
	Name string `json:"name,omitempty"`
	// Title names it in messages, and By in the audit log.
	Title string `json:"title,omitempty"`
	By    string `json:"by,omitempty"`
	// Author, Subject, Signer, Tag, Digest and Made describe the commit or the bundle.
	Author  string    `json:"author,omitempty"`
	Subject string    `json:"subject,omitempty"`
	Signer  string    `json:"signer,omitempty"`
	Tag     string    `json:"tag,omitempty"`
	Digest  string    `json:"digest,omitempty"`
	Made    time.Time `json:"made,omitzero"`
	// Content names the SetRevisions with the manifests, and is the same for the same ones. Parts is their number, Objects that of the
	// manifests.
	Content string `json:"content,omitempty"`
	Parts   int    `json:"parts,omitempty"`
	Objects int    `json:"objects,omitempty"`
	// Inherited is set if the manifests were made from the objects that the cluster had.
	Inherited bool `json:"inherited,omitempty"`
	// Generation is that of the GitSource whose settings have fetched and verified it. With another one it is not applied.
	Generation int64 `json:"generation,omitempty"`
	// Prune deletes the objects of the set that it does not contain, and Force even most of them.
	Prune bool `json:"prune,omitempty"`
	Force bool `json:"force,omitempty"`
	// Retry applies it even if the same manifests have failed before. Request is the last request to retry that the source has seen.
	Retry   bool   `json:"retry,omitempty"`
	Request string `json:"request,omitempty"`
	// Files describes the files from which the manifests were read.
	Files SetFiles `json:"files,omitzero"`
	// Whole applies it with the changes that have failed in earlier revisions.
	Whole bool `json:"whole,omitempty"`
	// Partial is set if its manifests lack such changes.
	Partial bool `json:"partial,omitempty"`
	// Steps say where its objects come from, if it is a mix of revisions. At most 200 are listed.
	Steps []UndoStep `json:"steps,omitempty"`
}

// SetFiles describes the files of a revision.
type SetFiles struct {
	// Manifests has a short digest of the name of each manifest, and of each file that was passed over. The next revision is
	// refused if a manifest is none any more.
	Manifests string `json:"manifests,omitempty"`
	// Skipped are the first of the YAML and JSON files that are no manifests, and Warnings the first of the probable mistakes.
	Skipped  []string `json:"skipped,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	// Projects are the Compose projects. The set takes over what warrenctl apply has made of them.
	Projects []string `json:"projects,omitempty"`
}

// About returns the title with the author, if there is one.
func (v SetVersion) About() string {
	if v.Author == "" {
		return v.Title
	}
	return v.Title + " of " + v.Author
}

// Same reports whether two revisions have the same manifests. Those without stored manifests are only known by name.
func (v SetVersion) Same(other SetVersion) bool {
	if v.Content == "" || other.Content == "" || v.Inherited || other.Inherited {
		return v.Name != "" && v.Name == other.Name
	}
	return v.Content == other.Content
}

// SetStatus is written by the leader. The applied revision is written in one commit with its objects.
type SetStatus struct {
	// Observed is the number of the revision that the condition Applied is about.
	Observed int64 `json:"observed,omitempty"`
	// Downloading is set while the wanted revision waits for its images.
	Downloading bool `json:"downloading,omitempty"`
	// Applied is the revision that the cluster has, and AppliedAt since when.
	Applied   SetVersion `json:"applied,omitzero"`
	AppliedAt time.Time  `json:"appliedAt,omitzero"`
	// Commits counts the commits that have applied revisions. Incomplete is set while one that is too large for a commit needs more.
	Commits    int64 `json:"commits,omitempty"`
	Incomplete bool  `json:"incomplete,omitempty"`
	// Good is the last revision that has run well, to which a failed one is rolled back.
	Good SetVersion `json:"good,omitzero"`
	// Since is the revision of the store at which that was replaced. A rollback deletes only younger objects.
	Since int64 `json:"since,omitempty"`
	// Changed has the services by which the applied revision is judged, with the hashes of their templates, and likewise ingress/NAME.
	Changed map[string]string `json:"changed,omitempty"`
	// Probations are those of earlier revisions that later ones have not ended, the oldest first.
	Probations []SetProbation `json:"probations,omitempty"`
	// ProbationEnd is when the probation of the applied revision ends at the earliest, if that is known.
	ProbationEnd time.Time `json:"probationEnd,omitzero"`
	// Origins are the revisions that have made the changes that are being judged, the oldest first.
	Origins []SetOrigin `json:"origins,omitempty"`
	// Services has the revision of each service, unless all have the applied one.
	Services map[string]string `json:"services,omitempty"`
	// Trial is the trial of the applied revision, and Previous the revision that it has replaced. Previous stays without a trial until
	// one that was not confirmed is taken back.
	Trial    string      `json:"trial,omitempty"`
	Previous *SetVersion `json:"previous,omitempty"`
	// Failed are revisions that have failed, the latest first. They are only applied again on request.
	Failed []SetFailure `json:"failed,omitempty"`
	// Retry is about further attempts after the last rollback.
	Retry *Retry `json:"retry,omitempty"`
	// Conditions: "Applied" while the cluster has the wanted revision, RolledOut once what the applied one has changed has run, Healthy
	// while all services of the set serve, too, and Held while a failed revision cannot be rolled back.
	Conditions meta.Conditions `json:"conditions,omitempty"`
}

// SetProbation is the probation of services that a revision has changed, and later ones have not.
type SetProbation struct {
	// Services are their names.
	Services []string `json:"services"`
	// Good and Since are as in the status before that revision: the way back if one of them fails.
	Good  SetVersion `json:"good,omitzero"`
	Since int64      `json:"since,omitempty"`
	// Kept is set if that revision has failed, and its rollback has kept these services.
	Kept bool `json:"kept,omitempty"`
}

// SetFailure is a revision that has failed.
type SetFailure struct {
	// Version is the revision.
	Version SetVersion `json:"version"`
	// Reason is a word, Message a sentence.
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message,omitempty"`
	// Cause is the service, job or Ingress that has failed, and Template the hash of that service's template.
	Cause    meta.Key `json:"cause,omitzero"`
	Template string   `json:"template,omitempty"`
	// Kept are the first of the objects that the rollback has left as this revision has them.
	Kept []string `json:"kept,omitempty"`
	// Problem is the original failure, without what was done about it.
	Problem string `json:"problem,omitempty"`
	// LeftOut is set if an earlier revision has failed, and this one was applied without those changes.
	LeftOut bool `json:"leftOut,omitempty"`
}

// Reasons of the condition Applied of a Set, a GitSource and a Bundle.
const (
	SourceApplied     = "Applied"
	SourceRefused     = "Refused"     // the revision is invalid
	SourceUnreachable = "Unreachable" // the server cannot be reached, or rejects the login
	SourcePending     = "Pending"     // it waits for its images, for a window, or for something that passes
	SourceUnhealthy   = "Unhealthy"   // its services have failed
	SourceUnconfirmed = "Unconfirmed" // it waits for a confirmation, or was not confirmed
	SourceNoImage     = "NoImage"     // one of its images cannot be downloaded; the nodes keep trying
)

// ReasonWindow is the reason of the condition Updated while an update waits for a window of its GitSource.
const ReasonWindow = "Window"

// SetLabel has the name of the set that has applied an object.
const SetLabel = "warren.io/set"

// BundleSetPrefix precedes the name of a Bundle in the name of its set.
const BundleSetPrefix = "bundle."

// MaxSetObjects is the number of objects that a set can have.
const MaxSetObjects = 10_000

// FailureOf returns the failure that keeps a revision from being applied, or nil.
func (s *SetStatus) FailureOf(v SetVersion) *SetFailure {
	for i, f := range s.Failed {
		if f.Version.Same(v) && (!v.Retry || f.Version.Number >= v.Number) {
			return &s.Failed[i]
		}
	}
	return nil
}

// SetVersions returns all revisions that a set refers to.
func SetVersions(s *Set) []SetVersion {
	all := []SetVersion{s.Spec.Wanted, s.Status.Applied, s.Status.Good}
	if s.Status.Previous != nil {
		all = append(all, *s.Status.Previous)
	}
	for _, f := range s.Status.Failed {
		all = append(all, f.Version)
	}
	for _, p := range s.Status.Probations {
		all = append(all, p.Good)
	}
	for _, o := range s.Status.Origins {
		all = append(all, o.Version)
	}
	return all
}

// Kind implements meta.Spec.
func (*SetSpec) Kind() string { return "Set" }

// Default implements meta.Spec.
func (*SetSpec) Default() {}

// Validate implements meta.Spec.
func (s *SetSpec) Validate(p *meta.Problems, at string) {
	checkOnFailure(p, at, s.OnFailure, s.HealthTimeout)
}

func checkOnFailure(p *meta.Problems, at string, action SourceFailure, timeout meta.Duration) {
	if timeout != 0 {
		checkDuration(p, at+".healthTimeout", &timeout, meta.Duration(time.Second))
	}
	if action != "" && action != SourceRollback && action != SourceHold {
		p.Add(at+".onFailure", "%s", notAllowed(string(action), []string{string(SourceRollback), string(SourceHold)}))
	}
}

var setColumns = []meta.Column{
	column("APPLIED", func(s *Set, _ time.Time) string { return cmp.Or(s.Status.Applied.Title, "-") }),
	column("OBJECTS", func(s *Set, _ time.Time) string { return fmt.Sprint(s.Status.Applied.Objects) }),
	column("STATUS", func(s *Set, _ time.Time) string {
		return cmp.Or(s.Status.Conditions.Find(ConditionApplied).Reason, "New")
	}),
	column("HEALTH", func(s *Set, _ time.Time) string {
		return cmp.Or(s.Status.Conditions.Find(ConditionHealthy).Reason, "-")
	}),
	column("AGE", func(s *Set, now time.Time) string { return Age(s.Metadata.Created, now) }),
	wideColumn("GOOD", func(s *Set, _ time.Time) string {
		if s.Status.Conditions.Find(ConditionHealthy).Status == meta.True { // the next revision would return to it
			return s.Status.Applied.Title
		}
		return cmp.Or(s.Status.Good.Title, "-")
	}),
	wideColumn("MESSAGE", func(s *Set, _ time.Time) string {
		if c := s.Status.Conditions.Find(ConditionApplied); c.Status == meta.False {
			return c.Message
		}
		return cmp.Or(s.Status.Conditions.Find(ConditionHealthy).Message, "-")
	}),
}
