package server

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	jsonpatch "github.com/evanphx/json-patch/v5"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/records"
)

// maxPatchOperations limits a JSON patch.
const maxPatchOperations = 1000

func (x *writeRequest) patch(ctx context.Context) error {
	allowed := []string{mergePatchType, jsonPatchType}
	if !x.isStatus {
		allowed = append(allowed, applyPatchType)
	}
	format, err := contentType(x.r, append(allowed, jsonType)...)
	if err != nil {
		return err
	}
	return x.bodies.use(x.w, x.r, func(body []byte) error {
		if format == applyPatchType {
			return x.applyOne(ctx, body)
		}
		if err := checkJSON(body); err != nil {
			return err
		}
		if format == jsonType {
			format = patchTypeOf(body)
		}
		return x.update(ctx, func(old meta.Object) (meta.Object, error) { return x.patched(ctx, old, format, body) })
	})
}

// patchTypeOf tells the two patches in JSON apart. Generated clients send either as plain JSON.
func patchTypeOf(body []byte) string {
	if bytes.HasPrefix(bytes.TrimSpace(body), []byte("[")) {
		return jsonPatchType
	}
	return mergePatchType
}

// patched applies a patch to an object as GET shows it.
func (x *writeRequest) patched(ctx context.Context, old meta.Object, format string, patch []byte) (meta.Object, error) {
	doc, err := meta.Encode(x.shown(old))
	if err != nil {
		return nil, err
	}
	if path := mapOverList(doc, patch); format == mergePatchType && path != "" {
		return nil, invalidField(x.key, path, "is a list, which a map would replace instead of merging; "+
			"send the whole list, or a JSON patch")
	}
	if format == jsonPatchType {
		doc, err = applyJSONPatch(doc, patch)
	} else if doc, err = jsonpatch.MergePatch(doc, patch); err != nil {
		err = rpc.Invalid("the merge patch is not valid: %v", err)
	}
	if err != nil {
		return nil, err
	}
	if err := checkExtent(doc); err != nil {
		return nil, err
	}
	o, err := x.decode(doc)
	if err != nil {
		return nil, err
	}
	records.KeepForPatch(old.Meta(), o.Meta(), patch)
	if secret, ok := o.(*v1.Secret); ok && format == mergePatchType {
		removeValues(secret, patch)
	}
	return o, x.checkPatched(ctx, old, o)
}

// mapOverList returns the path at which a merge patch has a map and a document has a list, or "". Manifests may write
// env as a map, so such a patch would be valid, and would drop all other variables.
func mapOverList(doc, patch []byte) string {
	var stored, given map[string]json.RawMessage
	if json.Unmarshal(doc, &stored) != nil || len(stored) == 0 || json.Unmarshal(patch, &given) != nil {
		return ""
	}
	for _, name := range meta.SortedKeys(given) {
		if !bytes.HasPrefix(given[name], []byte("{")) {
			continue
		}
		if bytes.HasPrefix(stored[name], []byte("[")) {
			return name
		}
		if below := mapOverList(stored[name], given[name]); below != "" {
			return name + "." + below
		}
	}
	return ""
}

// checkPatched refuses a patch of which the route would drop a part. Unlike a PUT, it contains nothing by accident.
func (x *writeRequest) checkPatched(ctx context.Context, old, patched meta.Object) error {
	encode := func(part any) []byte {
		data, _ := json.Marshal(part) // it was decoded from JSON
		return data
	}
	changesStatus := !bytes.Equal(encode(old.StatusOf()), encode(patched.StatusOf()))
	changesFinalizers := !slices.Equal(old.Meta().Finalizers, patched.Meta().Finalizers)
	switch isCustom := x.key.Kind == v1.CustomResourceKind.Name; {
	case x.isStatus && (meta.SpecChanged(old, patched) || changesFinalizers):
		return invalidField(x.key, "", "this route changes only the status")
	case x.isStatus, isCustom && namesController(ctx):
	case changesStatus && isCustom:
		return invalidField(x.key, "status", statusRule)
	case changesStatus:
		return invalidField(x.key, "status", "is written only by Warren")
	case changesFinalizers:
		return invalidField(x.key, "metadata.finalizers", finalizerRule)
	}
	return nil
}

func applyJSONPatch(doc, patch []byte) ([]byte, error) {
	operations, err := jsonpatch.DecodePatch(patch)
	if err != nil { // it quotes the operation, which may have a password
		return nil, rpc.Invalid("a JSON patch is a list, and each operation in it needs a path, " +
			"and an op with its value or from: add, remove, replace, move, copy or test")
	}
	if len(operations) > maxPatchOperations {
		return nil, tooLarge("the patch is too large; it may have %d operations", maxPatchOperations)
	}
	for i, op := range operations {
		path, _ := op.Path()
		from, _ := op.From()
		if max(strings.Count(path, "/"), strings.Count(from, "/")) > maxBodyDepth {
			return nil, rpc.Invalid("operation %d: its path is more than %d levels deep", i, maxBodyDepth)
		}
	}
	doc, err = operations.ApplyWithOptions(doc, &jsonpatch.ApplyOptions{AccumulatedCopySizeLimit: store.MaxWritten})
	if _, ok := errors.AsType[*jsonpatch.AccumulatedCopySizeError](err); ok {
		return nil, tooLarge("the patch is too large; it may copy %s", v1.Size(store.MaxWritten))
	}
	switch {
	case errors.Is(err, jsonpatch.ErrTestFailed):
		return nil, fmt.Errorf("%w: %w", store.ErrConflict, err)
	case err != nil:
		return nil, httpError{http.StatusUnprocessableEntity, err}
	}
	return doc, nil
}

// removeValues removes the keys for which a merge patch has null. The document that it was applied to has no values.
func removeValues(secret *v1.Secret, patch []byte) {
	var parts struct {
		Spec struct{ Data, StringData map[string]*json.RawMessage }
	}
	_ = json.Unmarshal(patch, &parts) // the result of the patch was valid
	secret.Spec.Keys = slices.DeleteFunc(secret.Spec.Keys, func(k v1.DataKey) bool {
		blob, isBlob := parts.Spec.Data[k.Name]
		text, isText := parts.Spec.StringData[k.Name]
		return (isBlob || isText) && blob == nil && text == nil
	})
}

// applyOne applies the manifest of the object that the path names.
func (x *writeRequest) applyOne(ctx context.Context, body []byte) error {
	docs, err := parseManifests(body)
	if err != nil {
		return err
	}
	if len(docs) != 1 || docs[0].Object.Key() != x.key {
		return rpc.Invalid("the body must be the manifest of %s and nothing else; for several, use /v1/apply", x.key)
	}
	plan, err := x.apply(ctx, docs, manifest.Options{Check: true})
	if err != nil {
		return err
	}
	step := plan.Steps[slices.IndexFunc(plan.Steps, func(s manifest.Step) bool { return s.Key == x.key })]
	code := http.StatusOK
	if step.Action == manifest.Created {
		code = http.StatusCreated
	}
	return x.answer(ctx, code, step.To, 0)
}

// documentJSON is the top level of an object in a body.
type documentJSON struct {
	meta.TypeMeta
	Metadata map[string]json.RawMessage `json:"metadata"`
	Spec     json.RawMessage            `json:"spec,omitempty"`
	Status   json.RawMessage            `json:"status,omitempty"`
}

// complete returns a body with the apiVersion, kind and name of the path, where it has none.
func (x *writeRequest) complete(body []byte) ([]byte, error) {
	if err := checkJSON(body); err != nil {
		return nil, err
	}
	doc, dec := documentJSON{}, json.NewDecoder(bytes.NewReader(body))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&doc); err != nil {
		return nil, rpc.Invalid("the body must be a map with apiVersion, kind, metadata, spec and status: %v", err)
	}
	want := meta.TypeMeta{APIVersion: meta.APIVersion, Kind: x.key.Kind}
	if x.declared != "" {
		want = meta.TypeMeta{APIVersion: meta.CustomAPIVersion, Kind: x.declared}
	}
	doc.APIVersion, doc.Kind = cmp.Or(doc.APIVersion, want.APIVersion), cmp.Or(doc.Kind, want.Kind)
	if doc.TypeMeta != want {
		return nil, rpc.Invalid("the body has the kind %.80q of %.80q, but the path is for %s of %s",
			doc.Kind, doc.APIVersion, want.Kind, want.APIVersion)
	}
	if doc.Metadata == nil {
		doc.Metadata = map[string]json.RawMessage{}
	}
	if name := x.r.PathValue("name"); name != "" && doc.Metadata["name"] == nil {
		doc.Metadata["name"], _ = json.Marshal(name) // cannot fail
	}
	return json.Marshal(doc)
}

// decode returns the object in a body in its stored form, with the status and the metadata of the system as written.
func (x *writeRequest) decode(body []byte) (meta.Object, error) {
	data, err := x.complete(body)
	if err != nil {
		return nil, err
	}
	o, problems := x.kinds.DecodeStrict(data)
	if x.isStatus {
		checkConditionFields(problems, data)
	}
	if problems.Err() != nil {
		problems.List = problems.List[:min(len(problems.List), manifest.MaxShown)]
		return nil, &store.InvalidError{Key: cmp.Or(o, meta.SearchKey(x.key)).Key(), Problems: *problems}
	}
	if x.r.PathValue("name") != "" && o.Key() != x.key {
		return nil, rpc.Invalid("the body is %s, but the path is for %s", o.Key(), x.key)
	}
	whole, err := x.kinds.Decode(data) // DecodeStrict skips what the system writes
	if err != nil {
		return nil, httpError{http.StatusUnprocessableEntity, err}
	}
	*o.Meta() = *whole.Meta()
	meta.CopyStatus(o, whole)
	return v1.Wrap(o)
}
