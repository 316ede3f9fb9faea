package client

import (
	"context"
	"encoding/json"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/pki"
)

// Claim returns what the manager says of its store. It is empty if the manager says nothing.
func (m Membership) Claim(ctx context.Context) (c pki.StoreClaim, _ error) {
	var trailer metadata.MD
	if _, err := m.api.Whoami(ctx, &rpc.WhoamiRequest{}, grpc.Trailer(&trailer)); err != nil {
		return c, err
	}
	for _, text := range trailer.Get(pki.ClaimTrailer) {
		if err := json.Unmarshal([]byte(text), &c); err != nil {
			return c, fmt.Errorf("read the claim of the manager: %w", err)
		}
	}
	return c, nil
}
