package manifest

import (
	"context"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest/customkinds"
	"warren.io/warren/runtime/store"
)

// fieldLines has the lines of a custom object's fields, since its schema may be in another file or in the cluster.
type fieldLines struct {
	file   string
	before int
	places map[string]place
}

// locate gives a problem of the document's object its place.
func (d Document) locate(p meta.Problem) Problem {
	line := d.Line
	if l := d.lines; l != nil && l.file == d.File { // a patched document was read from a text that is in no file
		line = l.before + find(l.places, p.Path).line
	}
	return Problem{File: d.File, Line: line, Object: nameOf(d.Object), Problem: p}
}

// CheckSchemas returns the mistakes in those custom objects whose definition is among the documents.
func CheckSchemas(docs []Document) (problems []Problem) {
	definitions := map[meta.Key]meta.Object{}
	for _, d := range docs {
		if definition, ok := d.Object.(*v1.CustomResourceDefinition); ok {
			definitions[definition.Key()] = definition
		}
	}
	checker := customkinds.NewChecker(func(key meta.Key) meta.Object { return definitions[key] })
	for _, d := range docs {
		if definitions[customkinds.DefinitionOf(d.Object.Key())] == nil {
			continue
		}
		for _, p := range checker.Check(nil, d.Object) {
			problems = append(problems, d.locate(p))
		}
	}
	return problems
}

// withSchemaDefaults gives custom objects the defaults that admission would, so that these do not count as changes.
// A caller who may not read the definitions gets the objects as they are.
func withSchemaDefaults(ctx context.Context, in store.Store, objects []meta.Object) []meta.Object {
	var definitions []store.Op
	for _, o := range objects {
		if _, ok := o.(*v1.CustomResourceDefinition); ok {
			definitions = append(definitions, store.CreateOp(o))
		}
	}
	checker, out := customkinds.NewStoreChecker(ctx, in, definitions), make([]meta.Object, len(objects))
	for i, o := range objects {
		out[i] = checker.WithDefaults(o)
	}
	return out
}

// checkSchemas finds what admission would say about custom objects, but with their places in the documents.
func (p Plan) checkSchemas(ctx context.Context, in store.Store, docs []Document) error {
	checker := customkinds.NewStoreChecker(ctx, in, p.ops())
	var mistakes Problems
	for _, step := range p.Steps {
		problems := checker.Check(step.From, step.To)
		if len(problems) == 0 || checker.Err() != nil { // the caller may not read definitions; admission can
			continue
		}
		i := slices.IndexFunc(docs, func(d Document) bool { return d.Object.Key() == step.Key })
		if i < 0 {
			return &store.InvalidError{Key: step.Key, Problems: meta.Problems{List: problems}}
		}
		for _, problem := range problems {
			mistakes.add(docs[i].locate(problem))
		}
	}
	return mistakes.err()
}

// keepDefinitions drops the steps that would prune a definition whose kind still has objects afterwards.
// Admission would refuse them, and with them every later revision and rollback of the set.
func keepDefinitions(steps []Step, all []meta.Object, wanted map[meta.Key]bool) []Step {
	deleted, used := map[meta.Key]bool{}, map[meta.Key]bool{}
	for _, s := range steps {
		deleted[s.Key] = s.Action == Deleted
	}
	use := func(key meta.Key) {
		if key.Kind == v1.CustomResourceKind.Name && !deleted[key] {
			used[customkinds.DefinitionOf(key)] = true
		}
	}
	for key := range wanted {
		use(key)
	}
	for _, o := range all {
		if o.Meta().Deleted.IsZero() {
			use(o.Key())
		}
	}
	return slices.DeleteFunc(steps, func(s Step) bool { return s.Action == Deleted && used[s.Key] })
}

// keptDefinitions finds the definitions that keepDefinitions has spared.
func (c *checker) keptDefinitions(o Options) {
	if !o.Prune {
		return
	}
	for _, d := range c.unplanned(v1.CustomResourceDefinitionKind) {
		if d.Meta().Labels[SetLabel] == o.Set {
			c.addAbout(DefinitionKept, d.Key(), "is not pruned while its kind has objects")
		}
	}
}

// stricterSchema finds the objects that do not fit a changed definition.
func (c *checker) stricterSchema(step Step) {
	if _, ok := step.From.(*v1.CustomResourceDefinition); !ok {
		return
	}
	checker := customkinds.NewChecker(func(meta.Key) meta.Object { return step.To })
	var misfits []string
	for _, o := range c.before(v1.CustomResourceKind) {
		if c.plans(o.Key()) || customkinds.DefinitionOf(o.Key()) != step.Key {
			continue
		}
		if problems := checker.Check(nil, o); len(problems) > 0 {
			misfits = append(misfits, refName(o.Key())+" ("+problems[0].Path+")")
		}
	}
	if len(misfits) > 0 {
		c.addAbout(SchemaMismatch, step.Key, "these objects stay, but the next change of their spec has to fit the new schema: %s",
			Enumerate(misfits))
	}
}

// DeclaredSchema returns the JSON Schema for manifests of a declared kind.
func DeclaredSchema(d *v1.CustomResourceDefinition) map[string]any {
	return customkinds.DocumentSchema(d)
}
