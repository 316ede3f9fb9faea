package bounds

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// noVersion is older than any version of a Secret or Config.
const noVersion = 1

// Pin returns a source with the version that a node has for it, so that no later one takes its place.
func Pin(s v1.Source, delivered []*v1.Delivery) v1.Source {
	if d := v1.DeliveryFor(s, delivered); d != nil {
		s.Version = d.Spec.Source.Version
	}
	s.Version = max(s.Version, noVersion)
	return s
}

// Withheld returns the sources in the binding of a CronJob of which its node's runs get no further versions: all if it
// lacks a grant, and otherwise those that only runs of an earlier template have.
func Withheld(tx *control.Tx, c *v1.CronJob) []v1.Source {
	b, sources := Of(tx, c), c.Status.Binding.Sources
	if b == nil {
		return nil
	}
	if b.Lacking() != "" {
		return sources
	}
	template := v1.TemplateOf(c)
	keys, _ := template.Sources()
	return slices.DeleteFunc(slices.Clone(sources), func(s v1.Source) bool {
		isLogin := func(share v1.VolumeShare) bool {
			_, isMounted := template.Volumes()[share.Volume]
			return isMounted && s.Kind == v1.SecretKind.Name && share.Share.Credentials == s.Name
		}
		return slices.Contains(keys, s.Key()) || slices.ContainsFunc(c.Status.Binding.Shares, isLogin)
	})
}
