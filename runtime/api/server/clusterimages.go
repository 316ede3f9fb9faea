package server

import (
	"context"
	"net/http"
	"slices"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// imagesJSON is the images of all nodes.
type imagesJSON struct {
	Items []host.ClusterImage `json:"items"`
	// Unreachable has the error of each node whose images are shown as it has last reported them.
	Unreachable map[string]string `json:"unreachable,omitempty"`
}

// images returns what warrenctl get images shows.
func (s jsonReads) images(w http.ResponseWriter, r *http.Request) error {
	if err := onlyParams(r, nil); err != nil {
		return err
	}
	if s.machines.Hosts == nil {
		return notServed("images")
	}
	view, err := s.objects.access.View(r.Context())
	if err != nil {
		return err
	}
	objects, err := manifest.ListKinds(r.Context(), view,
		v1.NodeKind.Name, v1.ServiceKind.Name, v1.TaskKind.Name, v1.JobKind.Name, v1.CronJobKind.Name)
	if err != nil {
		return err
	}
	nodes := host.ImageNodes(objects)
	// The queries run in parallel, so they must not set the header Warren-Stale. The list has done that.
	ctx := store.WithStaleHandler(r.Context(), func(store.Stale) {})
	host.QueryImages(ctx, nodes, func(ctx context.Context, node string) (context.Context, host.API, error) {
		machine, err := s.machines.OfNode(ctx, node)
		return ctx, machine, err
	})
	out := imagesJSON{Items: host.MergeImages(nodes, objects), Unreachable: map[string]string{}}
	err = s.objects.access.Confine(ctx, rpc.Warren_ListImages_FullMethodName, s.calls.lookups,
		func(_ context.Context, c *access.Confinement) error {
			out.Items = slices.DeleteFunc(out.Items, func(i host.ClusterImage) bool { return !c.SeesImage(i.Name) })
			return nil
		})
	if err != nil {
		return err
	}
	for _, n := range nodes {
		if n.Err != nil {
			out.Unreachable[n.Node] = n.Err.Error()
		}
	}
	writeJSON(w, http.StatusOK, out)
	return nil
}
