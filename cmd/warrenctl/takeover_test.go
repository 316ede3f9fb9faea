package warrenctl

import (
	"context"

	"warren.io/warren/apis/rpc"
)

func (*someMembers) TakeOver(context.Context, string) (*rpc.TakeOverResponse, error) {
	return &rpc.TakeOverResponse{Node: "n1", Lost: []string{"n2"}, Consequences: []string{"volume db has no copy"}}, nil
}
