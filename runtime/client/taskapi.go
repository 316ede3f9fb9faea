package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/store"
)

// InCluster returns the store for a program that runs in a service with spec.apiSocket. It has the rights that the
// cluster's spec.apiAccess gives that service. Calls fail with ErrUnavailable while the node reaches no manager.
// List fails with store.ErrForbidden while the service may not read one of the kinds that it asks for.
func InCluster(o Options) (*Store, error) {
	// The socket itself is missing for a moment when warren restarts.
	if _, err := os.Stat(path.Dir(v1.APISocketPath)); err != nil {
		return nil, fmt.Errorf("this program must run in a service with apiSocket: true: %w", err)
	}
	s, err := Dial("unix://"+v1.APISocketPath, o)
	if err != nil {
		return nil, err
	}
	s.isService = true
	return s, nil
}

// checkGrants returns the denial for a kind that a service asks for, but may not read. A list would just omit its
// objects, and a controller would take them for deleted. A store without a filter asks for its custom kinds.
func (s *Store) checkGrants(ctx context.Context) error {
	if !s.isService {
		return nil
	}
	for _, k := range s.kinds {
		isWanted := slices.Contains(s.filter.Kinds, k.Name) || len(s.filter.Kinds) == 0 && k.Custom
		needsNoGrant := k == v1.EventKind || k == v1.CustomResourceDefinitionKind || k == v1.CustomResourceKind
		if !isWanted || needsNoGrant {
			continue
		}
		key := s.storedKey(meta.Key{Kind: k.Name, Name: "any"}) // it is denied whether or not it exists
		_, err := s.api.Get(ctx, &rpc.GetRequest{Key: rpc.ToKey(key)})
		if err = s.explain(ctx, err); err != nil && !errors.Is(err, store.ErrNotFound) {
			return err
		}
	}
	return nil
}

// forwardTimeout is how long the connection of a task waits for a manager. Its client gives up sooner, and so reports
// that nobody answers, not that warren has exited.
const forwardTimeout = 10 * time.Second

// ForwardTask is for workers. It carries a connection from the API socket of a task to a manager, until either side or
// ctx ends. The caller closes the connection.
func (c *Conn) ForwardTask(ctx context.Context, task string, conn net.Conn) {
	c.forwardTask(ctx, task, conn, rpc.NewTaskAPIClient(c.transport).Connect)
}

// ForwardDockerTask is like ForwardTask, for the Docker socket.
func (c *Conn) ForwardDockerTask(ctx context.Context, task string, conn net.Conn) {
	c.forwardTask(ctx, task, conn, rpc.NewDockerClient(c.transport).Connect)
}

func (c *Conn) forwardTask(ctx context.Context, task string, conn net.Conn,
	connect func(context.Context, ...grpc.CallOption) (grpc.BidiStreamingClient[rpc.ReachPiece, rpc.ReachPiece], error)) {
	ctx, cancel := context.WithCancel(metadata.AppendToOutgoingContext(ctx, rpc.TaskHeader, task))
	defer cancel()
	timeout := time.AfterFunc(forwardTimeout, cancel)
	received := make(chan []byte, 1) // with room for a request, so that the next read notices a client that has left
	go func() {
		defer cancel()
		for buffer := make([]byte, 32<<10); ; {
			n, err := conn.Read(buffer)
			if err != nil || !chans.Send(ctx, received, slices.Clone(buffer[:n])) {
				return
			}
		}
	}()
	stream, err := connect(ctx, grpc.WaitForReady(true))
	timeout.Stop()
	if err != nil {
		return
	}
	manager := rpc.NewStreamConn(c.target, stream.Recv, stream.Send, cancel)
	go func() {
		_, _ = io.Copy(conn, manager) // the task's client reports a cut
		cancel()
	}()
	for {
		select {
		case data := <-received:
			_, _ = manager.Write(data) // after a failure, the copy above ends too
		case <-ctx.Done():
			return
		}
	}
}
