package relayserver

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/store/durable"
)

const (
	// approvalsDir has the sealed approvals. They would make each change of the registry expensive.
	approvalsDir = "approvals"
	// doneLifetime is how long the result of an installation stays, for a command that is repeated.
	doneLifetime = 30 * 24 * time.Hour
)

// enrollmentToken has no issuer and no expiry: it lets a box do nothing but wait, and a spare may lie in a cupboard
// for years.
type enrollmentToken struct {
	Hash      string    `json:"hash"`
	CreatedBy string    `json:"createdBy"`
	Created   time.Time `json:"created"`
	Address   string    `json:"address,omitempty"` // of the relay, in the token
}

// approval is the record of an approved box.
type approval struct {
	ID        int64             `json:"id"`
	Site      string            `json:"site"`
	Action    relay.BoxAction   `json:"action"`
	Issuer    string            `json:"issuer"`
	Key       string            `json:"key"`
	Identity  relay.BoxIdentity `json:"identity"`
	SiteToken string            `json:"siteToken"`
	Force     bool              `json:"force,omitempty"`
	Token     string            `json:"token,omitempty"` // the name of the box's enrollment token
	// Done is when the box has made its last report, and Result the progress in that.
	Done   time.Time `json:"done,omitzero"`
	Result []byte    `json:"result,omitempty"`
}

func (a approval) isOpen() bool { return a.ID != 0 && a.Done.IsZero() }

func (a approval) claimsSite() bool { return a.Action != relay.JoinSite }

// needsSilence reports whether an approval holds only while its site stays away.
func (a approval) needsSilence() bool { return a.Action == relay.ReplaceSite && !a.Force }

func (a approval) file(code string) string { return fmt.Sprintf("%s.%d", code, a.ID) }

// dropVoidApprovals removes the approvals whose site is gone or has another token, or whose issuer has left.
func (r *records) dropVoidApprovals() {
	maps.DeleteFunc(r.Approvals, func(_ string, a approval) bool {
		site, exists := r.Sites[a.Site]
		if !exists || !a.isOpen() {
			return !exists || time.Since(a.Done) > doneLifetime
		}
		issuer, _ := r.userWithKey(a.Issuer)
		hasOtherToken := site.Token.Hash != "" && site.Token.Hash != a.SiteToken
		return !issuer.Admin || a.claimsSite() && hasOtherToken
	})
}

// removeUnusedApprovals removes the files that no record refers to. What it cannot remove, only a box can read.
func (r *records) removeUnusedApprovals(dir string) {
	used := map[string]bool{}
	for code, a := range r.Approvals {
		used[a.file(code)] = a.isOpen()
	}
	files, _ := os.ReadDir(dir)
	for _, f := range files {
		if !used[f.Name()] {
			_ = os.Remove(filepath.Join(dir, f.Name()))
		}
	}
}

// addApproval checks an approval against its site and the box's earlier one, and records it.
func (r *records) addApproval(code string, a approval) error {
	site, exists := r.Sites[a.Site]
	earlier := r.Approvals[code]
	isRepeated := earlier.isOpen() && earlier.Site == a.Site && earlier.Action == a.Action
	switch {
	case earlier.ID >= a.ID, earlier.ID != 0 && !isRepeated:
		return relay.Errorf(relay.Exists, "box %s is approved for site %s already", code, earlier.Site)
	case a.Action == relay.FoundSite && site.Authority != "":
		return relay.Errorf(relay.Exists, "site %s is enrolled already", a.Site)
	case a.Action != relay.FoundSite && !exists:
		return noSite(a.Site)
	}
	for other, o := range r.Approvals {
		isRival := other != code && o.isOpen() && o.Site == a.Site && o.claimsSite()
		if isRival && a.claimsSite() {
			return relay.Errorf(relay.Exists, "box %s is approved for site %s already; "+
				"to use another, first run: warrenctl site cancel %[1]s", other, a.Site)
		}
	}
	r.Approvals[code] = a
	if a.claimsSite() {
		site.Token = tokenRecord{Hash: a.SiteToken, Expires: time.Now().Add(siteTokenLifetime).UTC(), Issuer: a.Issuer}
		r.Sites[a.Site] = site
	}
	if a.Action == relay.FoundSite {
		r.grantByToken(a.Site)
	}
	return nil
}

func (s *Server) approve(c call) error {
	var request relay.ApproveRequest
	if err := c.decodeUpTo(2*relay.MaxApproval, &request); err != nil {
		return err
	}
	if err := checkName(request.Site); err != nil {
		return err
	}
	isKnownAction := slices.Contains([]relay.BoxAction{relay.FoundSite, relay.JoinSite, relay.ReplaceSite}, request.Action)
	if !isKnownAction || request.ID <= 0 || len(request.Sealed) > relay.MaxApproval {
		return relay.Errorf(relay.Invalid, "the relay does not accept this approval; it may need an upgrade")
	}
	code := c.name()
	a, ok := s.boxes.candidate(code, s.registry.get())
	if !ok {
		return noBox(code)
	}
	a.ID, a.Site, a.Action, a.Issuer = request.ID, request.Site, request.Action, c.user.Key
	a.Force = request.Force
	if site, _, _ := s.site(a.Site); a.needsSilence() && site.State == relay.SiteConnected {
		return relay.Errorf(relay.Exists, "site %s is connected", a.Site)
	}
	err := s.update(func(r *records) error {
		if err := r.addApproval(code, a); err != nil {
			return err
		}
		if len(request.Labels.Values) > 0 {
			r.Labels[a.Site] = request.Labels
		}
		return s.saveApproval(a.file(code), request.Sealed)
	})
	if err == nil {
		s.config.Log.Info("box approved", "box", code, "serial", a.Identity.Serial, "site", a.Site, "action", a.Action,
			"by", c.user.Name)
	}
	return err
}

func (s *Server) saveApproval(name string, sealed []byte) error {
	dir := filepath.Join(s.config.Dir, approvalsDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return durable.Write(filepath.Join(dir, name), sealed)
}

func (s *Server) cancelApproval(c call) error { return s.cancel(c.Context(), c.name(), c.user.Name) }

// cancelReplacement keeps a box that is still trying from taking the place of a site that is back, and has newer data
// than its backups. The box itself connects with a notice that the relay does not know yet.
func (s *Server) cancelReplacement(hello relay.Hello) {
	stored := s.registry.get()
	site := stored.Sites[hello.Site]
	if n := hello.Succession; n != nil && !site.isSuperseded(n.Epoch-1) {
		return
	}
	for code, a := range stored.Approvals {
		isUnused := a.isOpen() && a.Site == hello.Site && site.Token.Hash == a.SiteToken
		if isUnused && a.needsSilence() {
			if err := s.cancel(context.Background(), code, "the site, which has connected again"); err != nil {
				s.config.Log.Error(err, "cannot cancel the replacement of a site that is back", "site", a.Site)
			}
		}
	}
}

func (s *Server) cancel(ctx context.Context, code, by string) error {
	a := s.registry.get().Approvals[code]
	if a.isOpen() && s.boxes.recall(ctx, code, a.ID) {
		return relay.Errorf(relay.Exists, "too late: box %s is a node of site %s already", code, a.Site)
	}
	err := s.update(func(r *records) error {
		if a = r.Approvals[code]; !a.isOpen() {
			return relay.Errorf(relay.NotFound, "box %s has no approval that could be canceled", code)
		}
		delete(r.Approvals, code)
		site := r.Sites[a.Site]
		switch {
		case !a.claimsSite() || site.Token.Hash != a.SiteToken:
		case site.Authority == "":
			r.removeSite(a.Site)
		default:
			site.Token = tokenRecord{}
			r.Sites[a.Site] = site
		}
		return nil
	})
	if err == nil {
		s.config.Log.Info("approval canceled", "box", code, "site", a.Site, "by", by)
	}
	return err
}

// finishApproval records the last report of a box.
func (s *Server) finishApproval(code string, result []byte) error {
	return s.update(func(r *records) error {
		if a := r.Approvals[code]; a.isOpen() {
			a.Done, a.Result = time.Now().UTC(), result
			r.Approvals[code] = a
			r.recordInstallation(code, a, a.Done)
			s.config.Log.Info("box installed", "box", code, "site", a.Site)
		}
		return nil
	})
}

// enrollmentTokenWith returns the name of the token with a hash, or "".
func (r *records) enrollmentTokenWith(hash string) string {
	for name, t := range r.EnrollmentTokens {
		if t.Hash == hash {
			return name
		}
	}
	return ""
}

func (r *records) hasEnrollmentToken(hash string) bool { return r.enrollmentTokenWith(hash) != "" }

func (s *Server) createEnrollmentToken(c call) error {
	secret := relay.NewSecret()
	err := s.update(func(r *records) error {
		if _, exists := r.EnrollmentTokens[c.name()]; exists { // replacing it would strand the boxes in the post
			return relay.Errorf(relay.Exists, "the enrollment token %s exists already; choose another name", c.name())
		}
		r.EnrollmentTokens[c.name()] = enrollmentToken{
			Hash: relay.Hash(secret), CreatedBy: c.user.Name, Created: time.Now().UTC(), Address: s.config.Advertise,
		}
		return nil
	})
	if err != nil {
		return err
	}
	s.config.Log.Info("enrollment token created", "token", c.name(), "by", c.user.Name)
	return c.reply(relay.TokenResponse{Secret: secret, Address: s.config.Advertise})
}

func (s *Server) listEnrollmentTokens(c call) error {
	tokens := s.registry.get().EnrollmentTokens
	list := relay.EnrollmentTokenList{Tokens: []relay.EnrollmentToken{}}
	for _, name := range meta.SortedKeys(tokens) {
		t := tokens[name]
		list.Tokens = append(list.Tokens, relay.EnrollmentToken{
			Name: name, CreatedBy: t.CreatedBy, Created: t.Created, Address: s.addressOr(t.Address),
		})
	}
	return c.reply(list)
}

func (s *Server) revokeEnrollmentToken(c call) error {
	err := s.update(func(r *records) error {
		if _, exists := r.EnrollmentTokens[c.name()]; !exists {
			return relay.Errorf(relay.NotFound, "the relay has no enrollment token %s", c.name())
		}
		r.revokeEnrollmentToken(c.name())
		return nil
	})
	if err == nil {
		s.config.Log.Info("enrollment token revoked", "token", c.name(), "by", c.user.Name)
	}
	return err
}
