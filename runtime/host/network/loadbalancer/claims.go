package loadbalancer

import (
	"slices"
	"strings"
)

// claims are the frontends that services want. If several services publish the same port, the first one by name gets it. The zero value is empty.
type claims struct {
	frontends map[string][]frontend // by service
	claims    map[frontend][]claim  // sorted by service
}

type claim struct {
	service string
	pool    pool
}

func byService(a claim, name string) int { return strings.Compare(a.service, name) }

// set replaces the claims of a service, and adds the frontends concerned to touched.
func (c *claims) set(service string, ways map[frontend]pool, touched map[frontend]bool) {
	if c.frontends == nil {
		c.frontends, c.claims = map[string][]frontend{}, map[frontend][]claim{}
	}
	for _, f := range c.frontends[service] {
		touched[f] = true
		all := c.claims[f]
		if i, ok := slices.BinarySearchFunc(all, service, byService); ok {
			all = slices.Delete(all, i, i+1)
		}
		if c.claims[f] = all; len(all) == 0 {
			delete(c.claims, f)
		}
	}
	delete(c.frontends, service)
	for f, w := range ways {
		touched[f] = true
		i, _ := slices.BinarySearchFunc(c.claims[f], service, byService)
		c.claims[f] = slices.Insert(c.claims[f], i, claim{service, w})
		c.frontends[service] = append(c.frontends[service], f)
	}
}

// winners returns the pools of these frontends, or of all if touched is nil.
func (c *claims) winners(touched map[frontend]bool) map[frontend]pool {
	out := make(map[frontend]pool, len(touched))
	if touched == nil {
		for f, all := range c.claims {
			out[f] = all[0].pool
		}
	}
	for f := range touched {
		if all := c.claims[f]; len(all) > 0 {
			out[f] = all[0].pool
		}
	}
	return out
}
