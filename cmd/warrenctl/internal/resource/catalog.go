package resource

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

// Catalog resolves the kinds that users type. It asks the cluster for its declared kinds at most once, and never
// for the name of a built-in kind. The zero value knows only the built-in kinds.
//
// Verbs work with the stored keys and objects, see meta.CustomKey. ctl.RefName and package printer unwrap them.
type Catalog struct {
	load    func() (declarations, error)
	objects func() ([]meta.Object, error) // of all declared kinds
}

// declarations has the definitions of a cluster, and the kinds that they declare.
type declarations struct {
	definitions []*v1.CustomResourceDefinition
	kinds       meta.Kinds
}

// CatalogOf returns the catalog of the cluster that a command line selects.
func CatalogOf(p *ctl.Program, c *cli.Context) Catalog {
	return NewCatalog(c.Context, func() (*client.Store, error) { return p.Client(c) })
}

// NewCatalog returns a catalog that calls connect if it needs the cluster.
func NewCatalog(ctx context.Context, connect func() (*client.Store, error)) Catalog {
	list := func(k *meta.Kind) ([]meta.Object, error) {
		s, err := connect()
		if err != nil {
			return nil, err
		}
		return listReadable(ctx, s, k)
	}
	load := func() (declarations, error) {
		all, err := list(v1.CustomResourceDefinitionKind)
		definitions := Sorted[*v1.CustomResourceDefinition](v1.CustomResourceDefinitionKind, all)
		return declarations{definitions, ctl.Collect(definitions, DeclaredKind)}, err
	}
	objects := func() ([]meta.Object, error) { return list(v1.CustomResourceKind) }
	return Catalog{load: sync.OnceValues(load), objects: sync.OnceValues(objects)}
}

// listReadable lists those objects of a kind that the user may read. Only a login that is refused altogether is denied.
func listReadable(ctx context.Context, s *client.Store, k *meta.Kind) ([]meta.Object, error) {
	// A request is denied if all of its kinds are hidden from the user, and the Cluster never is.
	all, _, err := s.Only(k.Name, v1.ClusterKind.Name).List(ctx)
	return OfKind(k, all), err
}

// Declared returns the kinds that the cluster declares.
func (c Catalog) Declared() (meta.Kinds, error) {
	if c.load == nil {
		return nil, nil
	}
	all, err := c.load()
	return all.kinds, err
}

// Definitions returns the definitions of the cluster. The catalog must not be the zero value.
func (c Catalog) Definitions() ([]*v1.CustomResourceDefinition, error) {
	all, err := c.load()
	return all.definitions, err
}

// Definition returns the definition of a declared kind, or nil.
func (c Catalog) Definition(kind string) (*v1.CustomResourceDefinition, error) {
	if _, builtIn := v1.Kinds.ByName(kind); builtIn || c.load == nil {
		return nil, nil
	}
	all, err := c.load()
	return Named(all.definitions, v1.DefinitionKey(kind).Name), err
}

// KindOf returns the kind that a user means.
func (c Catalog) KindOf(word string) (*meta.Kind, error) {
	k, unknown := KindOf(word)
	if unknown == nil || c.load == nil || word == AllKinds || isImageKind(word) {
		return k, unknown
	}
	declared, unreachable := c.Declared()
	k, err := slices.Concat(v1.Kinds, declared).Find(word)
	if err != nil && unreachable == nil {
		k, err = slices.Concat(v1.Kinds, declared, c.formerKinds(declared)).Find(word)
	}
	isMisspelled := hasSuggestion(unknown) || meta.Suggest(word, meta.SortedKeys(KindAliases)) != ""
	switch {
	case k != nil:
		return k, nil
	case hasHint(unknown):
		return nil, unknown
	case errors.Is(unreachable, store.ErrForbidden):
		return nil, unreachable
	case unreachable != nil && !isMisspelled:
		return nil, ctl.Usagef("%w\nthe cluster may declare more kinds: %v", err, unreachable)
	}
	return nil, ctl.Usagef("%w", err)
}

// formerKinds returns the kinds whose objects have outlived their definition, waiting for their finalizers.
// They have the default plural.
func (c Catalog) formerKinds(declared meta.Kinds) (former meta.Kinds) {
	all, _ := c.objects()
	for _, o := range all {
		name := o.Key().Unwrap().Kind
		if _, known := slices.Concat(declared, former).ByName(name); !known {
			d := &v1.CustomResourceDefinition{Spec: v1.CustomResourceDefinitionSpec{KindName: name}}
			d.SetDefaults()
			former = append(former, DeclaredKind(d))
		}
	}
	return former
}

// DeclaredKind returns the names and columns that a definition declares. Its objects are CustomResources.
func DeclaredKind(d *v1.CustomResourceDefinition) *meta.Kind {
	k := *v1.CustomResourceKind
	k.Name, k.Plural, k.Short = d.Spec.KindName, d.Spec.Plural, d.Spec.ShortNames
	declared := ctl.Collect(d.Spec.Columns, func(c v1.CustomColumn) meta.Column {
		value := func(o meta.Object, _ time.Time) string { return customCell(c, o.(*v1.CustomResource)) }
		return meta.Column{Name: strings.ToUpper(c.Name), Wide: c.Wide, Value: value}
	})
	k.Columns = slices.Concat(declared, k.Columns)
	return &k
}

// customCell marks a condition that is known to be about an earlier spec.
func customCell(c v1.CustomColumn, r *v1.CustomResource) string {
	text, observed := c.Value(r), r.Status.ObservedGeneration
	isCondition := text != "" && strings.HasPrefix(c.Field, "status.conditions.")
	isBehind := observed != 0 && observed < r.Metadata.Generation
	return text + ctl.When(isCondition && isBehind, " (stale)")
}

// StoredName returns the kind under which the API has the objects of k.
func StoredName(k *meta.Kind) string { return v1.WrapKey(meta.Key{Kind: k.Name}).Kind }

// IsCustom reports whether a stored key is that of an object of a declared kind.
func IsCustom(key meta.Key) bool { return key.Kind == v1.CustomResourceKind.Name }

// PathOutline returns the fields that a path may use. It leaves open those whose content users define.
func PathOutline(k *meta.Kind) *meta.Field {
	root := v1.Outline(k)
	leaveOpen := func(f *meta.Field) { *f = meta.Field{Name: f.Name, Path: f.Path} }
	switch StoredName(k) {
	case v1.CustomResourceKind.Name:
		leaveOpen(root.Field("spec"))
		leaveOpen(root.Field("status"))
	case v1.CustomResourceDefinitionKind.Name:
		leaveOpen(root.Field("spec").Field("schema"))
	}
	return root
}

// CustomNamed returns the objects of all declared kinds that have a name, as far as the user may read them.
func CustomNamed(ctx context.Context, s *client.Store, name string) []meta.Object {
	all, _ := listReadable(ctx, s, v1.CustomResourceKind)
	return slices.DeleteFunc(all, func(o meta.Object) bool { return o.Key().Unwrap().Name != name })
}
