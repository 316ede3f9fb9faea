package client

import (
	"context"
	"strconv"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/pki"
)

// SuccessorEpoch returns the epoch in which the manager has replaced another machine, or 0. Only nodes get an answer.
func (m Membership) SuccessorEpoch(ctx context.Context) (int64, error) {
	var trailer metadata.MD
	if _, err := m.api.Whoami(ctx, &rpc.WhoamiRequest{}, grpc.Trailer(&trailer)); err != nil {
		return 0, err
	}
	epoch, _ := strconv.ParseInt(strings.Join(trailer.Get(pki.EpochTrailer), ""), 10, 64) // none means 0
	return epoch, nil
}
