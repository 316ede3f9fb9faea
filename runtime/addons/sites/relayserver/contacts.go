package relayserver

import (
	"context"
	"encoding/json"
	"maps"
	"path/filepath"
	"time"

	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store/durable"
)

// contact is the last that was heard of a site.
type contact struct {
	Time    time.Time       `json:"time"`
	Summary json.RawMessage `json:"summary,omitempty"`
	Address string          `json:"address,omitempty"`
}

// contactsRate limits the writes of a relay whose sites keep changing, in bytes a second.
const contactsRate = 10_000

// loadContacts does without a damaged file, since the sites send all of it again.
func (s *Server) loadContacts() {
	var stored map[string]contact
	if err := readJSON(filepath.Join(s.config.Dir, contactsFile), &stored); err != nil {
		s.config.Log.Error(err, "the last contacts of silent sites are lost")
	}
	s.contacts = map[string]contact{}
	maps.Copy(s.contacts, stored)
	s.enforce()
}

// keepContacts saves the contacts after changes.
func (s *Server) keepContacts(ctx context.Context, changed <-chan struct{}) {
	for chans.Wait(ctx, changed) {
		changed = s.Changed()
		size, err := s.saveContacts()
		if err != nil {
			s.config.Log.Error(err, "cannot save the last contacts of the sites")
		}
		if !delay.Sleep(ctx, time.Duration(1+size/contactsRate)*time.Second) {
			return
		}
	}
}

func (s *Server) saveContacts() (size int, err error) {
	contacts := map[string]contact{}
	for _, site := range s.Sites() {
		contacts[site.Name] = contact{Time: site.LastContact, Summary: site.Summary, Address: site.Address}
	}
	data, err := json.Marshal(contacts)
	if err != nil {
		return 0, err
	}
	return len(data), durable.Write(filepath.Join(s.config.Dir, contactsFile), data)
}
