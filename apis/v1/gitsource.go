package v1

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/Masterminds/semver/v3"

	"warren.io/warren/apis/meta"
)

// GitSource is a git repository whose manifests are applied to the cluster.
type GitSource = meta.Resource[GitSourceSpec, GitSourceStatus]

// GitSourceSpec says what to follow, and how.
type GitSourceSpec struct {
	// URL is the address of the repository, such as https://git.example.org/site.git, git@git.example.org:site.git, or file:///srv/site.git, which
	// must exist on each manager. With project:: before the address, the source has only the rights of its project.
	URL string `json:"url"`
	// Ref is a branch, a tag, a commit, or a version range such as ">=1.2 <2", which selects the tag with the highest matching version. Default:
	// the default branch of the repository.
	Ref string `json:"ref,omitempty" project:"confined"`
	// Path is the directory that holds the manifests. Its subdirectories are read too. Default: the root of the repository.
	Path string `json:"path,omitempty" project:"confined"`
	// Interval is how often the repository is polled and manual changes to its objects are reverted. Default 1m.
	Interval meta.Duration `json:"interval,omitempty" project:"confined"`
	// Prune deletes objects that an earlier commit contained and the current one does not.
	Prune bool `json:"prune,omitempty" project:"confined"`
	// Suspend stops following the repository. Existing objects remain.
	Suspend bool `json:"suspend,omitempty" project:"confined"`
	// Credentials is the name of a Secret. For HTTPS its keys are username and password (or token), and ca for a server with a private certificate
	// authority. For SSH they are ssh-privatekey and known_hosts. The key webhook is for servers that announce pushes.
	Credentials string `json:"credentials,omitempty"`
	// Verify are public keys: SSH keys, or the output of gpg --armor --export. If set, a commit is only applied if it or its tag was signed with
	// one of them.
	Verify []string `json:"verify,omitempty" project:"confined"`
	// Windows are the times at which changes may be applied. At other times, changes wait for the next window. Default: always.
	Windows []Window `json:"windows,omitempty" project:"confined"`
	// TimeZone is the time zone of windows, like Europe/Berlin. Default: UTC.
	TimeZone string `json:"timeZone,omitempty" project:"confined"`
	// Substitute names Configs whose values replace ${KEY} in the manifests. Later Configs take precedence.
	Substitute []string `json:"substitute,omitempty"`
	// HealthTimeout is how long to wait until all services that a commit changes are running. Time spent fetching images and in pauses of updates
	// does not count. Default 10m.
	HealthTimeout meta.Duration `json:"healthTimeout,omitempty" project:"confined"`
	// OnFailure is what happens if the services of a commit fail or do not start in time: Rollback or Hold. Default Rollback, to the last commit
	// whose services were healthy.
	OnFailure SourceFailure `json:"onFailure,omitempty" project:"confined"`
	// Confirm is the time within which a user must run warrenctl confirm. Otherwise the last good commit is restored. Default: no confirmation is
	// needed.
	Confirm meta.Duration `json:"confirm,omitempty"`
	// Decryption names the key for files encrypted with SOPS. Without it, such files are rejected.
	Decryption Decryption `json:"decryption,omitzero" project:"confined"`
	// AllowNodeSettings lets commits change the settings of nodes.
	AllowNodeSettings bool `json:"allowNodeSettings,omitempty"`
}

// SourceFailure is what happens to a commit that fails.
type SourceFailure string

// The values of SourceFailure.
const (
	SourceRollback SourceFailure = "Rollback"
	SourceHold     SourceFailure = "Hold"
)

// GitSourceStatus is written by the leader.
type GitSourceStatus struct {
	// ObservedGeneration is the generation of the spec that this status is about.
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// Wanted is the current commit of the repository, Applied the last good one, which the cluster runs.
	Wanted  string `json:"wanted,omitempty"`
	Applied string `json:"applied,omitempty"`
	// Revision is the applied revision when Applied was written, and AppliedAt when it was applied.
	Revision  string    `json:"revision,omitempty"`
	AppliedAt time.Time `json:"appliedAt,omitzero"`
	// Healthy is the last revision whose services all ran.
	Healthy string `json:"healthy,omitempty"`
	// Refused is a commit that cannot be applied. The previous one stays.
	Refused string `json:"refused,omitempty"`
	// Failed are revisions that were rolled back, the latest first. They are only applied again after warrenctl gitops sync.
	Failed []FailedRevision `json:"failed,omitempty"`
	// Author and Subject are those of the applied commit, Signer is who signed it, and Version is the tag selected by a range.
	Author  string `json:"author,omitempty"`
	Subject string `json:"subject,omitempty"`
	Signer  string `json:"signer,omitempty"`
	Version string `json:"version,omitempty"`
	// Objects is the number of objects in the applied commit.
	Objects int `json:"objects,omitempty"`
	// Services has the commit of each service, unless all have the applied one.
	Services map[string]string `json:"services,omitempty"`
	// Synced is the last request of warrenctl gitops sync that was carried out.
	Synced string `json:"synced,omitempty"`
	// Forced is the last request of warrenctl gitops sync --force that was carried out.
	Forced string `json:"forced,omitempty"`
	// Compared is the last request to compare the repository with the cluster, Changes its result.
	Compared string   `json:"compared,omitempty"`
	Changes  []string `json:"changes,omitempty"`
	// Conditions: "Applied" while the cluster matches the repository, "Healthy" when its services have run for a while, and serve now.
	Conditions meta.Conditions `json:"conditions,omitempty"`
}

// FailedRevision is a revision that was rolled back.
type FailedRevision struct {
	// Revision is COMMIT:PATH#VALUES. The last two are optional.
	Revision string `json:"revision"`
	// Reason is a word, Message a sentence.
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message,omitempty"`
}

// ConditionApplied is True while the cluster matches the repository.
const ConditionApplied = "Applied"

// ConditionHealthy is True when all services of the applied commit have run for a while.
const ConditionHealthy = "Healthy"

// GitSetPrefix precedes the name of a GitSource in the name of its set.
const GitSetPrefix = "git."

// Annotations of a GitSource that commands set. They do not depend on its manifest.
const (
	// AnnotationSyncAt is when somebody last requested a check, which also retries commits that were rolled back. If it ends with
	// SyncForce, the next commit may remove most of the objects.
	AnnotationSyncAt = "warren.io/sync-at"
	SyncForce        = " force"
	// AnnotationRetryAt equals AnnotationSyncAt if that request also retries the failed changes of earlier commits.
	AnnotationRetryAt = "warren.io/retry-at"
	// The last release keeps the applied revision in these two. They are removed with the next commit, or its leader
	// would take the set for outdated.
	AnnotationAppliedRevision = "warren.io/applied-revision"
	AnnotationBeforeRevision  = "warren.io/before-revision"
	// AnnotationPushedAt is when the server last announced a push.
	AnnotationPushedAt = "warren.io/pushed-at"
	// AnnotationCompareAt is when somebody last asked what the repository would change.
	AnnotationCompareAt = "warren.io/compare-at"
	// AnnotationSuspended is "true" while somebody has suspended the source.
	AnnotationSuspended = "warren.io/suspended"
)

// IsSuspended reports whether a source is suspended.
func IsSuspended(s *GitSource) bool {
	return s.Spec.Suspend || s.Metadata.Annotations[AnnotationSuspended] == "true"
}

// Limits and defaults of a GitSource.
const (
	maxGitName         = 59
	defaultGitInterval = time.Minute
	minGitInterval     = 5 * time.Second
	maxGitInterval     = 30 * 24 * time.Hour
)

// DefaultHealthTimeout is the default healthTimeout of all sources.
const DefaultHealthTimeout = meta.Duration(10 * time.Minute)

// Kind implements meta.Spec.
func (*GitSourceSpec) Kind() string { return "GitSource" }

// CheckName implements meta.NameChecker: the name is part of a label of the objects.
func (*GitSourceSpec) CheckName(name string) string {
	if len(name) > maxGitName {
		return fmt.Sprintf("is %d characters long; the name of a repository may have at most %d", len(name), maxGitName)
	}
	return ""
}

// Default implements meta.Spec.
func (s *GitSourceSpec) Default() {
	s.Interval = cmp.Or(s.Interval, meta.Duration(defaultGitInterval))
	s.HealthTimeout = cmp.Or(s.HealthTimeout, DefaultHealthTimeout)
	s.OnFailure = cmp.Or(s.OnFailure, SourceRollback)
}

// Validate implements meta.Spec.
func (s *GitSourceSpec) Validate(p *meta.Problems, at string) {
	s.checkURL(p, at+".url")
	if among, err := VersionRange(s.Ref); err != nil {
		p.Add(at+".ref", "%q is not a valid branch, tag or commit, nor a range of versions like ^1.2 or >=1.2 <2", s.Ref)
	} else if among == nil && (strings.ContainsAny(s.Ref, "?:[\\\x00") || strings.HasPrefix(s.Ref, "-")) {
		p.Add(at+".ref", "%q is not a valid branch, tag or commit", s.Ref)
	}
	if strings.ContainsRune(s.Path, 0) || strings.Contains("/"+s.Path+"/", "/../") {
		p.Add(at+".path", "%q is not a valid directory of the repository; write one like sites/north", s.Path)
	}
	if i := time.Duration(s.Interval); i < minGitInterval || i > maxGitInterval {
		p.Add(at+".interval", "%s is out of range; %s to %s are allowed", s.Interval, meta.Duration(minGitInterval), meta.Duration(maxGitInterval))
	}
	if why := meta.CheckName(s.Credentials); s.Credentials != "" && why != "" {
		p.Add(at+".credentials", "%s; it is the name of a Secret", why)
	}
	s.checkMore(p, at)
}

func (s *GitSourceSpec) checkMore(p *meta.Problems, at string) {
	for i, key := range s.Verify {
		if !strings.Contains(key, "BEGIN PGP PUBLIC KEY BLOCK") && !sshKeyForm().MatchString(strings.TrimSpace(key)) {
			p.Add(at+".verify"+index(i), "is not a public key; write an SSH key like ssh-ed25519 AAAA..., or what gpg --armor --export prints")
		}
	}
	checkWindows(p, at, s.Windows, s.TimeZone)
	s.Decryption.check(p, at)
	for i, name := range s.Substitute {
		if why := meta.CheckName(name); why != "" {
			p.Add(at+".substitute"+index(i), "%s; it is the name of a Config", why)
		}
	}
	checkOnFailure(p, at, s.OnFailure, s.HealthTimeout)
	if c := time.Duration(s.Confirm); c != 0 && (c < MinTrial || c > MaxTrial) {
		p.Add(at+".confirm", "%s is out of range; %s to %s are allowed", s.Confirm, meta.Duration(MinTrial), meta.Duration(MaxTrial))
	}
}

// sshKeyForm matches a public key as in authorized_keys.
var sshKeyForm = meta.Pattern(`^(ssh-|ecdsa-|sk-)[a-z0-9@.-]+ AAAA[A-Za-z0-9+/=]+( .*)?$`)

// VersionRange parses a range of versions, like ^1.2 or >=1.2 <2. It returns nil for the name of a branch, a tag or a commit: a range
// contains characters that names in git cannot have, or that only ranges begin with.
func VersionRange(ref string) (*semver.Constraints, error) {
	if !strings.ContainsAny(ref, " ^~*<>=|,") {
		return nil, nil
	}
	return semver.NewConstraint(ref)
}

// References implements meta.Referrer.
func (s *GitSourceSpec) References() []meta.Key {
	keys := s.Decryption.references()
	if s.Credentials == "" || s.Credentials == s.Decryption.Secret {
		return keys
	}
	return append(keys, meta.Key{Kind: SecretKind.Name, Name: s.Credentials}) // a missing Config is reported in the status
}

var gitSourceColumns = []meta.Column{
	column("URL", func(s *GitSource, _ time.Time) string { return s.Spec.URL }),
	column("REF", func(s *GitSource, _ time.Time) string { return cmp.Or(s.Spec.Ref, "-") }),
	column("APPLIED", func(s *GitSource, _ time.Time) string { return cmp.Or(ShortCommit(s.Status.Applied), "-") }),
	column("STATUS", func(s *GitSource, _ time.Time) string {
		if IsSuspended(s) {
			return "Suspended"
		}
		return cmp.Or(s.Status.Conditions.Find(ConditionApplied).Reason, "New")
	}),
	column("AGE", func(s *GitSource, now time.Time) string { return Age(s.Metadata.Created, now) }),
	wideColumn("SUBJECT", func(s *GitSource, _ time.Time) string { return s.Status.Subject }),
	wideColumn("AUTHOR", func(s *GitSource, _ time.Time) string { return s.Status.Author }),
}

// ShortCommit returns an abbreviated commit hash for people.
func ShortCommit(hash string) string { return hash[:min(len(hash), 12)] }

// Window is a time of the week at which changes are applied.
type Window struct {
	// Days are the days on which the window begins, like [Sat, Sun] or [Mon-Fri]. Default: all.
	Days []string `json:"days,omitempty" project:"confined"`
	// From is the time of day at which the window begins, such as 22:00.
	From string `json:"from" project:"confined"`
	// To is the time of day at which the window ends. If it is earlier than From, the window ends on the next day.
	To string `json:"to" project:"confined"`
}

var weekdays = []string{"Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"}

// days returns the days on which the window begins. ok is false if they are invalid.
func (w *Window) days() (on [7]bool, ok bool) {
	if len(w.Days) == 0 {
		return [7]bool{true, true, true, true, true, true, true}, true
	}
	find := func(day string) int {
		day = strings.TrimSpace(day)
		return slices.IndexFunc(weekdays, func(d string) bool { return len(day) >= 3 && strings.EqualFold(d[:min(len(d), len(day))], day) })
	}
	for _, text := range w.Days {
		first, last, isRange := strings.Cut(text, "-")
		from := find(first)
		to := from
		if isRange {
			to = find(last)
		}
		if from < 0 || to < 0 {
			return on, false
		}
		for d := from; ; d = (d + 1) % 7 {
			on[d] = true
			if d == to {
				break
			}
		}
	}
	return on, true
}

func timeOfDay(text string) (time.Time, error) { return time.Parse("15:04", text) }

func checkWindows(p *meta.Problems, at string, all []Window, zone string) {
	if _, err := time.LoadLocation(zone); err != nil || zone == "Local" {
		p.Add(at+".timeZone", "%q is not a valid time zone; write one like Europe/Berlin", zone)
	}
	if zone != "" && len(all) == 0 {
		p.Add(at+".timeZone", "only has an effect with windows; leave it out")
	}
	for i := range all {
		w, here := &all[i], at+".windows"+index(i)
		if _, ok := w.days(); !ok {
			p.Add(here+".days", "%s: write days like Sat, or Mon-Fri", strings.Join(w.Days, ", "))
		}
		for field, text := range map[string]string{"from": w.From, "to": w.To} {
			if _, err := timeOfDay(text); err != nil {
				p.Add(here+"."+field, "%q is not a valid time of day; write one like 22:00", text)
			}
		}
	}
}

// InWindow reports whether now is in one of the windows, and when that changes. Without windows it always is.
func InWindow(all []Window, zone string, now time.Time) (in bool, next time.Time) {
	where, err := time.LoadLocation(zone)
	if err != nil {
		where = time.UTC
	}
	now = now.In(where)
	for i := range all {
		w := &all[i]
		from, _ := timeOfDay(w.From) // was validated
		to, _ := timeOfDay(w.To)
		on, _ := w.days()
		for day := -1; day <= 7; day++ {
			at := func(clock time.Time, later int) time.Time {
				return time.Date(now.Year(), now.Month(), now.Day()+day+later, clock.Hour(), clock.Minute(), 0, 0, where)
			}
			begin, end := at(from, 0), at(to, 0)
			if !to.After(from) {
				end = at(to, 1)
			}
			switch {
			case !on[begin.Weekday()] || !end.After(now):
			case !begin.After(now):
				if !in || end.After(next) {
					in, next = true, end
				}
			case !in && (next.IsZero() || begin.Before(next)):
				next = begin
			}
		}
	}
	return in || len(all) == 0, next
}
