package server

import (
	"context"
	"strings"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/policy/fence"
)

// fencesServer implements the Fences service.
type fencesServer struct {
	rpc.UnimplementedFencesServer
	*Server
}

// Refusals implements the API.
func (s fencesServer) Refusals(ctx context.Context, r *rpc.RefusalsRequest) (*rpc.RefusalsResponse, error) {
	h, err := s.machines.ofTask(ctx, r.GetTask(), "refusals")
	if err != nil {
		return nil, err
	}
	recorder, ok := h.(fence.Recorder)
	if !ok {
		return nil, notServed("refusals")
	}
	all, err := recorder.Refusals(ctx, r.GetTask())
	if err != nil {
		return nil, err
	}
	out := &rpc.RefusalsResponse{}
	for _, x := range all {
		address, _ := x.Address.MarshalText() // empty if it is unknown
		out.Refusals = append(out.Refusals, &rpc.Refusal{Address: string(address), Name: strings.ToValidUTF8(x.Name, "?"),
			Protocol: string(x.Protocol), Port: uint32(x.Port), Packets: x.Packets, AgeNanos: int64(x.Age), OtherNames: x.OtherNames})
	}
	return out, nil
}
