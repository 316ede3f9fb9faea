package v1

import (
	"cmp"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// SingleSignOn names an OpenID Connect provider, and says what its groups may do.
type SingleSignOn struct {
	// Issuer is the provider's issuer URL, exactly as its ID tokens have it.
	Issuer string `json:"issuer,omitempty"`
	// ClientID identifies Warren at the provider, as a public client without a secret.
	ClientID string `json:"clientID,omitempty"`
	// CA has certificates in PEM that vouch for the provider, in addition to those of each machine.
	CA string `json:"ca,omitempty"`
	// Scopes are requested in addition to openid, profile and email. Some providers send groups only for the scope groups.
	Scopes []string `json:"scopes,omitempty"`
	// GroupsClaim is the claim of the ID token that lists the groups. Default: groups.
	GroupsClaim string `json:"groupsClaim,omitempty"`
	// Session is how long a login lasts. Default 8h.
	Session meta.Duration `json:"session,omitempty"`
	// AllowCodes lets people log in with a code on machines without a browser, but not through a relay. Its ID token
	// is not bound to a key, so whoever gets that token can log in with it for five minutes.
	AllowCodes bool `json:"allowCodes,omitempty"`
	// Groups give roles to the members of groups. Somebody in several of them gets the highest role.
	Groups []GroupRole `json:"groups,omitempty"`
}

// GroupRole gives a role to the members of a group.
type GroupRole struct {
	// Group is the name or ID of the group, exactly as the ID token has it.
	Group string `json:"group"`
	// Role is viewer, technician, operator or admin.
	Role Role `json:"role"`
	// Projects limit any role but admin to these projects. Default: no limit.
	Projects []string `json:"projects,omitempty"`
}

// SignOnSession is what the provider has said of a user.
type SignOnSession struct {
	// Issuer is that of the provider. The session ends when the cluster has another.
	Issuer string `json:"issuer"`
	// ClientID is the audience of the ID token. The session ends when the cluster has another.
	ClientID string `json:"clientID"`
	// Subject identifies the person at the provider.
	Subject string `json:"subject"`
	// Name is the person's email address or user name.
	Name string `json:"name"`
	// Groups are those of the person's groups that had a role at the login.
	Groups []string `json:"groups"`
	// Issued is when the provider issued the ID token.
	Issued time.Time `json:"issued"`
	// Expires is when access ends, unless the cluster's limit has been lowered since.
	Expires time.Time `json:"expires"`
}

// RoleSignOn is the stored role, and that in the certificate, of somebody who has come by single sign-on. It gives no
// rights by itself. SingleSignOn.Resolve has the real role.
const RoleSignOn Role = "sso"

// Limits of single sign-on.
const (
	defaultSession  = 8 * time.Hour
	minSession      = 10 * time.Second
	maxSession      = 30 * 24 * time.Hour
	maxSignOnGroups = 64
)

// EffectiveSession returns Session or its default.
func (s *SingleSignOn) EffectiveSession() time.Duration {
	return cmp.Or(time.Duration(s.Session), defaultSession)
}

// Resolve returns a user with the rights that apply now, or nil if there are none. For somebody who has come by single
// sign-on, that is a copy with the role of the groups and the real end of the session. s and u may be nil.
func (s *SingleSignOn) Resolve(u *User, now time.Time) *User {
	if u == nil || u.Spec.Role != RoleSignOn {
		return u
	}
	u = meta.CloneOf(u)
	session := u.Status.SignOn
	if s == nil || session == nil {
		return nil
	}
	if limit := session.Issued.Add(s.EffectiveSession()); limit.Before(session.Expires) {
		session.Expires = limit
	}
	for i, key := range u.Status.Sessions.List() {
		if limit := key.Began.Add(s.EffectiveSession()); limit.Before(key.Expires) {
			u.Status.Sessions.Items[i].Expires = limit
		}
	}
	u.Spec = s.rightsOf(session.Groups)
	isSameProvider := session.Issuer == s.Issuer && session.ClientID == s.ClientID
	if !isSameProvider || u.Spec.Role == "" || !now.Before(session.Expires) {
		return nil
	}
	return u
}

// rightsOf returns the highest role of some groups. The projects of the groups with that role add up.
func (s *SingleSignOn) rightsOf(groups []string) UserSpec {
	var best GroupRole
	for _, g := range s.Groups {
		switch {
		case !slices.Contains(groups, g.Group), !g.Role.IsUserRole():
		case g.rank() > best.rank():
			best = g
		case g.rank() == best.rank():
			best.Projects = slices.Concat(best.Projects, g.Projects)
		}
	}
	return best.userSpec()
}

// rank orders the roles, and puts one without a limit above the same one with a limit.
func (g GroupRole) rank() int {
	rank := 2 * slices.Index(UserRoles, g.Role)
	if len(g.Projects) == 0 {
		rank++
	}
	return rank
}

func (g GroupRole) userSpec() UserSpec {
	spec := UserSpec{Role: g.Role, Project: strings.Join(slices.Compact(slices.Sorted(slices.Values(g.Projects))), ",")}
	spec.Default()
	return spec
}

// checkSignOnStays refuses a change that would turn a session into a lasting login, or the reverse.
func checkSignOnStays(p *meta.Problems, was, is *UserSpec) {
	if was.Role != is.Role && (was.Role == RoleSignOn || is.Role == RoleSignOn) {
		p.Add("spec.role", "with single sign-on, the groups decide the role; see warrenctl help sso")
	}
}

// IsProviderURL reports whether an identity provider may have an address: it needs TLS, except on this machine.
func IsProviderURL(u *url.URL) bool {
	ip, _ := netip.ParseAddr(u.Hostname())
	isProtected := u.Scheme == "https" || u.Scheme == "http" && ip.IsLoopback()
	return isProtected && u.Hostname() != "" && u.User == nil
}

// isEmpty reports whether a manifest has written {}, which removes the provider.
func (s *SingleSignOn) isEmpty() bool {
	hasNoText := s.Issuer+s.ClientID+s.CA+s.GroupsClaim == "" && len(s.Scopes)+len(s.Groups) == 0
	return hasNoText && s.Session == 0 && !s.AllowCodes
}

func (s *SingleSignOn) validate(p *meta.Problems, at string) {
	if s == nil || s.isEmpty() {
		return
	}
	if u, err := url.Parse(s.Issuer); err != nil || !IsProviderURL(u) || u.RawQuery+u.Fragment != "" {
		p.Add(at+".issuer", "is not the issuer of an OpenID Connect provider; write https://HOST/PATH, without a login")
	}
	if s.ClientID == "" {
		p.Add(at+".clientID", "is required")
	}
	if s.CA != "" && (len(Fingerprints(s.CA)) == 0 || strings.Contains(s.CA, "PRIVATE KEY")) {
		p.Add(at+".ca", "must have certificates in PEM, and no key")
	}
	if session := s.EffectiveSession(); session < minSession || session > maxSession {
		p.Add(at+".session", "%s is out of range; %s to %s are allowed", session, minSession, maxSession)
	}
	checkLength(p, at+".groups", len(s.Groups), maxSignOnGroups)
	for i, g := range s.Groups {
		if slices.ContainsFunc(s.Groups[:i], func(earlier GroupRole) bool { return earlier.Group == g.Group }) {
			p.Add(at+".groups"+index(i), "the group %q has a role already", g.Group)
		}
		g.validate(p, at+".groups"+index(i))
	}
}

func (g GroupRole) validate(p *meta.Problems, at string) {
	if g.Group == "" {
		p.Add(at+".group", "is required")
	}
	switch {
	case !slices.Contains(userRoleNames, string(g.Role)):
		p.Add(at+".role", "%s", notAllowed(string(g.Role), userRoleNames))
	case g.Projects != nil && len(g.Projects) == 0: // it would be stored as no list, which is no limit
		p.Add(at+".projects", "is empty; list the projects, or leave it out for no limit")
	case g.Role == RoleAdmin && len(g.Projects) > 0:
		p.Add(at+".projects", "an admin cannot be limited to projects")
	}
	for i, name := range g.Projects {
		if why := meta.CheckName(name); why != "" {
			p.Add(at+".projects"+index(i), "%s", why)
		}
	}
}
