package kubernetes

import (
	"time"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// podMetadata reads the metadata of a pod. Its annotations set the fields of a Service for which a pod has none.
func (c *converter) podMetadata(w *workload, labels *map[string]string) handler {
	x := &w.service.Spec
	lan := func() *v1.LANInterface {
		if len(x.LAN) == 0 {
			x.LAN = make([]v1.LANInterface, 1)
		}
		return &x.LAN[0]
	}
	ours := fields{
		"warren.io/eviction": into(c, &x.Eviction),
		"warren.io/ipc-of":   into(c, &x.IPCOf),
		"warren.io/pid-of":   into(c, &x.PIDOf),
		"warren.io/cpuset":   into(c, &x.Resources.CPUSet),
		"warren.io/cpu-shares": func(n *yaml.Node, path string) {
			number := *n
			number.Tag, number.Style = "", 0 // an annotation has to be quoted
			into(c, &x.Resources.CPUShares)(&number, path)
		},
		"warren.io/env-templates": func(n *yaml.Node, path string) {
			x.EnvTemplates = n.Value == "true"
			if !x.EnvTemplates && n.Value != "false" {
				c.refuse(n, path, "is neither true nor false")
			}
		},
		"warren.io/update-lock": func(n *yaml.Node, path string) {
			timeout, err := time.ParseDuration(n.Value)
			if err != nil {
				c.refuse(n, path, "is not a timeout like 30m")
			}
			x.UpdateLock = &v1.UpdateLock{Timeout: new(meta.Duration(timeout))}
		},
		"warren.io/lan-address": func(n *yaml.Node, path string) { into(c, &lan().Address)(n, path) },
		"warren.io/lan-parent":  func(n *yaml.Node, path string) { into(c, &lan().Parent)(n, path) },
		"warren.io/lan-gateway": func(n *yaml.Node, path string) { into(c, &lan().Gateway)(n, path) },
		"warren.io/lan-mac":     func(n *yaml.Node, path string) { into(c, &lan().MAC)(n, path) },
	}
	if c.at.kind != "Job" && c.at.kind != "CronJob" { // only services are scraped
		for _, name := range []string{"scrape", "port", "path", "scheme"} {
			key := "prometheus.io/" + name
			ours[key] = func(n *yaml.Node, _ string) { w.service.Metadata.Annotate(key, n.Value) }
		}
	}
	known := c.metadataFields(labels)
	known["annotations"] = func(n *yaml.Node, path string) {
		for _, key := range meta.SortedKeys(ours) {
			readFirst(n, path, key, ours[key])
		}
		c.otherAnnotations(n, path, ours)
	}
	return c.nested(known)
}
