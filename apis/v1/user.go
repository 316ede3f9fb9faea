package v1

import (
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// User is a user who has logged in. Deleting it revokes access at once.
type User = meta.Resource[UserSpec, UserStatus]

// UserSpec is set when the user logs in. Administrators can change the role later.
type UserSpec struct {
	// Role is viewer, technician, operator or admin. With a project, viewer and operator are stored as project-viewer and
	// project-operator.
	Role Role `json:"role"`
	// Project limits the user to the projects of these names, separated by commas. It limits a technician only in restarts
	// and logs. "*" means all. Default: unchanged, and at first all.
	Project string `json:"project,omitempty"`
	// Key is the SHA-256 of a public key, in hex, whose holder may log in without a token. An administrator can create
	// a user who has one. Default: unchanged.
	Key string `json:"key,omitempty"`
}

// UserStatus is written when the user logs in.
type UserStatus struct {
	// Identity is the SHA-256 of the user's public key, in hex.
	Identity string `json:"identity,omitempty"`
	// LoggedIn is when the user last logged in.
	LoggedIn time.Time `json:"loggedIn,omitzero"`
	// Signer is the fingerprint of the authority that signed the newest certificate; empty if unknown.
	Signer string `json:"signer,omitempty"`
	// SignOn is the session of a user who has come by single sign-on, and has the role sso.
	SignOn *SignOnSession `json:"signOn,omitempty"`
	// Sessions are the keys that are valid for a limited time, such as those of the user's browsers.
	Sessions *UserSessions `json:"sessions,omitempty"`
}

// UserSessions is a list behind a pointer, so that UserStatus stays comparable.
type UserSessions struct {
	// Items are the sessions, oldest first.
	Items []UserSession `json:"items"`
}

// List returns the sessions. The receiver may be nil.
func (s *UserSessions) List() []UserSession {
	if s == nil {
		return nil
	}
	return s.Items
}

// SetSessions replaces the sessions.
func (s *UserStatus) SetSessions(all []UserSession) {
	s.Sessions = nil
	if len(all) > 0 {
		s.Sessions = &UserSessions{Items: all}
	}
}

// UserSession is a key that a user may present for a limited time.
type UserSession struct {
	// Key is the SHA-256 of the public key, in hex.
	Key string `json:"key"`
	// Began is when the user logged in with it.
	Began time.Time `json:"began"`
	// Expires is when its access ends.
	Expires time.Time `json:"expires"`
}

// SessionEnd returns when the session of a key ends, or the zero time if it has none.
func (s *UserStatus) SessionEnd(key string) time.Time {
	for _, session := range s.Sessions.List() {
		if session.Key == key {
			return session.Expires
		}
	}
	return time.Time{}
}

// The roles of people.
const (
	RoleViewer     Role = "viewer"
	RoleTechnician Role = "technician"
	RoleOperator   Role = "operator"

	// A viewer or operator who is limited to projects has a role of its own.
	RoleProjectViewer   Role = "project-viewer"
	RoleProjectOperator Role = "project-operator"
)

// IsLimited reports whether a role reaches only the objects of some projects.
func (r Role) IsLimited() bool { return r == RoleProjectViewer || r == RoleProjectOperator }

// Unlimited returns the role that a limited one has within its projects. Other roles stay as they are.
func (r Role) Unlimited() Role {
	if r.IsLimited() {
		return r[len("project-"):]
	}
	return r
}

// LimitedTo returns the role as it is stored together with a value of spec.project.
func (r Role) LimitedTo(projects string) Role {
	switch {
	case projects == AllProjects:
		return r.Unlimited()
	case projects != "" && (r == RoleViewer || r == RoleOperator):
		return "project-" + r
	}
	return r
}

// SplitProjects returns the names in a value of spec.project, or nil if it sets no limit.
func SplitProjects(projects string) []string {
	if projects == "" || projects == AllProjects {
		return nil
	}
	return strings.Split(projects, ",")
}

// AllProjects is the project of a technician without a limit. It is stored, so that an empty field lifts no limit.
const AllProjects = "*"

// AdminName is the name in the administrator's certificate that the first manager creates. There is no User of that name: the
// certificate is valid without one.
const AdminName = "admin"

// UserRoles are the roles of people. Each includes the rights of the ones before it, except that
// the API hides from a technician what may contain passwords.
var UserRoles = []Role{RoleViewer, RoleTechnician, RoleOperator, RoleAdmin}

var userRoleNames = []string{string(RoleViewer), string(RoleTechnician), string(RoleOperator), string(RoleAdmin)}

// IsUserRole reports whether a role is that of a person, not of a machine.
func (r Role) IsUserRole() bool { return slices.Contains(UserRoles, r.Unlimited()) }

// AtLeast reports whether a role includes the rights of another one. A limited role includes none, so whatever
// does not know about projects refuses it.
func (r Role) AtLeast(other Role) bool {
	return other.IsUserRole() && slices.Index(UserRoles, r) >= slices.Index(UserRoles, other.Unlimited())
}

// Kind implements meta.Spec.
func (*UserSpec) Kind() string { return "User" }

// Default implements meta.Spec.
func (s *UserSpec) Default() {
	s.Role = s.Role.LimitedTo(s.Project)
	switch {
	case s.Role == RoleTechnician && s.Project == "":
		s.Project = AllProjects
	case s.Role != RoleTechnician && s.Project == AllProjects:
		s.Project = ""
	}
}

// Validate implements meta.Spec.
func (s *UserSpec) Validate(p *meta.Problems, at string) {
	if !s.Role.IsUserRole() && *s != (UserSpec{Role: RoleSignOn}) {
		p.Add(at+".role", "%s", notAllowed(string(s.Role), userRoleNames))
	}
	validateProject(p, at+".project", s.Role, s.Project)
	isDigest := len(s.Key) == 64 && strings.Trim(s.Key, "0123456789abcdef") == ""
	if s.Key != "" && !isDigest {
		p.Add(at+".key", "must be a SHA-256 of 64 lower-case hex digits")
	}
}

func validateProject(p *meta.Problems, at string, role Role, projects string) {
	names := SplitProjects(projects)
	switch {
	case role.IsLimited() && projects == "":
		p.Add(at, "is required for the role %s", role)
	case len(names) > 0 && (role == RoleAdmin || !role.IsUserRole()):
		p.Add(at, "only the roles viewer, technician and operator can be limited to a project, not %s", role)
	}
	for _, name := range names {
		if why := meta.CheckName(name); why != "" {
			p.Add(at, "%s", why)
		}
	}
}

// withProject adds to the name of a role the projects that limit it.
func withProject(role, project string) string {
	if project == "" || project == AllProjects {
		return role
	}
	return string(Role(role).Unlimited()) + ":" + project
}

// DefaultInput implements meta.InputDefaulter. It leaves AllProjects, which lifts a limit.
func (s *UserSpec) DefaultInput() { s.Role = s.Role.LimitedTo(s.Project) }

// Prepare implements meta.Preparer: a manifest that only sets the role keeps the key, and a technician's project.
func (s *UserSpec) Prepare(old any, p *meta.Problems) {
	was, existed := old.(*UserSpec)
	if existed && p != nil {
		checkSignOnStays(p, was, s)
	}
	if existed && s.Key == "" {
		s.Key = was.Key
	}
	if staysTechnician := existed && was.Role == RoleTechnician && s.Role == RoleTechnician; !staysTechnician {
		s.Default()
	} else if s.Project == "" {
		s.Project = was.Project
	}
}

// Creatable reports whether an administrator may create the user. Only a login creates one without a key.
func (s *UserSpec) Creatable() bool { return s.Key != "" }

var userColumns = []meta.Column{
	column("ROLE", func(u *User, _ time.Time) string {
		if session := u.Status.SignOn; session != nil {
			return string(u.Spec.Role) + ":" + strings.Join(session.Groups, ",")
		}
		return withProject(string(u.Spec.Role), u.Spec.Project)
	}),
	column("LOGGED IN", func(u *User, now time.Time) string { return Age(u.Status.LoggedIn, now) }),
	column("AGE", func(u *User, now time.Time) string { return Age(u.Metadata.Created, now) }),
	column("INVITED BY", func(u *User, _ time.Time) string { return u.Metadata.Annotations[AnnotationAuthor] }),
}
