package manifest

import (
	"cmp"
	"net/url"
	"path"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/policy/nodesettings"
)

// demand is what an object needs of nodes, and of which.
type demand struct {
	settings      []v1.NodeSetting
	constraints   v1.Constraints
	onlyNode      string
	needsAllNodes bool
}

func (d demand) selects(n *v1.Node) bool {
	return d.constraints.FirstUnmet(n) == "" && (d.onlyNode == "" || d.onlyNode == n.Metadata.Name)
}

func (d demand) runsAnywhere() bool { return len(d.constraints) == 0 && d.onlyNode == "" }

func demandOf(o meta.Object, asked []Grant) (d demand) {
	if t := v1.LiveTemplateOf(o); t != nil {
		d.settings = nodesettings.Values(v1.NodeSettings{HostPaths: hostPathsOf(t), Devices: devicesOf(t, asked)}, "")
	}
	switch o := o.(type) {
	case *v1.Service:
		d.constraints, d.needsAllNodes = o.Spec.Placement.ParseConstraints(), o.Spec.Mode == v1.Global
	case *v1.Job:
		d.constraints = o.Spec.Placement.ParseConstraints()
	case *v1.CronJob:
		d.constraints, d.onlyNode = o.Spec.JobTemplate.Placement.ParseConstraints(), o.Spec.Node
	case *v1.Volume:
		if dir := o.Spec.Backup.Directory; dir != "" {
			d = directoryOn(cmp.Or(o.Spec.Node, o.Status.Node), dir)
		}
	case *v1.BackupTarget:
		d = demandOfTarget(o.Spec.URL)
	case *v1.GitSource:
		if at, err := v1.ParseGitURL(o.Spec.URL); err == nil && at.Scheme == "file" {
			d = directoryOnManagers(at.Path)
			d.needsAllNodes = true // each may become the leader
		}
	}
	return d
}

func demandOfTarget(address string) demand {
	if path.IsAbs(address) {
		return directoryOnManagers(address)
	}
	at, err := url.Parse(address)
	if err != nil || at.Scheme != "node" || strings.Trim(at.Path, "/") == "" {
		return demand{}
	}
	return directoryOn(at.Host, at.Path)
}

// directoryOn demands a directory of one node, or of any if node is "".
func directoryOn(node, dir string) demand {
	return demand{onlyNode: node, settings: nodesettings.Values(v1.NodeSettings{HostPaths: []string{path.Clean(dir)}}, "")}
}

func directoryOnManagers(dir string) demand {
	d, managers := directoryOn("", dir), v1.Placement{Constraints: []string{"node.role == manager"}}
	d.constraints = managers.ParseConstraints()
	return d
}

// hostPathsOf leaves out the paths that are below others.
func hostPathsOf(t *v1.TaskTemplate) (tops []string) {
	var all []string
	for m := range t.AllMounts() {
		if m.HostPath != "" && !m.ReadsTimeZone() {
			all = append(all, path.Clean(m.HostPath))
		}
	}
	slices.Sort(all)
	for _, name := range all {
		if !isBelowAny(name, tops) {
			tops = append(tops, name)
		}
	}
	return tops
}

// devicesOf returns CLASS=PATH for each device but those of CDI, which need no setting.
func devicesOf(t *v1.TaskTemplate, asked []Grant) (all []string) {
	requests := slices.Clone(t.Devices)
	for _, c := range slices.Concat(t.InitContainers, t.Sidecars) {
		requests = append(requests, c.Devices...)
	}
	for _, r := range requests {
		device := r.Class + "=" + unknownPath
		if i := slices.IndexFunc(asked, func(g Grant) bool { return g.DeviceClass == r.Class }); i >= 0 {
			device = r.Class + "=" + asked[i].DevicePath
		}
		if v1.IsDeviceClass(r.Class) && !slices.Contains(all, device) {
			all = append(all, device)
		}
	}
	return all
}

// permissionsOf returns what an object needs of the cluster as a whole.
func permissionsOf(o meta.Object, asked []Grant) (all []v1.NodeSetting) {
	if ing, ok := o.(*v1.Ingress); ok {
		for _, t := range ing.Spec.TLS {
			if t.Issuer == v1.IssuerACME && t.ACME.Directory != "" {
				all = append(all, v1.NodeSetting{Name: nodesettings.ACMEDirectory, Value: t.ACME.Directory})
			}
		}
	}
	t := v1.LiveTemplateOf(o)
	if t == nil {
		return all
	}
	needed := health.NeededPermissions(t)
	for _, p := range []v1.Permission{v1.AllowPrivileged, v1.AllowHostNetwork} {
		if slices.Contains(needed, p) || slices.Contains(asked, Grant{Permission: p, LeftOutOf: o.Key()}) {
			all = append(all, v1.NodeSetting{Name: nodesettings.Allow, Value: string(p)})
		}
	}
	return all
}
