package server

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

const statusRule = "would be ignored; write it with the gRPC metadata warren-controller: NAME, " +
	"or over HTTP at /v1/KIND/NAME/status"

// checkStatusWrites refuses to drop a status that the caller has written on purpose. One that is merely passed back
// is ignored: it is unchanged, or comes from an earlier revision, or from an object that is gone.
func checkStatusWrites(ctx context.Context, view store.Store, ops []store.Op) error {
	if store.ControllerOf(ctx) != "" {
		return nil
	}
	for _, op := range ops {
		written, ok := op.Object.(*v1.CustomResource)
		if !ok || len(statusFields(written)) == 0 {
			continue
		}
		o, _ := view.Get(ctx, op.Key) // the commit reports why it cannot be read
		stored, exists := o.(*v1.CustomResource)
		if !exists {
			stored = &v1.CustomResource{}
		}
		isCurrent := exists && written.Metadata.Revision == stored.Metadata.Revision
		// Warren's Go client writes the zero values of a program's type into every status.
		isTyped := isOwnClient(ctx)
		isHandMade := written.Metadata.Revision == 0 && written.Metadata.UID == 0 && !isTyped
		willConflict := op.Guard != store.Any && op.Guard != stored.Metadata.Revision
		if (isCurrent || isHandMade) && !willConflict && reportsMore(statusFields(written), statusFields(stored), isTyped) {
			return invalidField(op.Key, "status", statusRule)
		}
	}
	return nil
}

func statusFields(r *v1.CustomResource) (fields map[string]any) {
	data, _ := r.Status.MarshalJSON() // it was decoded from JSON
	_ = json.Unmarshal(data, &fields)
	return fields
}

// zeroValues are those of Go's usual types, in JSON.
var zeroValues = []any{false, 0.0, "", "0", "0s", "0001-01-01T00:00:00Z"}

// reportsMore reports whether written has a value that stored does not. A client may drop fields that it does not know.
func reportsMore(written, stored any, skipZeros bool) bool {
	switch written := written.(type) {
	case nil:
		return false
	case map[string]any:
		fields, _ := stored.(map[string]any)
		for name, value := range written {
			if reportsMore(value, fields[name], skipZeros) {
				return true
			}
		}
		return false
	case []any:
		items, _ := stored.([]any)
		return !slices.EqualFunc(written, items, func(a, b any) bool { return !reportsMore(a, b, skipZeros) })
	}
	isFiller := skipZeros && stored == nil && slices.Contains(zeroValues, written)
	return !isFiller && !reflect.DeepEqual(written, stored)
}
