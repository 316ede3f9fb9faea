package v1

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
)

// Token lets machines join and users log in, or is the credential of a program. Its name is not secret.
// Only a hash of the secret is stored.
type Token = meta.Resource[TokenSpec, TokenStatus]

// TokenSpec is immutable.
type TokenSpec struct {
	// Role is the role that the token grants: worker or manager for a machine; viewer, technician, operator or admin
	// for a user; one of those four, or metrics, for a program.
	Role Role `json:"role"`
	// Project is the spec.project of the users who log in with the token, or the projects of a program.
	Project string `json:"project,omitempty"`
	// ManagerMode is the spec.managerMode of the managers that join with the token.
	ManagerMode MemberMode `json:"managerMode,omitempty"`
	// User is the name of the user who can log in with the token. Default: whoever logs in chooses a new name.
	User string `json:"user,omitempty"`
	// Hash is the SHA-256 of the secret, in hex.
	Hash string `json:"hash"`
	// Expires is when the token expires. A credential without an expiry has the year 2200.
	Expires time.Time `json:"expires"`
	// Uses is how many machines can join, or users log in, with the token. It is 0 for the credential of a program,
	// which accompanies each call instead.
	Uses int `json:"uses"`
}

// TokenStatus is updated when the token is used, and when it expires.
type TokenStatus struct {
	// Used is how often it was used.
	Used int `json:"used"`
	// Expired is set once the token has expired. It stays so, even if a clock is set back.
	Expired bool `json:"expired,omitempty"`
}

// IsCredential reports whether a token is the credential of a program.
func IsCredential(t *Token) bool { return t.Spec.isCredential() }

func (s *TokenSpec) isCredential() bool { return s.Uses == 0 && s.Role.IsProgramRole() && s.User == "" }

// NoExpiry returns spec.expires of a credential that does not expire.
func NoExpiry() time.Time { return time.Date(2200, time.January, 1, 0, 0, 0, 0, time.UTC) }

// TokenUsedUp reports whether a token has let in as many machines or users as it may. A credential has no such limit.
func TokenUsedUp(t *Token) bool { return !IsCredential(t) && t.Status.Used >= t.Spec.Uses }

// Annotations about who let whom in.
const (
	// AnnotationAuthor is who made a Token. On a User or a Node, it is the user whose token let it in.
	AnnotationAuthor = "warren.io/author"
	// AnnotationAuthorKey is the fingerprint of the key with which a user made a Token.
	AnnotationAuthorKey = "warren.io/author-key"
)

// TokenOrphaned reports whether the user who made a token is gone, has another key, or is no longer an admin.
// author is the User that AnnotationAuthor names, or nil.
func TokenOrphaned(t *Token, author *User) bool {
	key := t.Metadata.Annotations[AnnotationAuthorKey]
	if key == "" {
		return false
	}
	return author == nil || author.Spec.Role != RoleAdmin || cmp.Or(author.Spec.Key, author.Status.Identity) != key
}

// Role is the role of the holder of a certificate. It is in the certificate's organization, after RolePrefix.
type Role string

// The roles.
const (
	RoleAdmin   Role = "admin"
	RoleManager Role = "manager"
	RoleWorker  Role = "worker"
)

// RoleMetrics is the role of a credential that can only discover and scrape metrics. No certificate has it.
// The last release takes such a token for one that is used up.
const RoleMetrics Role = "metrics"

// IsProgramRole reports whether the credential of a program can have a role.
func (r Role) IsProgramRole() bool { return r.IsUserRole() || r == RoleMetrics }

// nodeRoles are the roles of machines.
var nodeRoles = []string{string(RoleManager), string(RoleWorker)}

// RolePrefix precedes the role in the organization of a certificate.
const RolePrefix = "warren:"

// ManagerName is a DNS name that only certificates of managers have.
const ManagerName = "manager.warren.internal"

// Limits of a token.
const (
	MaxTokenUses = 10_000
	MaxTokenTTL  = 365 * 24 * time.Hour
)

// Kind implements meta.Spec.
func (*TokenSpec) Kind() string { return "Token" }

// Default implements meta.Spec.
func (s *TokenSpec) Default() { s.Role = s.Role.LimitedTo(s.Project) }

// Validate implements meta.Spec.
func (s *TokenSpec) Validate(p *meta.Problems, at string) {
	if !slices.Contains(nodeRoles, string(s.Role)) && !s.Role.IsUserRole() && !s.isCredential() {
		p.Add(at+".role", "%s", notAllowed(string(s.Role), slices.Concat(nodeRoles, userRoleNames)))
	}
	validateProject(p, at+".project", s.Role, s.Project)
	s.ManagerMode.validate(p, at+".managerMode")
	switch why := meta.CheckName(s.User); {
	case s.User == "":
	case !s.Role.IsUserRole():
		p.Add(at+".user", "is for users, and a %s is a machine", s.Role)
	case why != "":
		p.Add(at+".user", "%s", why)
	case s.User == AdminName:
		p.Add(at+".user", "%q is the name of the key that the first manager created; choose another", AdminName)
	}
	if !s.isCredential() && (s.Uses < 1 || s.Uses > MaxTokenUses) {
		p.Add(at+".uses", "must be 1 to %d, not %d", MaxTokenUses, s.Uses)
	}
}

// TokenState returns Valid, Used or Expired.
func TokenState(t *Token, now time.Time) string {
	switch {
	case TokenUsedUp(t):
		return "Used"
	case t.Status.Expired || !now.Before(t.Spec.Expires):
		return "Expired"
	}
	return "Valid"
}

var tokenColumns = []meta.Column{
	column("ROLE", func(t *Token, _ time.Time) string {
		return withProject(RoleName(t.Spec.Role, t.Spec.ManagerMode), t.Spec.Project)
	}),
	column("STATE", func(t *Token, now time.Time) string { return TokenState(t, now) }),
	column("USED", func(t *Token, _ time.Time) string {
		if IsCredential(t) {
			return "program"
		}
		return fmt.Sprintf("%d/%d", t.Status.Used, t.Spec.Uses)
	}),
	column("EXPIRES", func(t *Token, _ time.Time) string {
		if t.Spec.Expires.Equal(NoExpiry()) {
			return "never"
		}
		return t.Spec.Expires.UTC().Format(time.RFC3339)
	}),
	column("AGE", func(t *Token, now time.Time) string { return Age(t.Metadata.Created, now) }),
	column("AUTHOR", func(t *Token, _ time.Time) string { return t.Metadata.Annotations[AnnotationAuthor] }),
}
