package loader

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/kubernetes"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// Release 0.2.3 left out keys of Compose files that now take effect, and named tasks in the host's network after
// themselves. This file keeps such files working in a cluster that is not ready for what they mean.

const nodeHostname = "{{.Node.Hostname}}"

// HasCorrectedServices reports whether release 0.2.3 converted a service differently.
func (r *Result) HasCorrectedServices() bool {
	return len(r.input.correctedProjects) > 0 || slices.ContainsFunc(r.Objects(), isPodNamedAfterNode)
}

func isPodNamedAfterNode(o meta.Object) bool {
	s, ok := o.(*v1.Service)
	return ok && s.Metadata.Annotations[v1.AnnotationKubernetes] != "" && s.Spec.Hostname == nodeHostname
}

// ReloadUncorrected repeats the Load that has returned r, and converts services as release 0.2.3 did.
func (r *Result) ReloadUncorrected(ctx context.Context) (*Result, error) {
	earlier := *r
	earlier.input.options.uncorrected = true
	return earlier.Reload(ctx, slices.Clone)
}

// FitTo takes the services from the uncorrected result that a cluster cannot or must not change yet, and leaves out
// what it does not permit. It warns of each. If nobody has asked to apply the files again, submitted are the objects
// that they gave before. The cluster may have others, as after a rollback.
func (r *Result) FitTo(ctx context.Context, in store.Store, uncorrected *Result, submitted []meta.Object) error {
	c, err := readCluster(ctx, in, r.Objects())
	if err != nil {
		return err
	}
	named, _, err := kubernetes.KeepNames(ctx, in, uncorrected.Objects())
	if err != nil {
		return err
	}
	index := map[meta.Key]int{}
	for i, d := range uncorrected.Documents {
		index[d.Object.Key()] = i
	}
	warnings, err := r.keepUploads(ctx, in, c, uncorrected, submitted)
	if err != nil {
		return err
	}
	warnings = append(warnings, r.dropOwners(c, uncorrected, submitted)...)
	needed := map[meta.Key]bool{}
	for _, d := range r.Documents {
		now, isService := d.Object.(*v1.Service)
		i, known := index[d.Object.Key()]
		if !isService || !known {
			continue
		}
		earlier, stored := uncorrected.Documents[i].Object.(*v1.Service), c.services[named[i].Key()]
		warnings = append(warnings, r.dropForbidden(d, earlier, stored, c.allowed)...)
		warnings = append(warnings, r.keepOnBridge(d, earlier, c, submitted)...)
		warnings = append(warnings, keepOnIPv4(d, earlier, c, submitted)...)
		warnings = append(warnings, dropDockerLabels(d, c, submitted)...)
		if sameTemplate(now, earlier) {
			continue
		}
		isEarlier := func(o meta.Object) bool { return r.wasMadeFrom(o, named[i].(*v1.Service)) }
		runsEarlier := stored != nil && isEarlier(stored)
		runsCorrected := stored != nil && r.wasMadeFrom(stored, now)
		usesNewFields := stored != nil && len(v1.UnsupportedFields(stored, "0.2.3")) > 0
		var until string
		switch {
		case runsEarlier && now.Spec.Hostname != earlier.Spec.Hostname:
			until = "it changes, since it may keep data under its host name, which then becomes the node's; " +
				"to keep that data, write the present one as hostname"
		case c.oldNode != "" && !usesNewFields && !runsCorrected:
			until = "it is applied again after the upgrade of node " + c.oldNode
		case slices.ContainsFunc(submitted, isEarlier):
			until = "a file is saved again"
		default:
			continue
		}
		*now = *earlier
		for _, key := range now.Spec.References() {
			needed[key] = true
		}
		warnings = append(warnings, problem(d.File, d.Line,
			"service %s runs as under release 0.2.3 until %s: warrenctl help upgrade", now.Metadata.Name, until))
	}
	r.addMissing(uncorrected.Documents, needed)
	r.Warnings = append(warnings, r.Warnings...) // a status shows only the first ones
	return nil
}

// addMissing adds the needed documents that r lacks.
func (r *Result) addMissing(from []manifest.Document, needed map[meta.Key]bool) {
	for _, d := range r.Documents {
		delete(needed, d.Object.Key())
	}
	missing := slices.DeleteFunc(slices.Clone(from), func(d manifest.Document) bool { return !needed[d.Object.Key()] })
	r.Documents = append(missing, r.Documents...)
}

// dropForbidden leaves out the fields that release 0.2.3 left out, too, if the cluster would now refuse the files for
// them. A service that has a field already keeps it, since withdrawing a permission replaces no task.
func (r *Result) dropForbidden(d manifest.Document, earlier, stored *v1.Service, allowed []v1.Permission) (warnings []manifest.Problem) {
	now := d.Object.(*v1.Service)
	x, was, has := &now.Spec, &earlier.Spec, &cmp.Or(stored, earlier).Spec
	forbids := func(field string, p v1.Permission, isSet func(*v1.ServiceSpec) bool) bool {
		isNew := isSet(x) && !isSet(was) && !isSet(has)
		if !isNew || slices.Contains(allowed, p) {
			return false
		}
		w := problem(d.File, d.Line, "%s of service %s is left out, since the cluster does not allow it; an administrator can: "+
			"warrenctl cluster set allow=%s; then apply again", field, now.Metadata.Name, p)
		w.Asks = manifest.Grant{Permission: p, LeftOutOf: now.Key()}
		for _, project := range r.input.correctedProjects {
			if file, line := project.PlaceOfField(now.Metadata.Name, field); file != "" {
				w.File, w.Line = file, line
			}
		}
		warnings = append(warnings, w)
		return true
	}
	if forbids("hostIPC", v1.AllowPrivileged, func(s *v1.ServiceSpec) bool { return s.HostIPC }) {
		x.HostIPC, x.ShmSize = false, was.ShmSize
	}
	if forbids("hostPID", v1.AllowPrivileged, func(s *v1.ServiceSpec) bool { return s.HostPID }) {
		x.HostPID = false
	}
	if forbids("deviceCgroupRules", v1.AllowPrivileged, func(s *v1.ServiceSpec) bool { return len(s.DeviceCgroupRules) > 0 }) {
		x.DeviceCgroupRules = nil
	}
	if forbids("lan", v1.AllowHostNetwork, func(s *v1.ServiceSpec) bool { return len(s.LAN) > 0 }) {
		x.LAN = nil
	}
	return warnings
}

// wasMadeFrom reports whether an applied object is a loaded service, with the same template. Images change on the way:
// kiosks and bundles add digests, and warrenctl keeps the names of release 0.2.
func (r *Result) wasMadeFrom(applied meta.Object, loaded *v1.Service) bool {
	if applied.Key() != loaded.Key() {
		return false
	}
	s := applied.Clone().(*v1.Service)
	if r.Project != nil && r.Project.FormerImages[s.Metadata.Name] == s.Spec.Image {
		s.Spec.Image = loaded.Spec.Image
	}
	unhide(&s.Spec.TaskTemplate, &loaded.Spec.TaskTemplate)
	has, written := imagesOf(s), imagesOf(loaded)
	for i := range min(len(has), len(written)) {
		if strings.HasPrefix(*has[i], *written[i]+"@") {
			*has[i] = *written[i]
		}
	}
	return sameTemplate(s, loaded)
}

func imagesOf(s *v1.Service) []*string {
	images := []*string{&s.Spec.Image}
	for _, containers := range [][]v1.Container{s.Spec.InitContainers, s.Spec.Sidecars} {
		for i := range containers {
			images = append(images, &containers[i].Image)
		}
	}
	return images
}

// sameTemplate reports whether two services run the same tasks.
func sameTemplate(a, b *v1.Service) bool {
	hash := func(s *v1.Service) string {
		s = meta.CloneOf(s)
		s.SetDefaults()
		s.Metadata.Annotations = nil // a restart is no change of the file
		return v1.TemplateHash(s)
	}
	return hash(a) == hash(b)
}

// clusterState is what FitTo knows about a cluster.
type clusterState struct {
	services map[meta.Key]*v1.Service
	nodes    []*v1.Node
	allowed  []v1.Permission
	oldNode  string // runs release 0.2.3 or an earlier one, or can go back to it
}

// readCluster reads a cluster to which some objects are about to be applied.
func readCluster(ctx context.Context, in store.Store, applied []meta.Object) (clusterState, error) {
	c := clusterState{services: map[meta.Key]*v1.Service{}}
	all, _, err := store.ListRaw(ctx, in, v1.ServiceKind.Name, v1.NodeKind.Name, v1.ClusterKind.Name)
	if err != nil {
		return c, err
	}
	for _, raw := range all {
		o, err := v1.Kinds.Decode(raw.JSON)
		if err != nil {
			return c, fmt.Errorf("read %s: %w", raw.Key, err)
		}
		switch o := o.(type) {
		case *v1.Service:
			c.services[o.Key()] = o
		case *v1.Cluster:
			c.allowed = o.Spec.Allow
		case *v1.Node:
			c.nodes = append(c.nodes, o)
			if o.Status.Version != "" && !meta.Supports(v1.EffectiveRelease(o), "Since 0.2.4.") {
				c.oldNode = o.Metadata.Name
			}
		}
	}
	for _, o := range applied {
		if cluster, ok := o.(*v1.Cluster); ok {
			c.allowed = cluster.Spec.Allow
		}
	}
	return c, nil
}

// hasOldNodes reports whether a workload has to run on nodes that fill in neither checks nor the name of a program, or had to
// when its files were last applied.
func (d *deployed) hasOldNodes(o meta.Object) bool {
	if t := d.before(o); t != nil {
		return !t.HasPrivateChecks() && !slices.ContainsFunc(containersOf(t), func(c container) bool {
			return c.program() != nil && v1.RefersToPrivate(*c.program())
		})
	}
	sample := meta.New[v1.Service]("sample")
	sample.Spec.Readiness = &v1.Readiness{Exec: &v1.ExecCheck{Command: []string{"$(" + v1.PrivateVariable(1) + ")"}}}
	return slices.ContainsFunc(d.list(v1.NodeKind.Name), func(o meta.Object) bool {
		n := o.(*v1.Node)
		return n.Status.Version != "" && len(v1.UnsupportedFields(sample, v1.EffectiveRelease(n))) > 0
	})
}
