package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// KeepNames returns objects with the names that those from Kubernetes manifests already have in a cluster, and notes
// for the user. Under another name a workload would run twice, or find empty volumes. Names differ from those of
// Convert where an object lacks its namespace in its name, and where the Services that select a workload have changed.
// A hook that has changed gets a new name, so that it runs again.
//
// It returns an error if an object would replace one of another namespace, or if only the user can tell to which
// namespace an object of the cluster belongs.
func KeepNames(ctx context.Context, in store.Store, objects []meta.Object) (kept []meta.Object, notes []string, err error) {
	if !slices.ContainsFunc(objects, isConverted) {
		return objects, nil, nil
	}
	k, err := readCluster(ctx, in)
	if err != nil {
		return nil, nil, err
	}
	var services []*v1.Service
	var data, others []meta.Object
	renamed := map[string]*v1.Service{}
	for _, o := range objects {
		if isConverted(o) {
			o = o.Clone()
			if s, ok := o.(*v1.Service); ok {
				services, renamed[s.Metadata.Name] = append(services, s), s
			} else if groups[o.Key().Kind] != "" {
				others = append(others, o)
			} else {
				data, k.wanted[o.Key()] = append(data, o), o
			}
		}
		kept = append(kept, o)
	}
	for _, s := range services {
		k.nameService(s)
	}
	for _, s := range services { // now it is known to which namespace the users of the other objects belong
		k.renameReferences(originOf(s).namespace, &s.Spec.TaskTemplate)
		for _, key := range s.Spec.References() {
			k.checkReference(s, key)
		}
	}
	for _, s := range services {
		k.wanted[s.Key()] = s
	}
	for _, o := range others {
		k.nameOther(o, renamed)
	}
	for _, o := range data {
		k.nameData(o)
	}
	k.keepSearches(kept)
	k.keepNetworksOfJobs(kept)
	k.nameHooks(kept)
	k.skipUpgradeHooks(kept)
	k.checkUnique(kept)
	if k.failed != nil {
		return nil, nil, k.failed
	}
	return kept, k.notes, errors.Join(k.refusals...)
}

// keeper is the state of KeepNames.
type keeper struct {
	ctx      context.Context
	in       store.Store
	live     map[meta.Key]meta.Object // all services and volumes, and what else was asked for; nil if it does not exist
	byOrigin map[origin]*v1.Service
	byAlias  map[string]*v1.Service
	users    map[meta.Key][]*v1.Service
	keptData map[string]string        // the nodes with data of deleted volumes, by the names of those
	wanted   map[meta.Key]meta.Object // by the names of Convert
	notes    []string
	refusals []error
	failed   error // of the store
}

func readCluster(ctx context.Context, in store.Store) (*keeper, error) {
	k := &keeper{ctx: ctx, in: in, live: map[meta.Key]meta.Object{}, byOrigin: map[origin]*v1.Service{}, users: map[meta.Key][]*v1.Service{},
		byAlias: map[string]*v1.Service{}, keptData: map[string]string{}, wanted: map[meta.Key]meta.Object{}}
	all, _, err := store.ListRaw(ctx, in, v1.ServiceKind.Name, v1.VolumeKind.Name, v1.NodeKind.Name)
	if err != nil {
		return nil, err
	}
	for _, raw := range all {
		o, err := v1.Kinds.Decode(raw.JSON)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", raw.Key, err)
		}
		switch k.live[raw.Key] = o; o := o.(type) {
		case *v1.Service:
			k.byOrigin[originOf(o)] = o
			k.indexAliases(o)
			for _, key := range o.Spec.References() {
				k.users[key] = append(k.users[key], o)
			}
		case *v1.Node:
			for _, data := range o.Status.Kept {
				if name, _ := v1.ParseDataID(data.ID); data.Form == "" {
					k.keptData[name] = o.Metadata.Name
				}
			}
		}
	}
	return k, nil
}

// get returns an object of the cluster, or nil.
func (k *keeper) get(kind, name string) meta.Object {
	key := meta.Key{Kind: kind, Name: name}
	if o, known := k.live[key]; known || kind == v1.ServiceKind.Name || kind == v1.VolumeKind.Name || k.failed != nil {
		return o
	}
	o, err := k.in.Get(k.ctx, key)
	if err != nil {
		if o = nil; !errors.Is(err, store.ErrNotFound) {
			k.failed = err
		}
	}
	k.live[key] = o
	return o
}

// hasPlainName reports whether an object of the cluster is of a namespace, and is called without it. The shop-db that Convert has made of
// db in the namespace shop is not what the manifests there call shop-db.
func hasPlainName(o meta.Object, namespace string) bool {
	return namespaceOf(o) == namespace && (namespace == defaultNamespace || !isConverted(o))
}

// isUsedIn reports whether a service of a namespace uses an object of the cluster.
func (k *keeper) isUsedIn(namespace string, key meta.Key) bool {
	return slices.ContainsFunc(k.users[key], func(s *v1.Service) bool { return namespaceOf(s) == namespace })
}

// nameService gives a service the name that it has in the cluster.
func (k *keeper) nameService(s *v1.Service) {
	from := originOf(s)
	earlier := k.plainService(s)
	switch there := k.get(v1.ServiceKind.Name, s.Metadata.Name); {
	case there != nil && originOf(there) == from:
	case there != nil && k.byOrigin[from] != nil && originOf(there).name != "" && namespaceOf(there) == from.namespace:
		// Its Service has selected another workload so far. Under the name of that one it would run twice, and that one not at all.
		k.refusals = append(k.refusals, fmt.Errorf("%s runs as %s, and its Service %s is %s, which runs %s; to switch: warrenctl delete %[4]s",
			from, refName(k.byOrigin[from]), writtenName(s), refName(there), originOf(there)))
	case earlier != nil && hasPlainName(earlier, from.namespace):
		k.rename(s, earlier.Metadata.Name)
	case k.byOrigin[from] != nil:
		k.rename(s, k.byOrigin[from].Metadata.Name)
	case there != nil && from.namespace != defaultNamespace && namespaceOf(there) == "":
		k.refuseForeign(s, there)
	case there != nil:
		k.checkNamespace(s, there)
	case earlier == nil || namespaceOf(earlier) != "" || !resembles(earlier, s):
	case from.namespace == defaultNamespace: // only its Services have changed
		k.rename(s, earlier.Metadata.Name)
	default:
		k.ask(s, earlier)
	}
}

// plainName returns a name of Convert without its namespace.
func plainName(namespace, name string) string {
	if namespace == defaultNamespace {
		return name
	}
	return strings.TrimPrefix(name, namespace+"-")
}

// rename gives a service another name. Tasks still find it by that of the manifests.
func (k *keeper) rename(s *v1.Service, name string) {
	namespace, plain, x := originOf(s).namespace, writtenName(s), &s.Spec
	if s.Metadata.Name == name {
		return
	}
	if a := alias(namespace, plain); !slices.Contains(x.Aliases, a) && mayBeAlias(namespace, plain) {
		x.Aliases = append(x.Aliases, a)
	}
	s.Metadata.Name = name
	isOwn := func(a string) bool { return resolvesByItself(name, namespace, strings.TrimSuffix(a, "."+namespace)) }
	if i := slices.IndexFunc(x.TaskAliases, isOwn); i >= 0 {
		k.notes = append(k.notes, fmt.Sprintf("%s keeps its name, so the headless Service %s resolves to its virtual IP; its tasks are tasks.%s",
			refName(s), x.TaskAliases[i], x.TaskAliases[i]))
	}
	x.Aliases, x.TaskAliases = slices.DeleteFunc(x.Aliases, isOwn), slices.DeleteFunc(x.TaskAliases, isOwn)
}

// renameReferences makes a template refer to the names that its volumes, Secrets and Configs have in the cluster.
func (k *keeper) renameReferences(namespace string, x *v1.TaskTemplate) {
	rename := func(kind string, name *string) {
		if *name != "" {
			*name = k.dataName(namespace, kind, *name)
		}
	}
	source := func(secret, config *string) {
		rename(v1.SecretKind.Name, secret)
		rename(v1.ConfigKind.Name, config)
	}
	variables := func(env v1.Env, from []v1.EnvSource) {
		for i := range env {
			rename(v1.SecretKind.Name, &env[i].Secret)
		}
		for i := range from {
			source(&from[i].Secret, &from[i].Config)
		}
	}
	rename(v1.SecretKind.Name, &x.ImageCredentials)
	for m := range x.AllMounts() {
		rename(v1.VolumeKind.Name, &m.Volume)
		source(&m.Secret, &m.Config)
	}
	variables(x.Env, x.EnvFrom)
	for _, c := range slices.Concat(x.InitContainers, x.Sidecars) {
		variables(c.Env, c.EnvFrom)
	}
}

// dataName returns the name that a volume, Secret or Config of a namespace has in the cluster.
func (k *keeper) dataName(namespace, kind, name string) string {
	plain := plainName(namespace, name)
	if plain == name {
		return name
	}
	earlier := k.get(kind, plain)
	if earlier == nil || isConverted(earlier) && originOf(earlier).namespace == namespace {
		return name
	}
	// If several namespaces share an object, each of them goes on using it.
	if hasPlainName(earlier, namespace) || k.get(kind, name) == nil && k.isUsedIn(namespace, earlier.Key()) {
		return plain
	}
	return name
}

// nameData gives a volume, Secret or Config the name that it has in the cluster.
func (k *keeper) nameData(o meta.Object) {
	from, key := originOf(o), o.Key()
	o.Meta().Name = k.dataName(from.namespace, key.Kind, key.Name)
	if there := k.get(key.Kind, o.Meta().Name); there != nil {
		k.checkNamespace(o, there)
		k.checkForeign(o, there)
		return
	}
	if from.namespace == defaultNamespace {
		return
	}
	earlier := k.get(key.Kind, from.name)
	if earlier == nil {
		k.checkKeptData(o)
		return
	}
	users := k.users[earlier.Key()]
	isUnknown := func(s *v1.Service) bool { return namespaceOf(s) == "" && mayBeConverted(s) }
	if namespaceOf(earlier) == "" && (slices.ContainsFunc(users, isUnknown) || len(users) == 0 && key.Kind == v1.VolumeKind.Name) {
		k.ask(o, earlier)
	}
}

func (k *keeper) checkNamespace(o, there meta.Object) {
	if from, other := originOf(o), namespaceOf(there); other != "" && other != from.namespace {
		k.refusals = append(k.refusals, fmt.Errorf("%s would replace %s, which is in the namespace %s; rename one of them, or: %s",
			from, refName(there), other, markAs(there, from.namespace)))
	}
}

// checkForeign refuses a volume, Secret or Config whose name with its namespace happens to be that of something else, as db of shop is
// that of db in the Compose project shop. One that was created by hand for the namespace is in no set, and nobody else uses it.
func (k *keeper) checkForeign(o, there meta.Object) {
	namespace, key := originOf(o).namespace, there.Key()
	if namespace != defaultNamespace && namespaceOf(there) == "" && !k.isUsedIn(namespace, key) &&
		(len(k.users[key]) > 0 || there.Meta().Labels[v1.SetLabel] != "") {
		k.refuseForeign(o, there)
	}
}

func (k *keeper) refuseForeign(o, there meta.Object) {
	from := originOf(o)
	k.refusals = append(k.refusals, fmt.Errorf("%s would replace %s, which is not from a Kubernetes manifest; rename one of them, or: %s",
		from, refName(there), markAs(there, from.namespace)))
}

// checkReference refuses a user that would begin to use an object of another namespace, as b-c of a is called like c of a-b.
func (k *keeper) checkReference(user meta.Object, key meta.Key) {
	from, o := originOf(user), k.wanted[key]
	if o == nil {
		o = k.get(key.Kind, key.Name)
	}
	isSelf := func(s *v1.Service) bool { return s.Key() == user.Key() }
	if o == nil || k.isUsedIn(from.namespace, key) || slices.ContainsFunc(k.users[key], isSelf) {
		return
	}
	if other := namespaceOf(o); other != "" && other != from.namespace {
		k.refusals = append(k.refusals, fmt.Errorf("%s would use %s, which is in the namespace %s; rename one of them, or: %s",
			from, refName(o), other, markAs(o, from.namespace)))
	}
}

// checkUnique refuses objects that have got the same name.
func (k *keeper) checkUnique(all []meta.Object) {
	seen := map[meta.Key]meta.Object{}
	for _, o := range all {
		if first := seen[o.Key()]; first != nil {
			k.refusals = append(k.refusals, fmt.Errorf("two objects in the files would be %s; rename or delete one of them", refName(o)))
		}
		seen[o.Key()] = o
	}
}

func markAs(o meta.Object, namespace string) string {
	return fmt.Sprintf("warrenctl annotate --overwrite %s %s=%s", refName(o), v1.AnnotationKubernetes, namespace)
}

func refName(o meta.Object) string { return strings.ToLower(o.Key().Kind) + "/" + o.Key().Name }
