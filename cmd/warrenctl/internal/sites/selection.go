package sites

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
)

const (
	allSites      = "all"
	selectionHelp = "SITES is all, or names, patterns and labels with commas between them: shop-1,'depot-*' or\n" +
		"wave=pilot,region!=north. A site has to match one of the names, if there are any, and all of the labels.\n" +
		"KEY!=VALUE also matches a site without that label. site list SITES shows what is selected."
)

// selection is the argument SITES.
type selection struct {
	patterns []string
	labels   meta.Selector
}

func parseSelection(text string) (s selection, err error) {
	for term := range strings.SplitSeq(text, ",") {
		if !strings.Contains(term, "=") {
			s.patterns = append(s.patterns, term)
			continue
		}
		requirement, ok := meta.ParseRequirement(term)
		if !ok {
			return s, ctl.Usagef("cannot select sites by %q; write KEY=VALUE or KEY!=VALUE", term)
		}
		s.labels = append(s.labels, requirement)
	}
	if len(s.patterns) == 0 {
		s.patterns = []string{allSites}
	}
	return s, nil
}

func matchesName(pattern, name string) bool {
	ok, _ := path.Match(pattern, name) // an invalid pattern matches nothing
	return ok || pattern == allSites
}

func noMatch(text string) error {
	return ctl.WithHint(ctl.Usagef("no site matches %q", text), "warrenctl site list")
}

func (o *office) selectSites(ctx context.Context, text string) ([]fleet.Status, error) {
	all, err := o.relay.Sites(ctx)
	if err != nil {
		return nil, err
	}
	return selectFrom(all, text, o.login.Secret)
}

// selectFrom fails for a name, a pattern or labels that match no site.
func selectFrom(all []relay.Site, text string, secret fleet.Secret) ([]fleet.Status, error) {
	s, err := parseSelection(text)
	if err != nil {
		return nil, err
	}
	for _, pattern := range s.patterns {
		found := slices.ContainsFunc(all, func(site relay.Site) bool { return matchesName(pattern, site.Name) })
		if !found && pattern != allSites {
			return nil, noMatch(pattern)
		}
	}
	selected := []fleet.Status{}
	for _, site := range all {
		switch isNamed := slices.ContainsFunc(s.patterns, func(p string) bool { return matchesName(p, site.Name) }); {
		case !isNamed:
		case len(s.labels) > 0 && !secret.ProvesLabels(site):
			return nil, ctl.WithHint(fmt.Errorf("the labels of site %s do not come from you or a colleague", site.Name),
				"set them again: warrenctl label site/%s KEY=VALUE...", site.Name)
		case s.labels.Matches(site.Labels.Values):
			selected = append(selected, fleet.StatusOf(site))
		}
	}
	if len(selected) == 0 && len(s.labels) > 0 {
		return nil, noMatch(text)
	}
	return selected, nil
}
