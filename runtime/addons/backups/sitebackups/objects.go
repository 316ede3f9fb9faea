package sitebackups

import (
	"context"
	"crypto/hmac"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/store"
)

// objects serves the targets on this node. On a manager it also passes calls on to other nodes.
type objects struct {
	rpc.UnimplementedBackupObjectsServer
	node *Node
}

// Objects returns the node's server for the targets that are on nodes.
func (n *Node) Objects() rpc.BackupObjectsServer { return objects{node: n} }

type intent int

const (
	toRead intent = iota
	toWrite
)

func (s objects) open(ctx context.Context, r *rpc.BackupObjectRequest, to intent) (target.Target, error) {
	n := s.node
	if _, err := n.Machine(); err != nil { // until then its disks may be missing
		return nil, fmt.Errorf("%w: %w", target.ErrUnreachable, err)
	}
	l, err := target.Parse(r.GetUrl())
	if err != nil || l.Kind != target.Node {
		return nil, fmt.Errorf("%w: only targets on nodes are served", target.ErrDenied)
	}
	// Managers call workers as administrators, for a node that they have authorized.
	who := access.CallerOf(ctx)
	isManager := who.Role == v1.RoleManager && n.IsManager(who.Name)
	if who.Role != v1.RoleAdmin && !isManager {
		if err := n.authorize(store.WithBarrier(ctx), who.Name, r, to); err != nil {
			return nil, err
		}
	}
	if l.Host == n.Name() {
		return n.openDirectory(l, 0)
	}
	return remote{dial: n.Dial, node: l.Host, url: r.GetUrl()}, nil
}

// authorize lets a worker read a series whose key it was given, and write it while it has the volume.
func (n *Node) authorize(ctx context.Context, worker string, r *rpc.BackupObjectRequest, to intent) error {
	denied := fmt.Errorf("%w: worker %s may only use the backups of its own volumes", target.ErrDenied, worker)
	text, err := n.GrantFor(ctx, r.GetTarget(), r.GetVolume())
	if err != nil {
		return err
	}
	g, err := parseGrant(text)
	if err != nil {
		return err
	}
	name, folder := strings.TrimSuffix(r.GetName(), "/"), strings.TrimSuffix(g.Key.Series().Prefix(), "/")
	inSeries := target.CheckName(name) == nil && strings.HasPrefix(name+"/", folder+"/")
	if !inSeries || r.GetUrl() != g.URL || !hmac.Equal(r.GetProof(), g.proof()) {
		return denied
	}
	if to == toRead {
		return nil
	}
	cluster, err := n.Store()
	if err != nil {
		return err
	}
	o, err := cluster.Get(ctx, meta.Key{Kind: v1.VolumeKind.Name, Name: r.GetVolume()})
	if err == nil && o.(*v1.Volume).Status.Node != worker {
		return denied
	}
	return err
}

// Put implements the API.
func (s objects) Put(in grpc.ClientStreamingServer[rpc.BackupObjectRequest, rpc.BackupObjectResponse]) error {
	first, err := in.Recv()
	if err != nil {
		return err
	}
	t, err := s.open(in.Context(), first, toWrite)
	if err != nil {
		return in.SendAndClose(responseFor(err))
	}
	if first.GetLength() < 0 || first.GetLength() > maxObject {
		return rpc.Invalid("an object has at most %d MiB", maxObject>>20)
	}
	data := make([]byte, 0, first.GetLength())
	for int64(len(data)) < first.GetLength() {
		m, err := in.Recv()
		if err != nil {
			return err
		}
		data = append(data, m.GetData()...)
	}
	return in.SendAndClose(responseFor(t.Put(in.Context(), first.GetName(), data)))
}

// Get implements the API.
func (s objects) Get(r *rpc.BackupObjectRequest, out grpc.ServerStreamingServer[rpc.BackupObjectResponse]) error {
	var data []byte
	t, err := s.open(out.Context(), r, toRead)
	if err == nil {
		data, err = t.Get(out.Context(), r.GetName(), r.GetOffset(), r.GetLength())
	}
	for chunk := range slices.Chunk(data, chunkSize) {
		if err == nil {
			err = out.Send(&rpc.BackupObjectResponse{Data: chunk})
		}
	}
	return out.Send(responseFor(err))
}

// List implements the API.
func (s objects) List(r *rpc.BackupObjectRequest, out grpc.ServerStreamingServer[rpc.BackupObjectResponse]) error {
	const perMessage = 100
	var all []*rpc.BackupObject
	t, err := s.open(out.Context(), r, toRead)
	if err == nil {
		err = t.List(out.Context(), r.GetName(), func(o target.Object) error {
			all = append(all, &rpc.BackupObject{Name: o.Name, Size: o.Size, ModifiedNanos: o.Modified.UnixNano()})
			return nil
		})
	}
	for page := range slices.Chunk(all, perMessage) {
		if err == nil {
			err = out.Send(&rpc.BackupObjectResponse{Objects: page})
		}
	}
	return out.Send(responseFor(err))
}

// Delete implements the API.
func (s objects) Delete(ctx context.Context, r *rpc.BackupObjectRequest) (*rpc.BackupObjectResponse, error) {
	t, err := s.open(ctx, r, toWrite)
	if err == nil {
		err = t.Delete(ctx, r.GetName())
	}
	return responseFor(err), nil
}
