package server

import (
	"encoding/json/v2"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
)

// decodeObject returns the object of an operation. Most are workers' reports about tasks, for which one pass of the
// strict decoder is much faster. Kinds.Decode has the last word on whatever that rejects.
func decodeObject(kinds meta.Kinds, op *rpc.Op) (meta.Object, error) {
	if op.GetKey().GetKind() == v1.TaskKind.Name && len(op.GetDelta()) > 0 {
		if t := new(v1.Task); json.Unmarshal(op.GetJson(), t) == nil {
			return t, nil
		}
	}
	return kinds.Decode(op.GetJson())
}
