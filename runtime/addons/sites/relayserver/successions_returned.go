package relayserver

import (
	"slices"
	"strings"
	"time"
	"unicode"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/addons/sites/relay"
)

// comeback is what the relay has heard from the machine that a successor has replaced.
type comeback struct {
	relay.ReturnedBox
	// Closed is set if it has nothing unsaved, or an administrator has dismissed the notice.
	Closed bool `json:"closed,omitempty"`
}

// after returns the record once the machine was refused, or with a report, has said what it has. That machine may be a
// thief's, so the record changes only a few times, and no report takes back what an earlier one has named.
func (b comeback) after(node string, report *relay.Unsaved) (_ comeback, changed bool) {
	isFirst := b.Time.IsZero()
	if isFirst {
		b.Node, b.Time = node, time.Now().UTC()
	}
	isSettled := report == nil || len(b.Volumes) > 0 || b.Closed && len(report.Volumes) == 0
	if isSettled {
		return b, isFirst
	}
	b.Unsaved, b.Closed = *report, len(report.Volumes) == 0
	return b, true
}

// returnedBoxes returns the open notices of a site.
func (r siteRecord) returnedBoxes() (all []relay.ReturnedBox) {
	for _, x := range r.Replacements {
		if b := x.Comeback; !b.Time.IsZero() && !b.Closed {
			all = append(all, b.ReturnedBox)
		}
	}
	return all
}

// withComeback returns the record of a site once a replaced manager has called. Other callers get Unauthenticated.
func (r siteRecord) withComeback(c chain, hello relay.Hello, report *relay.Unsaved) (_ siteRecord, changed bool, _ error) {
	for i, x := range r.Replacements { // the first is that of its own successor
		if x.refuses(c, hello) && x.Notice.Node == c[0].Subject.CommonName {
			r.Replacements = slices.Clone(r.Replacements)
			r.Replacements[i].Comeback, changed = x.Comeback.after(x.Notice.Node, report)
			return r, changed, nil
		}
	}
	return r, false, relay.Errorf(relay.Unauthenticated, "the relay does not know this machine as a replaced one of site %s", hello.Site)
}

// noteComeback writes only what is news, so that neither strangers nor repetitions hold up the registry.
func (s *Server) noteComeback(c chain, hello relay.Hello, report *relay.Unsaved) error {
	if _, changed, err := s.registry.get().Sites[hello.Site].withComeback(c, hello, report); !changed {
		return err
	}
	err := s.update(func(r *records) (err error) {
		r.Sites[hello.Site], _, err = r.Sites[hello.Site].withComeback(c, hello, report)
		return err
	})
	if err == nil {
		s.config.Log.Info("a replaced machine has returned", "site", hello.Site, "hasReported", report != nil)
	}
	return err
}

// noteRefusal covers the machines that never report, such as those that cannot verify the notice.
func (s *Server) noteRefusal(c chain, hello relay.Hello) {
	if err := s.noteComeback(c, hello, nil); err != nil && relay.ReasonOf(err) == "" {
		s.config.Log.Error(err, "cannot record that a replaced machine has returned", "site", hello.Site)
	}
}

func (s *Server) takeUnsavedReport(c call) error {
	var report relay.UnsavedReport
	if err := c.decode(&report); err != nil {
		return err
	}
	const maxPath = 400
	isInvalid := func(v relay.UnsavedVolume) bool {
		return meta.CheckName(v.Name) != "" || len(v.Path) > maxPath || strings.ContainsFunc(v.Path, unicode.IsControl)
	}
	if len(report.Volumes) > relay.MaxUnsaved || slices.ContainsFunc(report.Volumes, isInvalid) {
		return relay.Errorf(relay.Invalid, "the relay does not accept what this machine says about its volumes")
	}
	return s.noteComeback(c.TLS.PeerCertificates, report.Hello, &report.Unsaved)
}

func (s *Server) dismissReturnedBoxes(c call) error {
	err := s.update(func(r *records) error {
		site, exists := r.Sites[c.name()]
		if !exists {
			return noSite(c.name())
		}
		site.Replacements = slices.Clone(site.Replacements)
		for i, x := range site.Replacements {
			site.Replacements[i].Comeback.Closed = !x.Comeback.Time.IsZero()
		}
		r.Sites[c.name()] = site
		return nil
	})
	if err == nil {
		s.config.Log.Info("the notice of a replaced machine is dismissed", "site", c.name(), "by", c.user.Name)
	}
	return err
}
