package edit

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	jsonpatch "github.com/evanphx/json-patch/v5"
	"github.com/urfave/cli/v2"
	"sigs.k8s.io/yaml"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/write"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/store/records"
)

// The types of patches.
const (
	strategicPatch = "strategic"
	mergePatch     = "merge"
	jsonPatch      = "json"
)

const patchExample = `warrenctl patch service/NAME -p '{"spec": {"replicas": 3}}'`

// PatchCommand returns the verb patch.
func PatchCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "patch", Usage: "change fields of resources, all or none", ArgsUsage: "KIND/NAME... | KIND NAME... -p PATCH",
		Description: "A patch is JSON or YAML, with the fields that get -o yaml shows. null removes a field. A strategic patch merges env, sidecars\n" +
			"and initContainers by name, mounts by path and ports by port, where \"$patch\": \"delete\" removes an item; it replaces other\n" +
			"lists. A merge patch (RFC 7386) replaces all lists. A json patch (RFC 6902) is a list of operations.\n  " + patchExample,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "patch", Aliases: []string{"p"}, Usage: "the `PATCH`"},
			&cli.StringFlag{Name: "patch-file", Usage: "read the patch from this `FILE`, or from stdin with -"},
			&cli.StringFlag{Name: "type", Value: strategicPatch, Usage: "strategic, merge or json"},
		}, write.Flags()...),
		Action: func(c *cli.Context) error {
			_, keys, err := resource.CatalogOf(p, c).KeysOf(c.Args().Slice())
			if err == nil && len(keys) == 0 {
				err = ctl.WithHint(ctl.Usagef("patch: missing names"), "%s", patchExample)
			}
			if err != nil {
				return err
			}
			x := &resource.Selection{Keys: keys}
			if err := x.CheckWritable(); err != nil {
				return err
			}
			patch, err := readPatch(p, c)
			if err != nil {
				return err
			}
			if err := patch.checkHabits(); err != nil && !slices.ContainsFunc(keys, resource.IsCustom) {
				return err
			}
			return changeSelection(p, c, x, "patched", patch.apply)
		},
	}
}

// changeSelection changes the selected objects, if there are any.
func changeSelection(p *ctl.Program, c *cli.Context, x *resource.Selection, done string, change func(meta.Object) error) error {
	w, err := write.New(p, c)
	if err != nil {
		return err
	}
	s, keys, err := x.Resolve(p, c)
	if err != nil || len(keys) == 0 {
		return err
	}
	return w.Change(s, keys, done, change)
}

// patch is a patch in JSON.
type patch struct {
	kind string
	text []byte
	// parts are those of a strategic or merge patch that need a closer look.
	parts struct {
		Spec struct {
			Template, Env    json.RawMessage
			Data, StringData map[string]*json.RawMessage
		}
	}
}

// readPatch reads the flags. Its errors do not quote the patch, which may have passwords.
func readPatch(p *ctl.Program, c *cli.Context) (*patch, error) {
	x := &patch{kind: c.String("type"), text: []byte(c.String("patch"))}
	var err error
	switch {
	case !slices.Contains([]string{strategicPatch, mergePatch, jsonPatch}, x.kind):
		return nil, ctl.Usagef("unknown type %q; use strategic, merge or json", x.kind)
	case c.IsSet("patch") == c.IsSet("patch-file"):
		return nil, ctl.WithHint(ctl.Usagef("use either --patch or --patch-file"), "%s", patchExample)
	case c.IsSet("patch-file"):
		if x.text, err = readDataFile(p, &dataValues{}, c.String("patch-file")); err != nil {
			return nil, fmt.Errorf("--patch-file: %w", err)
		}
	}
	if !json.Valid(x.text) {
		if x.text, err = yaml.YAMLToJSONStrict(x.text); err != nil {
			return nil, ctl.WithHint(ctl.Usagef("the patch is neither JSON nor YAML"), "%s", patchExample)
		}
	}
	switch first := bytes.TrimSpace(x.text)[0]; {
	case x.kind == jsonPatch && first == '[':
		return x, nil
	case x.kind == jsonPatch:
		return nil, ctl.Usagef(`a json patch is a list, like [{"op": "replace", "path": "/spec/replicas", "value": 3}]`)
	case first != '{':
		return nil, ctl.WithHint(ctl.Usagef("a %s patch must be a fragment of a manifest", x.kind), "--type json for a list of operations")
	}
	_ = json.Unmarshal(x.text, &x.parts) // wrong types are reported with their place later
	return x, nil
}

// checkHabits refuses what would mean something else for a workload than for a Deployment or in Compose.
func (x *patch) checkHabits() error {
	switch spec := x.parts.Spec; {
	case spec.Template != nil:
		return ctl.WithHint(ctl.Usagef("there is no spec.template; the fields of the tasks are directly in spec"),
			"warrenctl set image, warrenctl set env, or warrenctl explain service.spec")
	case x.kind == mergePatch && bytes.HasPrefix(spec.Env, []byte("{")):
		return ctl.WithHint(ctl.Usagef("spec.env is a list, so a merge patch would remove all other variables"), "the same command without --type")
	}
	return nil
}

// apply patches the fields of an object that users write.
func (x *patch) apply(o meta.Object) error {
	name := ctl.RefName(o.Key().Kind, o.Key().Name)
	text, err := x.patched(manifest.UserPart(o))
	if err != nil {
		return fmt.Errorf("patch %s: %w", name, err)
	}
	next, wrong := v1.Kinds.DecodeStrict(text)
	switch {
	case wrong != nil && wrong.Err() != nil:
		return ctl.Usagef("%s: %w", name, wrong.Err())
	case next.Key() != o.Key():
		return ctl.Usagef("%s: a patch cannot change the name or the kind", name)
	case hasSystemFields(text):
		return ctl.Usagef("%s: a patch can change only spec, metadata.labels and metadata.annotations", name)
	case resource.SetLabel(next) != resource.SetLabel(o):
		return ctl.Usagef("%s: the label %s is reserved for warren", name, manifest.SetLabel)
	}
	if secret, ok := next.(*v1.Secret); ok {
		secret.Spec.Keys = slices.DeleteFunc(secret.Spec.Keys, func(k v1.DataKey) bool { return x.removesValue(k.Name) })
	}
	records.KeepForPatch(o.Meta(), next.Meta(), x.text)
	o.Meta().Labels, o.Meta().Annotations = next.Meta().Labels, next.Meta().Annotations
	meta.CopySpec(o, next)
	return nil
}

// hasSystemFields reports whether a document has fields that the cluster writes. Decoding would ignore them.
func hasSystemFields(text []byte) bool {
	var doc struct {
		Status   json.RawMessage
		Metadata map[string]json.RawMessage
	}
	_ = json.Unmarshal(text, &doc) // it was decoded before
	isSystem := func(field string) bool { return !slices.Contains([]string{"name", "labels", "annotations"}, field) }
	return doc.Status != nil || slices.ContainsFunc(meta.SortedKeys(doc.Metadata), isSystem)
}

// removesValue reports whether the patch has null for a key of a Secret. The document that it changes has no values.
func (x *patch) removesValue(key string) bool {
	blob, isBlob := x.parts.Spec.Data[key]
	text, isText := x.parts.Spec.StringData[key]
	return (isBlob || isText) && blob == nil && text == nil
}

func (x *patch) patched(o meta.Object) ([]byte, error) {
	if x.kind == strategicPatch && !resource.IsCustom(o.Key()) { // the lists of a declared kind have no known keys
		doc, err := manifest.YAML(o)
		patch, e := manifest.Marshal(json.RawMessage(x.text)) // not all JSON is YAML
		if err := errors.Join(err, e); err != nil {
			return nil, err
		}
		return loader.StrategicMerge(doc, patch)
	}
	doc, err := meta.Encode(v1.Unwrap(o))
	if err != nil {
		return nil, err
	}
	if x.kind != jsonPatch {
		return jsonpatch.MergePatch(doc, x.text)
	}
	operations, err := jsonpatch.DecodePatch(x.text)
	if err != nil { // which quotes the operation
		return nil, errors.New("each operation needs a path, and an op with its value or from: add, remove, replace, move, copy or test")
	}
	return operations.Apply(doc)
}
