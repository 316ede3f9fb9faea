package relayserver

import (
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
)

// This file exports the list of sites, in the relay's process.

// SiteCollector reads the sites at each scrape.
type SiteCollector struct{ Sites func() []relay.Site }

// Describe implements prometheus.Collector.
func (SiteCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c SiteCollector) Collect(out chan<- prometheus.Metric) {
	serving := prometheus.NewDesc("warren_relay_site_serving", "Whether a site serves; absent if that is unknown.",
		[]string{"site"}, nil)
	info := prometheus.NewDesc("warren_relay_site_info", "A site's row in the list of sites.",
		[]string{"site", "state", "verdict", "serving", "commit", "release"}, nil)
	for _, site := range c.Sites() {
		s := fleet.StatusOf(site)
		out <- prometheus.MustNewConstMetric(info, prometheus.GaugeValue, 1,
			s.Name, string(s.State), s.Verdict, string(s.Serving), commitLabel(s.Commits), strings.Join(s.Releases, ","))
		switch s.Serving {
		case fleet.Serves:
			out <- prometheus.MustNewConstMetric(serving, prometheus.GaugeValue, 1, s.Name)
		case fleet.DoesNotServe:
			out <- prometheus.MustNewConstMetric(serving, prometheus.GaugeValue, 0, s.Name)
		}
	}
}

// commitLabel names a kiosk directory only if it is all that a site follows. Each site's has a time of its own, so sites
// on the same commit could not be grouped.
func commitLabel(all []string) string {
	if len(all) > 1 {
		all = slices.DeleteFunc(slices.Clone(all), isKiosk)
	}
	return strings.Join(all, ",")
}

// isKiosk reports whether what a site has applied is its kiosk directory. A summary has only its title.
func isKiosk(id string) bool { return strings.HasPrefix(id, "the manifests of ") }
