package v1

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// CustomResourceDefinition declares a kind. Its name is the kind in lower case.
type CustomResourceDefinition = meta.Resource[CustomResourceDefinitionSpec, CustomResourceDefinitionStatus]

// CustomResourceDefinitionKind describes the kind CustomResourceDefinition.
var CustomResourceDefinitionKind = meta.Define[CustomResourceDefinitionSpec, CustomResourceDefinitionStatus](meta.Kind{
	Short: []string{"crd", "crds"}, UserWrites: true, CheckImmutable: definitionFixed, Claims: definitionClaims,
	Columns: []meta.Column{
		column("KIND", func(d *CustomResourceDefinition, _ time.Time) string { return d.Spec.KindName }),
		column("PLURAL", func(d *CustomResourceDefinition, _ time.Time) string { return d.Spec.Plural }),
		column("AGE", func(d *CustomResourceDefinition, now time.Time) string { return Age(d.Metadata.Created, now) }),
	},
})

// CustomResourceDefinitionSpec is written by admins.
type CustomResourceDefinitionSpec struct {
	// KindName is a name such as Camera.
	KindName string `json:"kind"`
	// Plural defaults to the name plus "s".
	Plural string `json:"plural,omitempty"`
	// ShortNames are abbreviations for warrenctl.
	ShortNames []string `json:"shortNames,omitempty"`
	// Schema is the JSON Schema of the objects' spec.
	Schema JSONObject `json:"schema"`
	// Columns are shown by warrenctl get.
	Columns []CustomColumn `json:"columns,omitempty"`
}

// CustomColumn is a column of a declared kind.
type CustomColumn struct {
	// Name is the heading.
	Name string `json:"name"`
	// Field is a path such as spec.url or status.conditions.Ready.
	Field string `json:"field"`
	// Wide hides it without -o wide.
	Wide bool `json:"wide,omitempty"`
}

// CustomResourceDefinitionStatus is empty.
type CustomResourceDefinitionStatus struct{}

const maxCustomColumns = 10

var (
	kindNamePattern    = meta.Pattern(`^[A-Z][A-Za-z0-9]{0,39}$`)
	kindAliasPattern   = meta.Pattern(`^[a-z][a-z0-9]{0,62}$`)
	columnNamePattern  = meta.Pattern(`^[A-Za-z][-_A-Za-z0-9]{0,29}$`)
	columnFieldPattern = meta.Pattern(`^(spec|status)(\.[-_A-Za-z0-9]+)+$`)
)

// DefinitionKey returns the key of the CustomResourceDefinition that declares a kind.
func DefinitionKey(kind string) meta.Key {
	return meta.Key{Kind: CustomResourceDefinitionKind.Name, Name: strings.ToLower(kind)}
}

// Kind implements meta.Spec.
func (*CustomResourceDefinitionSpec) Kind() string { return "CustomResourceDefinition" }

// Default implements meta.Spec.
func (s *CustomResourceDefinitionSpec) Default() {
	if s.Plural == "" && kindNamePattern().MatchString(s.KindName) {
		s.Plural = strings.ToLower(s.KindName) + "s"
	}
}

// FieldHints implements meta.FieldHinter.
func (*CustomResourceDefinitionSpec) FieldHints() map[string]string {
	return map[string]string{"names": "kind", "versions": "schema", "additionalPrinterColumns": "columns"}
}

// FieldHints implements meta.FieldHinter.
func (*CustomColumn) FieldHints() map[string]string {
	return map[string]string{"jsonPath": "field", "path": "field"}
}

// CheckMetadata implements meta.MetadataChecker.
func (s *CustomResourceDefinitionSpec) CheckMetadata(p *meta.Problems, m *meta.Metadata) {
	if want := strings.ToLower(s.KindName); m.Name != want && kindNamePattern().MatchString(s.KindName) {
		p.Add("metadata.name", "must be %q, the kind in lower case", want)
	}
}

// Validate implements meta.Spec. The content of the schema is checked by the API, and when a manifest is read.
func (s *CustomResourceDefinitionSpec) Validate(p *meta.Problems, at string) {
	checkKindName(p, at+".kind", s.KindName)
	if isReservedKind(s.KindName) {
		p.Add(at+".kind", "%q is taken by Warren; choose another name", s.KindName)
	} else if s.Plural != "" {
		checkKindAlias(p, at+".plural", s.Plural)
	}
	for i, name := range s.ShortNames {
		checkKindAlias(p, fmt.Sprintf("%s.shortNames[%d]", at, i), name)
	}
	if s.Schema == (JSONObject{}) {
		p.Add(at+".schema", "is required, like {type: object, properties: {url: {type: string}}}")
	}
	s.validateColumns(p, at+".columns")
}

func (s *CustomResourceDefinitionSpec) validateColumns(p *meta.Problems, at string) {
	if len(s.Columns) > maxCustomColumns {
		p.Add(at, "has %d entries; at most %d are allowed", len(s.Columns), maxCustomColumns)
		return
	}
	headings := []string{"NAME", "AGE"}
	for i, c := range s.Columns {
		at, heading := fmt.Sprintf("%s[%d]", at, i), strings.ToUpper(c.Name)
		if !columnNamePattern().MatchString(c.Name) {
			p.Add(at+".name", "%q is not valid; use up to 30 letters, digits, '-' and '_', beginning with a letter", c.Name)
		} else if slices.Contains(headings, heading) {
			p.Add(at+".name", "the table already has a column %s", heading)
		}
		headings = append(headings, heading)
		if !columnFieldPattern().MatchString(c.Field) {
			p.Add(at+".field", "%q is not valid; write a path like spec.url, status.model or status.conditions.Ready", c.Field)
		}
	}
}

func checkKindName(p *meta.Problems, at, kind string) {
	if kind == "" {
		p.Add(at, "is required")
	} else if !kindNamePattern().MatchString(kind) {
		p.Add(at, "%q is not a valid kind; use up to 40 letters and digits, beginning with a capital, like Camera", kind)
	}
}

func checkKindAlias(p *meta.Problems, at, word string) {
	if !kindAliasPattern().MatchString(word) {
		p.Add(at, "%q is not valid; use up to 63 lower-case letters and digits, beginning with a letter", word)
	} else if isReservedKind(word) {
		p.Add(at, "%q is taken by Warren; choose another name", word)
	}
}

// reservedWords are no kinds, but manifests or warrenctl accept them in place of one.
var reservedWords = strings.Fields(`all list image images site sites container containers pod pods po
	deployment deployments deploy daemonset daemonsets ds statefulset statefulsets sts replicaset replicasets rs
	persistentvolume persistentvolumes pv persistentvolumeclaim persistentvolumeclaims pvc configmaps`)

// isReservedKind reports whether a word already has a meaning where people name a kind.
func isReservedKind(word string) bool {
	_, err := Kinds.Find(word)
	return err == nil || slices.Contains(reservedWords, strings.ToLower(word))
}

// definitionClaims keeps one word from naming two kinds.
func definitionClaims(o meta.Object) []meta.Claim {
	d := o.(*CustomResourceDefinition)
	claim := func(at, word string) meta.Claim { return meta.Claim{At: at, What: "the kind name " + word} }
	claims := []meta.Claim{claim("spec.kind", d.Metadata.Name), claim("spec.plural", d.Spec.Plural)}
	for _, name := range d.Spec.ShortNames {
		claims = append(claims, claim("spec.shortNames", name))
	}
	return claims
}

func definitionFixed(old, new meta.Object, p *meta.Problems) {
	if was := old.(*CustomResourceDefinition).Spec.KindName; was != new.(*CustomResourceDefinition).Spec.KindName {
		p.Add("spec.kind", "cannot be changed; it is %s", was)
	}
}

// Value returns the column's text for an object, or "" if the field is not set. A condition shows its status, and maps
// and lists are JSON. The text may contain any character.
func (c CustomColumn) Value(r *CustomResource) string {
	if condition, ok := strings.CutPrefix(c.Field, "status.conditions."); ok {
		return string(r.Status.Conditions.Find(condition).Status)
	}
	var value any = map[string]any{"spec": r.Spec.Map(), "status": r.Status.fields()}
	for name := range strings.SplitSeq(c.Field, ".") {
		fields, _ := value.(map[string]any)
		value = fields[name]
	}
	if text, ok := value.(string); ok || value == nil {
		return text
	}
	data, _ := json.Marshal(value) // it was decoded from JSON
	return string(data)
}
