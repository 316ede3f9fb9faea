package membership

import (
	"context"
	"fmt"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/api/admission"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// Admission lets machines and people into the cluster, with tokens and certificates.
type Admission struct {
	*Secrets
	store, audited *store.Deferred // changes through audited are recorded
	// IDTokens is nil in a node without single sign-on.
	IDTokens IDTokens
}

func (a *Admission) issuer() (*pki.Issuer, error) {
	if a.Listen == "" && !a.IsWorker() {
		return nil, fmt.Errorf("%w: no machine can join node %s, which listens only on its local socket\ntry: warren run with --listen HOST:PORT there", store.ErrForbidden, a.Name)
	}
	return a.userIssuer(a.audited)
}

// userIssuer needs no port, since users may come through a relay.
func (a *Admission) userIssuer(s store.Store) (*pki.Issuer, error) {
	if a.IsWorker() {
		return nil, a.Redirect()
	}
	return pki.OpenIssuer(a.KeysDir(), s, pki.Now)
}

// tokenIssuer needs no port for the token of a user either if that user can log in at a published page.
func (a *Admission) tokenIssuer(ctx context.Context, role v1.Role) (*pki.Issuer, error) {
	if a.Listen != "" || !role.IsUserRole() {
		return a.issuer()
	}
	all, _, _ := store.ListRaw(ctx, a.store, v1.IngressKind.Name) // without them, the port is needed
	for _, raw := range all {
		o, _ := v1.Kinds.Decode(raw.JSON)
		if ing, ok := o.(*v1.Ingress); ok && ing.Spec.UIHost() != "" {
			return a.userIssuer(a.audited)
		}
	}
	return a.issuer()
}

// CreateToken implements server.Membership.
func (a *Admission) CreateToken(ctx context.Context, p rpc.TokenParams) (rpc.IssuedToken, error) {
	if p.Program != "" {
		return a.createCredential(ctx, p)
	}
	issuer, err := a.tokenIssuer(ctx, v1.Role(p.Role))
	if err != nil {
		return rpc.IssuedToken{}, err
	}
	asked := meta.New[v1.Token](p.Role)
	asked.Spec.Role, asked.Spec.ManagerMode = v1.ParseRole(p.Role)
	asked.Spec.Project = p.Project
	if err := admission.CheckReleases(ctx, a.store, a.Name, asked); err != nil {
		return rpc.IssuedToken{}, err
	}
	spec := v1.TokenSpec{User: p.User, Role: v1.Role(p.Role), Project: p.Project, Uses: p.Uses}
	author, ttl, err := a.authorAndTTL(ctx, p)
	if err != nil {
		return rpc.IssuedToken{}, err
	}
	text, t, err := issuer.CreateTokenBy(ctx, author, spec, ttl)
	if err != nil {
		return rpc.IssuedToken{}, err
	}
	a.Log.Info("token created", "id", t.Metadata.Name, "role", t.Spec.Role, "uses", t.Spec.Uses, "expires", t.Spec.Expires, "by", store.Author(ctx))
	return rpc.IssuedToken{Text: text, ID: t.Metadata.Name, Expires: t.Spec.Expires, Address: a.Advertise}, nil
}

// createCredential creates the credential of a program. It needs no port, since programs may come through a relay.
func (a *Admission) createCredential(ctx context.Context, p rpc.TokenParams) (rpc.IssuedToken, error) {
	issuer, err := a.userIssuer(a.audited)
	if err != nil {
		return rpc.IssuedToken{}, err
	}
	spec := v1.TokenSpec{User: p.User, Role: v1.Role(p.Role), Project: p.Project, Uses: p.Uses}
	asked := meta.New[v1.Token](p.Program)
	asked.Spec = spec
	if err := admission.CheckReleases(ctx, a.store, a.Name, asked); err != nil {
		return rpc.IssuedToken{}, err
	}
	author, ttl, err := a.authorAndTTL(ctx, p)
	if err != nil {
		return rpc.IssuedToken{}, err
	}
	text, t, err := issuer.CreateProgramToken(ctx, author, p.Program, spec, ttl)
	if err != nil {
		return rpc.IssuedToken{}, err
	}
	a.Log.Info("credential created", "name", p.Program, "role", p.Role, "expires", t.Spec.Expires, "by", store.Author(ctx))
	return rpc.IssuedToken{Text: text, ID: p.Program, Expires: t.Spec.Expires, Address: a.Advertise}, nil
}

func authorOf(c access.Caller) pki.Author {
	if c.User {
		return pki.Author{Name: c.Name, Key: pki.KeyFingerprint(c.Cert)}
	}
	return pki.Author{Name: c.Name}
}

// Join implements server.Membership.
func (a *Admission) Join(ctx context.Context, p rpc.JoinParams) (rpc.JoinResult, error) {
	issuer, err := a.issuer()
	if err != nil {
		return rpc.JoinResult{}, err
	}
	if a.IsRehearsal() { // another node would not know that it is in one
		return rpc.JoinResult{}, fmt.Errorf("%w: %w", store.ErrForbidden, ErrRehearsal)
	}
	cert, role, err := issuer.Join(ctx, p.Token, p.Name, p.Address, p.CSR)
	if err != nil {
		a.Log.Info("refused to let a machine join", "name", p.Name, "cause", err.Error())
		return rpc.JoinResult{}, err
	}
	a.Log.Info("a machine has joined", "node", p.Name, "role", role)
	if err := a.SaveAddress(); err != nil {
		a.Log.Error(err, "cannot save where this manager listens")
	}
	if role == v1.RoleManager && !pki.AuthoritySealed(a.KeysDir()) { // this manager has only just started for the first time
		if err := a.Await(ctx, readSecretTimeout); err != nil {
			return rpc.JoinResult{}, err
		}
	}
	out := rpc.JoinResult{Certificate: cert, Cluster: a.Cluster, Role: string(role), Managers: a.managerAddresses()}
	out.Authority, err = authorityFor(issuer, role, true)
	return out, err
}

// authorityFor returns what a node needs to open the authority, if it is to be a manager. Where managers start locked, a former manager waits for
// people to bring the unlock key.
func authorityFor(issuer *pki.Issuer, role v1.Role, withUnlockKey bool) ([]byte, error) {
	if role != v1.RoleManager {
		return nil, nil
	}
	return issuer.ExportAuthority(withUnlockKey)
}

// Renew implements server.Membership.
func (a *Admission) Renew(ctx context.Context, node string, csr []byte) (rpc.RenewResult, error) {
	issuer, err := a.issuer()
	if err != nil {
		return rpc.RenewResult{}, err
	}
	cert, role, err := issuer.Renew(ctx, node, csr)
	if err != nil {
		return rpc.RenewResult{}, err
	}
	out := rpc.RenewResult{Certificate: cert, Role: string(role)}
	if a.IsManager(node) { // the first one has not joined, so its Node has no role
		role = v1.RoleManager
	}
	out.Authority, err = authorityFor(issuer, role, a.isPromoted(ctx, node))
	return out, err
}

// isPromoted reports whether a node that renews its certificate is a worker on its way to become a manager.
func (a *Admission) isPromoted(ctx context.Context, node string) bool {
	o, err := a.store.Get(ctx, meta.Key{Kind: v1.NodeKind.Name, Name: node})
	if err != nil {
		return false
	}
	return o.(*v1.Node).Status.Role == v1.RoleWorker
}

// Login implements server.Membership.
func (a *Admission) Login(ctx context.Context, p rpc.LoginParams) (rpc.LoginResult, error) {
	if p.IDToken != "" {
		return a.signOn(ctx, p)
	}
	var s store.Store = a.audited
	if m := a.Etcd.Load(); m != nil && p.Token == "" {
		// An outdated User does no harm here, since each call with the certificate checks it again.
		s = &store.Fallback{
			Store: s, Local: m.Local(), CheckLeader: m.Leadership.CheckLeader, Patience: readTimeout,
			Stale: func(cause error) store.Stale { return store.Stale{Node: a.Name, Reason: cause} },
		}
	}
	issuer, err := a.userIssuer(s)
	if err != nil {
		return rpc.LoginResult{}, err
	}
	login := issuer.Login
	if p.Browser {
		login = issuer.BrowserLogin
	}
	cert, u, err := login(ctx, p.Token, p.User, p.CSR)
	if err != nil {
		a.Log.Info("refused a login", "name", p.User, "cause", err.Error())
		return rpc.LoginResult{}, err
	}
	a.Log.Info("a user has logged in", "user", u.Metadata.Name, "role", u.Spec.Role)
	return rpc.LoginResult{Certificate: cert, Cluster: a.Cluster, Role: string(u.Spec.Role), User: u.Metadata.Name}, nil
}

// RenewUser implements server.Membership.
func (a *Admission) RenewUser(ctx context.Context, user string, csr []byte) ([]byte, error) {
	issuer, err := a.userIssuer(a.audited)
	if err != nil {
		return nil, err
	}
	return issuer.RenewUser(ctx, user, csr)
}
