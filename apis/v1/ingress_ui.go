package v1

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// IngressUI makes a rule serve the page of warrenctl ui.
type IngressUI struct {
	// Relay is the public token of a site relay, as warrenctl site invite --sso prints it. The page then shows the
	// sites of that relay. Default: it shows this cluster.
	Relay string `json:"relay,omitempty"`
}

// UIHost returns the host at which an Ingress serves the page of warrenctl ui, or "" if it does not.
func (s *IngressSpec) UIHost() string {
	for _, r := range s.Rules {
		if r.UI != nil {
			return r.Host
		}
	}
	return ""
}

// onlyManagers is the constraint that keeps the page and its key from workers.
const onlyManagers = "node.role == manager"

func (s *IngressSpec) defaultUI() {
	if s.UIHost() != "" && !slices.Contains(s.Nodes.Constraints, onlyManagers) {
		s.Nodes.Constraints = append(slices.Clip(s.Nodes.Constraints), onlyManagers)
	}
}

// checkUI leaves nothing between the browser and the page, since the browser keeps a user's key for that origin.
func (s *IngressSpec) checkUI(p *meta.Problems, at string) {
	i := slices.IndexFunc(s.Rules, func(r IngressRule) bool { return r.UI != nil })
	if i < 0 {
		return
	}
	r, here := s.Rules[i], at+".rules"+index(i)
	if len(s.Rules) > 1 {
		p.Add(here+".ui", "needs an Ingress of its own; move the other rules to another one")
	}
	if r.Host == "" || strings.HasPrefix(r.Host, "*") {
		p.Add(here+".host", "must be one name or address with ui, like warren.example.org")
	}
	plain := IngressRule{Host: r.Host, Path: "/", PathType: PathPrefix, Protocol: BackendHTTP, UI: r.UI, Allow: r.Allow}
	if r != plain {
		p.Add(here, "can have only host and allow beside ui, which takes the whole host")
	}
	if r.UI.Relay != "" && !relayTokenForm().MatchString(r.UI.Relay) {
		p.Add(here+".ui.relay", "is not the public token of a relay; warrenctl ui --publish HOST --sites fills it in")
	}
	if len(s.TLS) == 0 {
		p.Add(at+".tls", "is required with ui, like [{issuer: Internal}]")
	}
	if s.AllowHTTP {
		p.Add(at+".allowHTTP", "cannot be set with ui, which is served only over HTTPS")
	}
}

var relayTokenForm = meta.Pattern(`^warrensso1\.[!-~]{1,500}$`)

// hostClaims returns the hosts that an Ingress names. All Ingresses share them, except that of a page.
func (s *IngressSpec) hostClaims() (all []meta.Claim) {
	seen, page := map[string]bool{"": true}, s.UIHost()
	claim := func(at, host string) {
		if !seen[host] {
			seen[host], all = true, append(all, meta.Claim{At: at, What: "the host " + host, Shared: host != page})
		}
	}
	for i, r := range s.Rules {
		claim("spec.rules"+index(i), r.Host)
	}
	for i, t := range s.TLS {
		for _, host := range t.Hosts {
			claim("spec.tls"+index(i), host)
		}
	}
	return all
}

// uiRank puts an Ingress with a page before all others.
func uiRank(i *Ingress) int {
	if i.Spec.UIHost() != "" {
		return 0
	}
	return 1
}
