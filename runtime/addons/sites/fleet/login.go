package fleet

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/store"
)

// SiteLogin is the part of a site token that the relay never sees.
type SiteLogin struct {
	// Secret is derived from that of the fleet, the name of the site and Nonce.
	Nonce, Secret string
	Members       []Member
}

// Member is a user of the relay with a role at a site.
type Member struct {
	Name string
	Role v1.Role
	// Key is as in User.spec.key.
	Key string
	// Project limits a technician; "" keeps the limit that the site has. Tokens carry neither.
	Project string
}

// Voucher names the authority of a site. It is not secret.
type Voucher struct {
	Authority string `json:"authority"`
	Nonce     string `json:"nonce"`
	MAC       string `json:"mac"`
}

// Vouch returns the voucher for the authority with a fingerprint.
func (l SiteLogin) Vouch(authority string) Voucher {
	return Voucher{Authority: authority, Nonce: l.Nonce, MAC: mac(l.Secret, "authority", authority)}
}

// Encode returns the text for the Login of a token.
func (l SiteLogin) Encode() string {
	fields := []string{l.Nonce, l.Secret}
	for _, m := range l.Members {
		fields = append(fields, m.Name+"_"+string(m.Role)+"_"+m.Key)
	}
	return join(fields...)
}

// ParseSiteLogin is the reverse of Encode. Its errors do not quote the text.
func ParseSiteLogin(text string) (SiteLogin, error) {
	fields, err := split(text)
	if err != nil || len(fields) < 2 {
		return SiteLogin{}, errDamaged
	}
	l := SiteLogin{Nonce: fields[0], Secret: fields[1]}
	for _, field := range fields[2:] {
		parts := strings.Split(field, "_")
		if len(parts) != 3 {
			return SiteLogin{}, errDamaged
		}
		l.Members = append(l.Members, Member{Name: parts[0], Role: v1.Role(parts[1]), Key: parts[2]})
	}
	return l, nil
}

// TokenOps returns the operations that create the users in a site token. They belong in one commit with its Relay.
// A cluster that is this site already takes only the first, who made the token. The others may have been revoked or
// limited there on purpose.
func TokenOps(ctx context.Context, s store.Store, t relay.Token) ([]store.Op, error) {
	ops, err := MemberOps(ctx, s, t)
	if err != nil || len(ops) == 0 {
		return nil, err
	}
	o, err := s.Get(ctx, meta.Key{Kind: v1.RelayKind.Name, Name: v1.RelayName})
	if errors.Is(err, store.ErrNotFound) {
		return ops, nil
	}
	if err != nil {
		return nil, err
	}
	if r := o.(*v1.Relay); r.Spec.Site == t.Name && r.Spec.Fingerprint == t.Fingerprint {
		return ops[:1], nil
	}
	return ops, nil
}

// MemberOps returns the operations for all users in a site token.
func MemberOps(ctx context.Context, s store.Store, t relay.Token) ([]store.Op, error) {
	l, err := ParseSiteLogin(t.Login)
	if err != nil {
		return nil, err
	}
	var ops []store.Op
	for _, m := range l.Members {
		op, err := m.Op(ctx, s)
		if err != nil {
			return nil, err
		}
		ops = append(ops, op)
	}
	return ops, nil
}

const userSuffix = "-relay"

// UserNames returns the names that a user of the relay may have at a site. The second is for a site at which somebody
// has logged in under the first with a token, since that login has another key and must keep working.
func UserNames(name string) []string { return []string{name, name + userSuffix} }

// CheckUserName fails for a name that cannot be used at every site.
func CheckUserName(name string) error {
	if name == v1.AdminName || strings.HasSuffix(name, userSuffix) {
		return fmt.Errorf("the user name %q is reserved; use the name of a person", name)
	}
	for _, n := range UserNames(name) {
		if why := meta.CheckName(n); why != "" {
			return fmt.Errorf("the user name %s", why)
		}
	}
	return nil
}

// Op returns the operation that makes the member a user of a site, or updates the role and the key.
func (m Member) Op(ctx context.Context, s store.Store) (store.Op, error) {
	spec := v1.UserSpec{Role: m.Role, Project: m.Project, Key: m.Key}
	var free []string
	for _, name := range UserNames(m.Name) {
		o, err := s.Get(ctx, meta.Key{Kind: v1.UserKind.Name, Name: name})
		switch {
		case errors.Is(err, store.ErrNotFound):
			free = append(free, name)
		case err != nil:
			return store.Op{}, err
		case o.(*v1.User).Spec.Key != "":
			return updateUser(o.(*v1.User), spec)
		}
	}
	if len(free) == 0 {
		return store.Op{}, fmt.Errorf("the user names %s are taken; remove one with warrenctl user rm",
			strings.Join(UserNames(m.Name), " and "))
	}
	u := meta.New[v1.User](free[0])
	u.Spec = spec
	return store.CreateOp(u), nil
}

func updateUser(old *v1.User, spec v1.UserSpec) (store.Op, error) {
	u := meta.CloneOf(old)
	u.Spec = spec
	policy.KeepProject(old, u)
	staysTechnician := old.Spec.Role == v1.RoleTechnician && spec.Role == v1.RoleTechnician
	if staysTechnician && u.Spec.Project == "" {
		return store.Op{}, fmt.Errorf("the technician %s has no project; "+
			"add --project with its name, or '*' for all", u.Metadata.Name)
	}
	return store.UpdateOp(u), nil
}

// ParseSiteToken parses the token with which a cluster enrolls at a relay.
func ParseSiteToken(text string) (relay.Token, error) {
	t, err := relay.ParseToken(relay.SiteToken, text)
	if err == nil {
		_, err = ParseSiteLogin(t.Login)
	}
	return t, err
}
