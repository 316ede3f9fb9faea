package projects

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// derived is what an Index computes when it is first asked.
type derived struct {
	users  func() map[meta.Key][]meta.Key // by the object that they refer to
	known  func() map[string]bool         // the names of projects
	stacks func() *Index
}

func (x *Index) invalidate() {
	x.derived = &derived{sync.OnceValue(x.findUsers), sync.OnceValue(x.findProjects), sync.OnceValue(x.findStacks)}
}

// derive returns the project of an object that has none on record.
func (x *Index) derive(o meta.Object) string {
	if project := Declared(o); project != "" {
		return project
	}
	set := o.Meta().Labels[v1.SetLabel]
	inSet := func(keys []meta.Key) (found []meta.Object) {
		for _, k := range keys {
			if other := x.objects[k]; other != nil && other.Meta().Labels[v1.SetLabel] == set {
				found = append(found, other)
			}
		}
		return found
	}
	switch o := o.(type) {
	case *v1.GitSource:
		return v1.GitSetPrefix + o.Metadata.Name
	case *v1.Service:
		// One that shares a network has no search domain.
		if owner := inSet([]meta.Key{key(v1.ServiceKind, o.Spec.NetworkOf)}); set != "" && owner != nil {
			return cmp.Or(x.recorded(owner[0]), Declared(owner[0]), set)
		}
		return set
	case *v1.Ingress:
		isOther := func(k meta.Key) bool { return k.Kind != v1.ServiceKind.Name }
		if set == "" {
			return x.ifNamedAfter(o, x.common(x.find(slices.DeleteFunc(References(o), isOther))))
		}
		return cmp.Or(x.common(inSet(slices.DeleteFunc(References(o), isOther))), set)
	case *v1.Volume:
		if project := x.ofOrigin(o); project != "" {
			return project
		}
	case *v1.Secret, *v1.Config:
	default:
		return set
	}
	users := slices.DeleteFunc(slices.Clone(x.derived.users()[o.Key()]), func(k meta.Key) bool { return k.Kind == o.Key().Kind })
	if set == "" {
		return x.ifNamedAfter(o, x.common(x.find(users)))
	}
	return cmp.Or(x.common(inSet(users)), set)
}

// SameOrigin reports whether two states of an object agree in all that derive looks at. Such an update gives no object
// a project.
func SameOrigin(a, b meta.Object) bool {
	if changesOnlyStatus(a, b) {
		return true
	}
	return ancestryOf(a) == ancestryOf(b) && slices.Equal(References(a), References(b))
}

// ancestry is what tells the project of an object, apart from its references.
type ancestry struct {
	recorded, declared, set, networkOf string
	whole, origin                      meta.Key
}

func ancestryOf(o meta.Object) ancestry {
	a := ancestry{recorded: Recorded(o), declared: Declared(o), set: o.Meta().Labels[v1.SetLabel]}
	if whole, isPart := wholeOf(o); isPart {
		a.whole = whole
	}
	switch o := o.(type) {
	case *v1.Service:
		a.networkOf = o.Spec.NetworkOf
	case *v1.Volume:
		a.origin = originOf(o)
	}
	return a
}

// ifNamedAfter keeps a project from getting an object that it merely uses, like the password of a mail server.
func (x *Index) ifNamedAfter(o meta.Object, project string) string {
	if project == "" || !IsNamedAfter(o.Key().Name, project) {
		return ""
	}
	return project
}

// ofOrigin returns the project of a volume that Warren has made for a replica or an image.
func (x *Index) ofOrigin(v *v1.Volume) string {
	origin := originOf(v)
	if origin.Kind != v1.VolumeKind.Name {
		return x.OfKey(origin)
	}
	first, exists := x.objects[origin].(*v1.Volume)
	if !exists {
		first = meta.New[v1.Volume](origin.Name)
	}
	if isCopy := first.Spec.SlotOf != "" || first.Metadata.Annotations[annotationAnonymousOf] != ""; isCopy {
		return "" // which could lead in a circle
	}
	return x.Of(first)
}

// originOf returns the service or the volume for which Warren has made a volume, or the zero key.
func originOf(v *v1.Volume) meta.Key {
	if service := v.Metadata.Annotations[v1.AnnotationImageVolumeOf]; service != "" {
		return key(v1.ServiceKind, service)
	}
	if name := cmp.Or(v.Spec.SlotOf, v.Metadata.Annotations[annotationAnonymousOf]); name != "" {
		return key(v1.VolumeKind, name)
	}
	return meta.Key{}
}

const annotationAnonymousOf = "warren.io/anonymous-volume-of"

// Declared returns the Compose project or the Kubernetes namespace that an object says it comes from, or "".
func Declared(o meta.Object) string {
	annotations := o.Meta().Annotations
	project := annotations["warren.io/compose-project"]
	if t := v1.TemplateOf(o); t != nil && annotations[v1.AnnotationCompose] != "" && len(t.DNS.Searches) > 0 {
		if name, ok := strings.CutSuffix(t.DNS.Searches[0], ".warren"); ok {
			project = name
		}
	}
	if namespace, _, ok := strings.Cut(annotations[v1.AnnotationKubernetes], "/"); ok && namespace != "default" {
		project = namespace
	}
	if meta.CheckName(project) != "" {
		return ""
	}
	return project
}

func (x *Index) find(keys []meta.Key) (found []meta.Object) {
	for _, k := range keys {
		if o := x.objects[k]; o != nil {
			found = append(found, o)
		}
	}
	return found
}

func (x *Index) findUsers() map[meta.Key][]meta.Key {
	users := map[meta.Key][]meta.Key{}
	for k, o := range x.objects {
		for _, used := range References(o) {
			users[used] = append(users[used], k)
		}
	}
	return users
}

// References returns the objects that an object names. They need not exist.
func References(o meta.Object) (keys []meta.Key) {
	add := func(kind *meta.Kind, names ...string) {
		for _, name := range names {
			if name != "" {
				keys = append(keys, key(kind, name))
			}
		}
	}
	if t := v1.TemplateOf(o); t != nil {
		keys, _ = t.Sources()
		for m := range t.AllMounts() {
			add(v1.VolumeKind, m.Volume)
		}
		add(v1.ServiceKind, t.NetworkOf, t.IPCOf, t.PIDOf)
		for _, d := range fieldsOf(o).dependsOn {
			add(v1.ServiceKind, d.Service)
			add(v1.JobKind, d.Job)
		}
	}
	switch o := o.(type) {
	case *v1.Ingress:
		for _, r := range o.Spec.Rules {
			add(v1.ServiceKind, r.Service)
			if r.ForwardAuth != nil {
				add(v1.ServiceKind, r.ForwardAuth.Service)
			}
			if r.BasicAuth != nil {
				add(v1.SecretKind, r.BasicAuth.Secret)
			}
		}
		for _, t := range o.Spec.TLS {
			add(v1.SecretKind, t.Secret, t.ACME.Secret)
		}
	case *v1.Volume:
		add(v1.SecretKind, o.Spec.Credentials, o.Spec.Backup.Passphrase.Secret)
	case *v1.GitSource:
		add(v1.SecretKind, o.Spec.Credentials, o.Spec.Decryption.Secret)
		add(v1.ConfigKind, o.Spec.Substitute...)
	}
	return keys
}

// workloadFields are those that all workloads have outside their template.
type workloadFields struct {
	networks  *[]string
	dependsOn []v1.Dependency
}

func fieldsOf(o meta.Object) workloadFields {
	switch o := o.(type) {
	case *v1.Service:
		return workloadFields{&o.Spec.Networks, o.Spec.DependsOn}
	case *v1.Job:
		return workloadFields{&o.Spec.Networks, o.Spec.DependsOn}
	case *v1.CronJob:
		return workloadFields{&o.Spec.JobTemplate.Networks, o.Spec.JobTemplate.DependsOn}
	}
	return workloadFields{}
}

// OfWritten is Of in an index that has only the objects of one commit. It returns "" where other objects may decide.
func (x *Index) OfWritten(o meta.Object) string {
	project, t := x.Of(o), v1.TemplateOf(o)
	needsNoOther := Declared(o) != "" || t != nil && t.NetworkOf == ""
	isNamed := o.Meta().Labels[v1.SetLabel] != "" && IsNamedAfter(o.Key().Name, project)
	if needsNoOther || isNamed {
		return project
	}
	return ""
}

// NeedsRecord reports whether an object of Kinds has no record, and may belong to a project.
func NeedsRecord(o meta.Object) bool {
	if _, isPart := wholeOf(o); isPart || Recorded(o) != "" || !o.Meta().Deleted.IsZero() {
		return false
	}
	return v1.TemplateOf(o) == nil || o.Meta().Labels[v1.SetLabel] != "" || Declared(o) != ""
}
