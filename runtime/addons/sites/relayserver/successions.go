package relayserver

import (
	"encoding/json"
	"slices"

	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/pki"
)

// maxReplacements is how many former machines of a site can still be told to stand down. All are refused.
const maxReplacements = 8

// replacement is the notice of a successor, with the authority that the site had then.
type replacement struct {
	Notice    pki.SuccessionNotice `json:"notice"`
	Authority authority            `json:"authority"`
	Comeback  comeback             `json:"comeback,omitzero"`
}

// refuses reports whether a caller is a manager of the site from before the replacement.
func (x replacement) refuses(c chain, hello relay.Hello) bool {
	return c.isOfManager() && x.Notice.Supersedes(hello.Revision) && c.descendsFrom(x.Authority)
}

// isSuperseded reports whether a store with a revision is from before the latest replacement of the site.
func (r siteRecord) isSuperseded(revision int64) bool {
	return len(r.Replacements) > 0 && r.Replacements[len(r.Replacements)-1].Notice.Supersedes(revision)
}

// redeemedBy returns the record of a site whose token a manager has used. An administrator has chosen that store, so no
// earlier notice holds against it.
func (r siteRecord) redeemedBy(a authority, hello relay.Hello) siteRecord {
	next := siteRecord{Authority: a, Store: hello.Store, Revision: hello.Revision}
	for _, old := range r.Replacements {
		if !old.Notice.Supersedes(hello.Revision) {
			next.Replacements = append(next.Replacements, old)
		}
	}
	return next
}

// withNotice records the notice of a successor. It has to come from the store that has used the token, and must spare
// that store as it was then. So the keys on a stolen disk are not enough to make a site stand down.
func (r siteRecord) withNotice(hello relay.Hello) siteRecord {
	n := hello.Succession
	if n == nil || hello.Store != r.Store || n.Supersedes(r.Revision) {
		return r
	}
	text, _ := json.Marshal(n) // it has only plain values
	if isKnown := r.isSuperseded(n.Epoch - 1); isKnown || len(text) > pki.MaxNoticeSize {
		return r
	}
	kept := r.Replacements[max(len(r.Replacements)+1-maxReplacements, 0):]
	r.Replacements = slices.Concat(kept, []replacement{{Notice: *n, Authority: r.Authority}})
	return r
}

// refuseReplaced returns the refusal for a manager of a former store of the site, or nil for any other. It has the
// notice that names the manager, if there is one.
func (r siteRecord) refuseReplaced(c chain, hello relay.Hello) (refusal *relay.Error) {
	for _, x := range r.Replacements {
		if !x.refuses(c, hello) {
			continue
		}
		if refusal == nil {
			refusal = &relay.Error{Reason: relay.Unauthenticated,
				Message: "site " + hello.Site + " was replaced by another machine, and this store is from before that"}
		}
		if x.Notice.Node == c[0].Subject.CommonName {
			refusal.Succession = &x.Notice
		}
	}
	return refusal
}
