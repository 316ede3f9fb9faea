// Package access decides who may do what.
//
//   - calls.go lists every call of the API with those who may make it
//   - kinds.go lists every kind of object with the roles that people need to read, write and delete it
//   - technician.go, mask.go and technician_project.go say what a technician sees and restarts
//   - projects.go holds viewers and operators to the projects to which they are limited
//   - the project_ files have the checks of their other calls, and project_calls.go their routes
//   - worker.go says what a worker sees and writes; contracts.go holds it to what its controllers declare
//   - services.go finds the grant of a service whose task calls; serviceview.go holds it to that grant
//   - dockersocket.go makes a viewer of a task that calls through its Docker socket
//   - users.go and nodes.go tell from memory whether a certificate still belongs to a user or a node
//   - releases.go keeps out nodes that are too old
//   - credentials.go does the same for the credentials of programs
//   - metrics.go says who reads which metrics, and holds a credential with the role metrics to them
//   - signon.go gives those who have come by single sign-on the rights of their groups, until their session ends
package access

import (
	"context"
	"crypto/x509"
	"fmt"
	"strings"
	"sync"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/boundary"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// Caller is who makes a call.
type Caller struct {
	Name    string
	Role    v1.Role           // "" without a certificate, or with one that is no longer valid
	Project string            // to which the caller is limited, separated by commas, or ""
	User    bool              // a person who has logged in, not the first manager's own key
	Cert    *x509.Certificate // nil on the node's own socket
	Machine string            // tells apart the machines that have the key of one node
	Release string            // that the call names, or ""
	Address string            // for the log
	Relayed bool              // the call has come through a relay, which Address names
	// Credential is the name of the Token with which a program calls, or "". Such a caller has no Cert.
	Credential string

	author   pki.Author        // of the credential, which ends with that user
	session  *v1.SignOnSession // of the caller, or of that author
	validity context.Context   // of the credential
	isTask   bool              // the call has come through the API socket of a task
	hidesEnv bool              // that task has only a Docker socket, and may not read tasks through the API
	isBound  bool              // the boundary of the caller's projects has admitted the request
	service  *serviceIdentity  // of that task, if it has access
	err      error             // why the certificate is not valid, or the task has no access
}

// Err returns why the certificate or the credential of the caller was not accepted, or nil.
func (c Caller) Err() error { return c.err }

// CheckExpiry refuses a worker whose certificate has expired since its call was authorized.
func (c Caller) CheckExpiry() error {
	if c.Role == v1.RoleWorker && c.Cert != nil && pki.Expired(c.Cert) {
		return pki.RefuseExpired(c.Cert)
	}
	return nil
}

type callerKey struct{}

// CallerOf returns who makes the call that a context belongs to.
func CallerOf(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller)
	return c
}

// Context returns a context for the calls of c. Commits carry its name.
func (c Caller) Context(ctx context.Context) context.Context {
	ctx = context.WithValue(ctx, callerKey{}, c)
	way := ""
	if c.Relayed {
		way = " via " + c.Address
	}
	switch {
	case c.User, c.Credential != "":
		return store.WithAuthor(ctx, fmt.Sprintf("%s (%s)%s", c.Name, c.Role, way))
	case c.Role != "":
		return store.WithAuthor(ctx, c.Name+way)
	}
	return ctx
}

// IsNode reports whether the caller is a machine.
func (c Caller) IsNode() bool { return c.Role == v1.RoleWorker || c.Role == v1.RoleManager }

// forbidden returns the error for something that the caller may not do, and the role that it requires.
func (c Caller) forbidden(what string, role v1.Role) error {
	switch {
	case c.err != nil:
		return c.err
	case c.service != nil:
		return fmt.Errorf("%w: %s is not allowed for %s", store.ErrForbidden, what, c.Name)
	case c.Role == "":
		return fmt.Errorf("%w: %s needs a certificate", store.ErrForbidden, what)
	case c.isLimited(): // a wider role would be that of all projects
		return fmt.Errorf("%w: %s is not allowed for %s, who is %s of %s only", store.ErrForbidden, what, c.Name, c.Role.Unlimited(), c.Project)
	case role == "" || !c.Role.IsUserRole():
		return fmt.Errorf("%w: %s is not allowed for %s %s", store.ErrForbidden, what, c.Role, c.Name)
	case c.Cert != nil && isSignOn(c.Cert):
		return fmt.Errorf("%w: %s requires the role %s, but the groups of %s have the role %s\ntry: warrenctl help sso",
			store.ErrForbidden, what, role, c.Name, c.Role)
	case c.Credential != "":
		return fmt.Errorf("%w: %s requires the role %s, but %s has the role %s\n"+
			"try: ask an administrator for warrenctl token create --program NAME --role %[3]s",
			store.ErrForbidden, what, role, c.Name, c.Role)
	}
	return fmt.Errorf("%w: %s requires the role %s, but %s has the role %s\ntry: ask an administrator for warrenctl user set-role %s %s",
		store.ErrForbidden, what, role, c.Name, c.Role, c.Name, role)
}

// certSubject returns the caller that a certificate names.
func certSubject(name string, organization []string) Caller {
	if len(organization) != 1 {
		return Caller{}
	}
	text, ok := strings.CutPrefix(organization[0], v1.RolePrefix)
	switch role := v1.Role(text); {
	case !ok:
		return Caller{}
	case role == v1.RoleAdmin && name == v1.AdminName:
		return Caller{Role: role, Name: "key " + name}
	default:
		return Caller{Role: role, Name: name, User: role.IsUserRole() || role == v1.RoleSignOn}
	}
}

// IsManagerCert reports whether a certificate was made for a manager. Whether its node still is one, only Authorizer knows.
func IsManagerCert(c *x509.Certificate) bool {
	return certSubject(c.Subject.CommonName, c.Subject.Organization).Role == v1.RoleManager
}

// IsNodeCert reports whether a certificate was made for a machine.
func IsNodeCert(c *x509.Certificate) bool {
	return certSubject(c.Subject.CommonName, c.Subject.Organization).IsNode()
}

// Authorizer authorizes calls of the API.
type Authorizer struct {
	Store store.Store // what administrators see
	Nodes *Nodes      // nil on a server without other nodes
	Users *Users
	// Credentials are those of programs.
	Credentials *Credentials
	// OnDenied is called for each call that is denied.
	OnDenied func(c Caller, err error)

	tracking sync.Once
	tracker  *boundary.Tracker
	blobs    blobSet
}

// Caller returns the caller with a certificate, which the TLS listener has verified. What a user may do is up to the User of that name.
func (a *Authorizer) Caller(ctx context.Context, cert *x509.Certificate) Caller {
	c := certSubject(cert.Subject.CommonName, cert.Subject.Organization)
	c.Cert = cert
	if c.User {
		var rights v1.UserSpec
		rights, c.session, c.err = a.Users.rights(ctx, cert)
		if c.Role = rights.Role; rights.Project != v1.AllProjects {
			c.Project = rights.Project
		}
	}
	return c
}

// Authorize denies calls that the caller may not make. Managers may make any, since they keep the store; a certificate alone does not make a
// node a manager, though: without the other managers it counts as a worker.
func (a *Authorizer) Authorize(ctx context.Context, c Caller, method string) error {
	if a.Nodes != nil {
		a.Nodes.noteCall(c)
	}
	err := a.authorize(ctx, c, method)
	if err != nil {
		a.OnDenied(c, err)
	}
	return err
}

func (a *Authorizer) authorize(ctx context.Context, c Caller, method string) error {
	g := calls[method]
	switch {
	case g.also&anyone != 0 && !c.isTask:
		return nil
	case a.isManager(c), c.Role == v1.RoleManager && g.also&newManager != 0, c.IsNode() && g.also&worker != 0:
		return a.checkNode(ctx, c, g)
	case c.service != nil && g.also&serviceTask != 0, c.isScraper() && g.also&scraper != 0:
		return nil
	case c.User && c.Role != "" && g.also&user != 0, c.Role.AtLeast(g.role):
		return nil
	case c.Role.IsLimited() && c.Role.Unlimited().AtLeast(g.role) && g.isAllowed:
		return nil
	}
	return c.forbidden(describeCall(method), g.role)
}

// checkNode denies what a node's certificate is no longer good for, and a node that is too old.
func (a *Authorizer) checkNode(ctx context.Context, c Caller, g call) error {
	state, err := a.certState(ctx, c)
	switch {
	case err != nil:
		return err
	case state == removed && g.also&removedNode == 0:
		return fmt.Errorf("%w: node %s was removed from this cluster, or its name was given to another machine; to rejoin: run warren reset there, and join again", store.ErrForbidden, c.Name)
	case state == duplicate && g.also&duplicateNode == 0:
		return fmt.Errorf("%w: another machine is already node %s, perhaps because a disk was cloned; this one is rejected and runs nothing\ntry: warren reset here, and join again", store.ErrForbidden, c.Name)
	case state == expired && !a.isManager(c) && g.also&expiredNode == 0:
		return pki.RefuseExpired(c.Cert)
	case state != removed && state != duplicate && g.also&oldNode == 0:
		return a.Nodes.checkRelease(ctx, c)
	}
	return nil
}

func (a *Authorizer) certState(ctx context.Context, c Caller) (certState, error) {
	if a.Nodes == nil {
		return valid, errNoNodes
	}
	state, err := a.Nodes.state(ctx, c.Cert, c.Machine)
	if err != nil {
		err = fmt.Errorf("look up node %s: %w", c.Name, err)
	}
	return state, err
}

func (a *Authorizer) isManager(c Caller) bool {
	return c.Role == v1.RoleManager && a.Nodes != nil && a.Nodes.IsManager(c.Name)
}

// HasAllRights reports whether the caller may do anything: an administrator, or a manager.
func (a *Authorizer) HasAllRights(c Caller) bool { return c.Role == v1.RoleAdmin || a.isManager(c) }

// View returns the store as the caller of ctx may read and write it. A request for certain kinds is denied if all of them are hidden from the caller.
func (a *Authorizer) View(ctx context.Context, kinds ...string) (store.Store, error) {
	c := CallerOf(ctx)
	switch {
	case a.isManager(c): // by its name, which another machine may have taken
		state, err := a.certState(ctx, c)
		switch {
		case err != nil:
			return nil, err
		case state == removed:
			return a.Nodes.removedView(), nil
		}
		return a.Store, nil
	case a.HasAllRights(c):
		return a.Store, nil
	case c.service != nil:
		v := a.serviceView(c)
		return v, v.checkKinds(kinds)
	case c.Role.IsLimited():
		return a.projectView(c), nil
	case c.Role.IsUserRole():
		p := person{a.Store, c, a.OnDenied}
		if c.Role == v1.RoleTechnician {
			return technician{p}, p.checkKinds(kinds)
		}
		return p, p.checkKinds(kinds)
	case c.IsNode():
		state, err := a.certState(ctx, c)
		switch {
		case err != nil:
			return nil, err
		case state == removed || state == duplicate:
			return a.Nodes.removedView(), nil
		}
		return a.Nodes.workerView(c.Name), nil
	}
	return nil, c.forbidden("the store", "")
}

// AuthorizeHTTP denies a path of the HTTP API to nodes, which use gRPC, and to a credential for metrics unless it has metrics.
func (a *Authorizer) AuthorizeHTTP(c Caller, path string) error {
	if c.Role.IsUserRole() || c.isScraper() && isMetricsPath(path) {
		return nil
	}
	err := c.forbidden(path, "")
	a.OnDenied(c, err)
	return err
}

var errNoNodes = fmt.Errorf("nodes: %w", rpc.ErrNotServed)
