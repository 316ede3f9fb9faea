package access

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// Credentials knows the credentials of programs, and when this process last accepted each. Like Users, it follows the
// store from its first use on, so a check neither reads nor writes, and needs no quorum.
type Credentials struct {
	users   *Users
	start   func()
	started time.Time

	mu      sync.Mutex
	known   map[string]*credential
	listed  bool
	changed chan struct{} // closed and replaced when known or listed changes
}

type credential struct {
	token    *v1.Token
	lastUse  time.Time
	validity context.Context // nil before the first use
	end      context.CancelFunc
}

// NewCredentials returns the credentials in the store of users. They are followed by a function that run starts.
func NewCredentials(users *Users, run func(func())) *Credentials {
	c := &Credentials{users: users, started: time.Now(), known: map[string]*credential{}, changed: make(chan struct{})}
	c.start = sync.OnceFunc(func() {
		run(func() { store.Follow(users.ctx, users.store, v1.TokenKind.Name, retryInterval, c.set, c.synced) })
	})
	return c
}

// Caller returns the caller with a credential, and a context that ends when that is revoked or expires.
// The context is nil if the credential is refused, and Caller.Err then says why.
func (c *Credentials) Caller(ctx context.Context, text string) (Caller, context.Context) {
	given, err := pki.ParseProgramToken(text)
	if err != nil {
		return Caller{err: fmt.Errorf("%w: the bearer token is %w", store.ErrForbidden, err)}, nil
	}
	t, err := c.find(ctx, given)
	if err != nil {
		return Caller{err: err}, nil
	}
	who := Caller{Name: "token/" + given.Name, Credential: given.Name}
	who.author = pki.Author{Name: t.Metadata.Annotations[v1.AnnotationAuthor], Key: t.Metadata.Annotations[v1.AnnotationAuthorKey]}
	if who.err = c.check(ctx, t); who.err != nil {
		return who, nil
	}
	who.session = c.users.sessionOf(who.author.Name)
	validity := c.use(given)
	if validity == nil {
		return Caller{err: unknownCredential(given.Name)}, nil
	}
	who.validity = validity
	if who.Role = t.Spec.Role; t.Spec.Project != v1.AllProjects {
		who.Project = t.Spec.Project
	}
	return who, validity
}

// WhileValid returns a context that ends with the caller's credential, if it has one. Its cause then says so.
func (c Caller) WhileValid(ctx context.Context) (context.Context, context.CancelFunc) {
	if c.validity == nil {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	release := context.AfterFunc(c.validity, func() {
		cancel(credentialRefused(c.Credential, "was revoked or has expired"))
	})
	return ctx, func() { release(); cancel(nil) }
}

func credentialRefused(name, why string) error {
	return fmt.Errorf("%w: the credential %s %s\ntry: a new one from an administrator: "+
		"warrenctl token create --program NAME --role ROLE", store.ErrForbidden, name, why)
}

// unknownCredential does not tell a stranger which names exist.
func unknownCredential(name string) error {
	return credentialRefused(name, "was revoked, is mistyped, or belongs to another cluster")
}

// find returns the token whose secret is given.
func (c *Credentials) find(ctx context.Context, given pki.ProgramToken) (*v1.Token, error) {
	c.start()
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	for isStored := false; ; {
		c.mu.Lock()
		var t *v1.Token
		if known := c.known[given.Name]; known != nil {
			t = known.token
		}
		listed, changed := c.listed, c.changed
		c.mu.Unlock()
		if given.Matches(t) {
			return t, nil
		}
		if listed && !isStored { // another manager may just have created it
			o, err := c.users.store.Get(ctx, meta.Key{Kind: v1.TokenKind.Name, Name: given.Name})
			if err != nil && !errors.Is(err, store.ErrNotFound) {
				return nil, fmt.Errorf("look up the credential %s: %w", given.Name, err)
			}
			stored, _ := o.(*v1.Token)
			if isStored = given.Matches(stored); !isStored {
				return nil, unknownCredential(given.Name)
			}
		}
		select { // only what the watch has delivered is sure to end with its revocation
		case <-changed:
		case <-ctx.Done():
			return nil, fmt.Errorf("the credentials of the cluster are not known yet: %w", store.ErrUnavailable)
		}
	}
}

// check refuses a credential that has expired, or whose author has left. The leader may not have noticed yet.
func (c *Credentials) check(ctx context.Context, t *v1.Token) error {
	name := t.Metadata.Name
	if v1.TokenState(t, pki.Now()) != "Valid" {
		return credentialRefused(name, "has expired")
	}
	if t.Metadata.Annotations[v1.AnnotationAuthorKey] == "" {
		return nil
	}
	key := meta.Key{Kind: v1.UserKind.Name, Name: t.Metadata.Annotations[v1.AnnotationAuthor]}
	author, err := c.users.find(ctx, key.Name)
	if err == nil && v1.TokenOrphaned(t, author) { // the author may be too new to have come here
		author, err = readUser(ctx, c.users.store, key.Name)
	}
	switch {
	case err != nil:
		return fmt.Errorf("look up the author of the credential %s: %w", name, err)
	case v1.TokenOrphaned(t, author):
		return credentialRefused(name, "was revoked: its author was removed, has a new key, or is no longer an admin")
	}
	return nil
}

// use notes a use, and returns the validity of the credential, or nil if it is gone by now.
func (c *Credentials) use(given pki.ProgramToken) context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	known := c.known[given.Name]
	if known == nil || !given.Matches(known.token) {
		return nil
	}
	known.lastUse = time.Now()
	if known.validity == nil || known.validity.Err() != nil { // the clock may have been set back since
		// A server that stops ends its calls itself, with a better error.
		lasting := context.WithoutCancel(c.users.ctx)
		known.validity, known.end = context.WithTimeout(lasting, known.token.Spec.Expires.Sub(pki.Now()))
	}
	return known.validity
}

// LastUses returns how long ago this process last accepted each credential, and how far back it can know.
// Unlike times, these do not depend on the clock being right.
func (c *Credentials) LastUses() (ago map[string]time.Duration, uptime time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ago = map[string]time.Duration{}
	for name, known := range c.known {
		if !known.lastUse.IsZero() {
			ago[name] = time.Since(known.lastUse)
		}
	}
	return ago, time.Since(c.started)
}

// set takes the new state of a token, nil for one that was deleted.
func (c *Credentials) set(name string, o meta.Object) {
	t, _ := o.(*v1.Token)
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.notify()
	if old := c.known[name]; old != nil {
		isSame := t != nil && t.Spec.Hash == old.token.Spec.Hash
		if old.end != nil && (!isSame || t.Status.Expired) {
			old.end()
		}
		if isSame {
			old.token = t
			return
		}
		delete(c.known, name)
	}
	if t != nil && v1.IsCredential(t) {
		c.known[name] = &credential{token: t}
	}
}

func (c *Credentials) synced() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.listed = true
	c.notify()
}

func (c *Credentials) notify() {
	close(c.changed)
	c.changed = make(chan struct{})
}
