package relayserver

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/signon"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
)

const (
	maxSignOnSettings = 1 << 20
	maxAuthorities    = 4 << 20
	maxIDToken        = 64 << 10
	maxBrowsers       = 8 // for each person
	// sessionPrefix keeps the names of sessions apart from those of users, which have no colon.
	sessionPrefix = "sso:"
	// slotSeparator comes before the number of a person's browser.
	slotSeparator = "/"
)

// session is a single sign-on.
type session struct {
	Key     string    `json:"key"`
	Groups  []string  `json:"groups"` // as from signon.GroupID
	Issued  time.Time `json:"issued"`
	Expires time.Time `json:"expires"`
}

// sessionWithKey returns the limited user as whom the holder of a session's key counts.
func (r *records) sessionWithKey(key string) (relay.User, bool) {
	for name, s := range r.Sessions {
		if s.Key == key && time.Now().Before(s.Expires) {
			return relay.User{Name: name, Key: key, Limited: true}, true
		}
	}
	return relay.User{}, false
}

// reaches reports whether a session lasts, and the summary of a site names one of its groups.
func (s session) reaches(site relay.Site) bool {
	groups := fleet.ParseSummary(site.Summary).Groups
	return time.Now().Before(s.Expires) && slices.ContainsFunc(s.Groups, func(g string) bool { return slices.Contains(groups, g) })
}

func (r *records) provider() (*v1.SingleSignOn, error) {
	provider := &v1.SingleSignOn{}
	if r.SignOn == nil || json.Unmarshal(r.SignOn.Provider.JSON, provider) != nil {
		return nil, relay.Errorf(relay.Invalid, "the relay has no single sign-on; see warrenctl help sso")
	}
	provider.AllowCodes = false
	return provider, nil
}

func (s *Server) setSignOn(c call) error {
	var settings relay.SignOnSettings
	if err := c.decodeUpTo(maxSignOnSettings, &settings); err != nil {
		return err
	}
	err := s.update(func(r *records) error {
		if r.SignOn == nil || !slices.Equal(r.SignOn.Provider.JSON, settings.Provider.JSON) {
			clear(r.Sessions)
		}
		r.SignOn = &settings
		_, err := r.provider()
		return err
	})
	if err != nil {
		return err
	}
	s.config.Log.Info("single sign-on set", "by", c.user.Name)
	return c.reply(relay.TokenResponse{Address: s.config.Advertise})
}

func (s *Server) removeSignOn(c call) error {
	err := s.update(func(r *records) error {
		_, err := r.provider()
		r.SignOn, r.Sessions = nil, nil
		return err
	})
	if err == nil {
		s.config.Log.Info("single sign-on removed", "by", c.user.Name)
	}
	return err
}

func (s *Server) setAuthorities(c call) error {
	var signed map[string]relay.SignedAuthority
	if err := c.decodeUpTo(maxAuthorities, &signed); err != nil {
		return err
	}
	return s.update(func(r *records) error {
		for site, authority := range signed {
			if _, exists := r.Sites[site]; exists { // it may have been removed meanwhile
				r.Authorities[site] = authority
			}
		}
		return nil
	})
}

func (s *Server) getProvider(c call) error {
	stored := s.registry.get()
	if _, err := stored.provider(); err != nil {
		return err
	}
	return c.reply(stored.SignOn.Provider)
}

func (s *Server) signOn(c call) error {
	var request relay.SignOnRequest
	if err := c.decodeUpTo(maxIDToken, &request); err != nil {
		return err
	}
	before := s.registry.get()
	provider, err := before.provider()
	if err != nil {
		return err
	}
	verified, err := s.idTokens.Verify(c.Context(), provider, request.IDToken, c.key(), time.Now())
	if err != nil {
		return relay.Errorf(relay.Forbidden, "the relay refuses the login: %v", err)
	}
	name, next := sessionPrefix+signon.UserName(*verified), session{Key: c.key(), Issued: verified.Issued, Expires: verified.Expires}
	for _, group := range verified.Groups {
		next.Groups = append(next.Groups, signon.GroupID(provider, group))
	}
	if !slices.ContainsFunc(s.Sites(), next.reaches) {
		return relay.Errorf(relay.Forbidden, "no group of %q has a role at any site; see warrenctl help sso", verified.Name)
	}
	err = s.update(func(r *records) error {
		if r.SignOn != before.SignOn || next.Issued.Before(r.Sessions[name].Issued) {
			return relay.Errorf(relay.Forbidden, "a later login or a change of the provider has overtaken this login")
		}
		maps.DeleteFunc(r.Sessions, func(_ string, old session) bool { return old.Key == next.Key || time.Now().After(old.Expires) })
		if request.Browser {
			r.Sessions[r.browserSlot(name)] = next
		} else {
			r.Sessions[name] = next
		}
		return nil
	})
	if err != nil {
		return err
	}
	s.enforceAtEnd(next)
	s.config.Log.Info("user logged in", "user", name, "name", verified.Name, "subject", verified.Subject, "from", c.from())
	return c.reply(relay.SignOnResponse{Name: signon.UserName(*verified), Expires: next.Expires})
}

// browserSlot returns the name for a person's next session in a browser: a free one, or else that of the oldest.
func (r *records) browserSlot(person string) string {
	var slots []string
	for i := range maxBrowsers {
		slots = append(slots, person+slotSeparator+strconv.Itoa(i))
	}
	return slices.MinFunc(slots, func(a, b string) int { return r.Sessions[a].Issued.Compare(r.Sessions[b].Issued) })
}

// enforceAtEnd cuts the streams of a session when it ends, unless a later login has prolonged it.
func (s *Server) enforceAtEnd(of session) {
	time.AfterFunc(time.Until(of.Expires)+time.Second, s.enforce)
}

func (r *records) unknownKey() error {
	advice := "ask one of its administrators for a new token"
	if r.SignOn != nil {
		advice = "if your single sign-on has ended, run warrenctl site login, or else " + advice
	}
	return relay.Errorf(relay.Unauthenticated, "the relay does not know your key; %s", advice)
}
