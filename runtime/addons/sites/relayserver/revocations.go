package relayserver

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/internal/delay"
)

// revocation is kept for a site. Its delivery leaves the Access at Revoking: only a visit confirms the removal.
type revocation struct {
	Site string `json:"site"`
	relay.Revocation
	// Store has carried it out, or has a later grant. A recovered cluster has another, and gets it again.
	Store string `json:"store,omitempty"`
}

func (v revocation) equal(other revocation) bool {
	return v.Site == other.Site && bytes.Equal(v.Signature, other.Signature)
}

// dropSettledRevocations removes those that a confirmation or a grant has overtaken. A confirmed one stays with its
// site, since a backup may have the user's former key.
func (r *records) dropSettledRevocations() {
	r.Revocations = slices.DeleteFunc(r.Revocations, func(v revocation) bool {
		if v.IsConfirmed() {
			_, exists := r.Sites[v.Site]
			return !exists
		}
		return r.Access[v.Site][v.User] != relay.Revoking
	})
}

// overrideRevocations keeps those of a user from the stores, by site, that have got a grant. A site may not have obeyed
// yet, and a grant does not make its User any younger.
func (r *records) overrideRevocations(user string, stores map[string]string) {
	for i, v := range r.Revocations {
		if store, isGranted := stores[v.Site]; isGranted && v.User == user {
			r.Revocations[i].Store = store
		}
	}
}

// preferredStores returns the stores that get the commands for some sites, if those are connected.
func (s *Server) preferredStores(sites []string) map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	stores := map[string]string{}
	for _, site := range sites {
		if links := byPreference(s.links[site]); len(links) > 0 {
			stores[site] = links[0].store
		}
	}
	return stores
}

func (s *Server) addRevocation(c call) error {
	v := revocation{Site: c.name()}
	if err := c.decode(&v.Revocation); err != nil {
		return err
	}
	err := s.update(func(r *records) error {
		if r.Access[v.Site][v.User] != relay.Revoking {
			return relay.Errorf(relay.NotFound, "%q is not being revoked at site %s", v.User, v.Site)
		}
		r.Revocations = append(slices.DeleteFunc(r.Revocations, func(old revocation) bool {
			isSameOrder := old.Site == v.Site && old.User == v.User && old.Admin == v.Admin
			return isSameOrder && old.Cluster == v.Cluster
		}), v)
		return nil
	})
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.links[v.Site] { // the site may have just returned, or lack a quorum
		go s.deliver(l, v)
	}
	return nil
}

// deliverRevocations keeps their order, since a later one may remove the signer of an earlier one.
func (s *Server) deliverRevocations(l *link) {
	for _, v := range s.registry.get().Revocations {
		if v.Site == l.site && v.Store != l.store {
			s.deliver(l, v)
		}
	}
}

// deliver repeats a revocation while the manager cannot commit it.
func (s *Server) deliver(l *link, v revocation) {
	for failures := 1; slices.ContainsFunc(s.registry.get().Revocations, v.equal); failures++ {
		status, err := l.post(relay.RevocationPath, v.Revocation)
		if err != nil {
			return // the next link gets it
		}
		if status != http.StatusServiceUnavailable {
			s.noteAnswer(v, l.store, status)
			return
		}
		delay.Sleep(context.Background(), delay.Backoff(failures, time.Second, time.Minute))
	}
}

func (s *Server) noteAnswer(v revocation, store string, status int) {
	s.config.Log.Info("passed on a revocation", "site", v.Site, "user", v.User, "answer", http.StatusText(status))
	isUserBack := status == http.StatusForbidden && v.IsConfirmed() // from a backup in which the signer is no admin
	if status != http.StatusOK && !isUserBack {
		return
	}
	err := s.update(func(r *records) error {
		switch i := slices.IndexFunc(r.Revocations, v.equal); {
		case i < 0:
		case !isUserBack:
			r.Revocations[i].Store = store
		case r.Access[v.Site][v.User] == relay.NoAccess:
			r.setAccess(v.Site, v.User, relay.Revoking) // the lists warn of that
		}
		return nil
	})
	if err != nil {
		s.config.Log.Error(err, "the revocation will be passed on again", "site", v.Site, "user", v.User)
	}
}

func (l *link) post(path string, value any) (status int, _ error) {
	body, _ := json.Marshal(value) // it has only plain values
	url := "http://site" + path
	request, err := http.NewRequestWithContext(context.Background(), http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	response, err := l.client.RoundTrip(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	return response.StatusCode, nil
}
