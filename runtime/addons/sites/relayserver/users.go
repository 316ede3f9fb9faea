package relayserver

import (
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/store/durable"
)

const invitationLifetime = 7 * 24 * time.Hour

// writeAdminToken makes a token for an administrator, unless the file has one that was used. So whoever controls the
// directory gets back in by deleting the file.
func (s *Server) writeAdminToken() error {
	path := filepath.Join(s.config.Dir, AdminTokenFile)
	text, _ := os.ReadFile(path)
	old, unreadable := relay.ParseToken(relay.UserToken, string(text))
	stored := s.registry.get()
	unused := stored.Invitations[""].Token.accepts(old.Secret)
	if unreadable == nil && !unused && len(stored.Users) > 0 {
		return nil
	}
	t := relay.Token{
		Kind: relay.UserToken, Address: s.config.Advertise, Fingerprint: relay.Fingerprint(s.cert.Leaf),
		Secret: old.Secret,
	}
	if !unused {
		t.Secret = relay.NewSecret()
		err := s.update(func(r *records) error {
			r.Invitations[""] = invitation{Token: tokenRecord{Hash: relay.Hash(t.Secret)}, Admin: true}
			return nil
		})
		if err != nil {
			return err
		}
	}
	if t != old {
		if err := durable.Write(path, []byte(t.Encode()+"\n")); err != nil {
			return err
		}
	}
	s.config.Log.Info("an administrator can log in with a token; see warrenctl help relay", "file", path)
	return nil
}

var errUserToken = &relay.Error{
	Reason:  relay.Unauthenticated,
	Message: "the token was used, replaced or revoked, or has expired; ask an administrator of the relay for a new one",
}

func (r *records) invited(secret string) (name string, ok bool) {
	for name, i := range r.Invitations {
		if i.Token.accepts(secret) {
			return name, true
		}
	}
	return "", false
}

func (s *Server) login(c call) error {
	var request relay.LoginRequest
	if err := c.decode(&request); err != nil {
		return err
	}
	stored := s.registry.get()
	if _, ok := stored.invited(request.Secret); !ok {
		if user, repeats := stored.userWithKey(c.key()); repeats {
			return c.reply(user)
		}
		return errUserToken
	}
	user := relay.User{Key: c.key(), Proof: request.Proof}
	err := s.update(func(r *records) error {
		name, ok := r.invited(request.Secret)
		if !ok {
			return errUserToken
		}
		user.Name = cmp.Or(name, request.Name)
		user.Admin = r.Invitations[name].Admin
		user.Limited = r.Invitations[name].Limited
		if other, taken := r.userWithKey(user.Key); taken && other.Name != user.Name {
			return relay.Errorf(relay.Exists, "you are logged in to this relay as %s already", other.Name)
		}
		delete(r.Invitations, name)
		r.Users[user.Name] = user
		return checkName(user.Name)
	})
	if err != nil {
		return err
	}
	s.config.Log.Info("user logged in", "user", user.Name, "admin", user.Admin, "from", c.from())
	return c.reply(user)
}

func (s *Server) whoami(c call) error {
	name, isSession := strings.CutPrefix(c.user.Name, sessionPrefix)
	name, _, _ = strings.Cut(name, slotSeparator)
	return c.reply(relay.Identity{Name: name, SignOn: isSession})
}

// logout removes the caller's key. An invitation for the next one stays.
func (s *Server) logout(c call) error {
	err := s.update(func(r *records) error {
		maps.DeleteFunc(r.Sessions, func(_ string, x session) bool { return x.Key == c.user.Key })
		if r.Users[c.user.Name].Key == c.user.Key {
			r.removeUser(c.user.Name)
		}
		return nil
	})
	if err == nil {
		s.config.Log.Info("user logged out", "user", c.user.Name, "from", c.from())
	}
	return err
}

func (r *records) removeUser(name string) {
	r.revokeGrants(name)
	r.recordRemoval(relay.RemovedUser, name, r.Users[name].Key)
	delete(r.Users, name)
}

func (s *Server) listUsers(c call) error {
	var list relay.UserList
	users := s.registry.get().Users
	for _, name := range meta.SortedKeys(users) {
		if !c.user.Limited || name == c.user.Name {
			list.Users = append(list.Users, users[name])
		}
	}
	return c.reply(list)
}

func (s *Server) invite(c call) error {
	var request relay.InviteRequest
	if err := c.decode(&request); err != nil {
		return err
	}
	return s.issue(c, invitation{Admin: request.Admin})
}

func (s *Server) inviteLimited(c call) error {
	if err := c.decode(&relay.InviteRequest{}); err != nil {
		return err
	}
	return s.issue(c, invitation{Limited: true})
}

func (s *Server) issue(c call, i invitation) error {
	secret, token := newToken(c.user, invitationLifetime)
	i.Token = token
	err := s.update(func(r *records) error {
		isLimited := r.Users[c.name()].Limited || r.Invitations[c.name()].Limited
		if isLimited && !i.Limited && !i.Admin {
			return relay.Errorf(relay.Exists, "%s is limited to the granted sites; add --limited, "+
				"or to lift the limit, first run: warrenctl site revoke %[1]s all", c.name())
		}
		r.Invitations[c.name()] = i
		return nil
	})
	if err != nil {
		return err
	}
	s.config.Log.Info("user invited", "user", c.name(), "admin", i.Admin, "limited", i.Limited, "by", c.user.Name)
	return c.reply(relay.TokenResponse{Secret: secret, Address: s.config.Advertise})
}

func noUser(name string) error { return relay.Errorf(relay.NotFound, "the relay has no user %s", name) }

func (s *Server) setGrant(c call) error {
	var request relay.GrantRequest
	if err := c.decode(&request); err != nil {
		return err
	}
	return s.update(func(r *records) error {
		user, ok := r.Users[c.name()]
		if !ok {
			return noUser(c.name())
		}
		user.Grant = request.Grant
		r.Users[user.Name] = user
		return nil
	})
}

func (s *Server) removeUser(c call) error {
	name := c.name()
	err := s.update(func(r *records) error {
		_, exists := r.Users[name]
		if _, invited := r.Invitations[name]; !exists && !invited {
			return noUser(name)
		}
		r.removeUser(name)
		delete(r.Invitations, name)
		for _, u := range r.Users {
			if u.Admin {
				return nil
			}
		}
		return relay.Errorf(relay.Invalid, "%s is the last administrator of the relay; add another first", name)
	})
	if err == nil {
		s.config.Log.Info("user removed", "user", name, "by", c.user.Name)
	}
	return err
}
