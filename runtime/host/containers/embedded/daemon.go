// Package embedded runs containerd inside this process. Its tasks are separate processes and outlive it.
package embedded

import (
	"context"
	"errors"
	"fmt"
	"sync"

	containersapi "github.com/containerd/containerd/api/services/containers/v1"
	"github.com/containerd/containerd/api/services/diff/v1"
	imagesapi "github.com/containerd/containerd/api/services/images/v1"
	namespacesapi "github.com/containerd/containerd/api/services/namespaces/v1"
	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/cmd/containerd/server"
	srvconfig "github.com/containerd/containerd/v2/cmd/containerd/server/config"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/introspection"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/containerd/v2/plugins"
	"github.com/containerd/containerd/v2/plugins/services"
	"github.com/containerd/containerd/v2/version"
	"github.com/containerd/errdefs"
	"github.com/containerd/plugin"
	"github.com/containerd/plugin/registry"
	"github.com/go-logr/logr"

	"warren.io/warren/runtime/host/images"
)

// Config says where containerd keeps its files.
type Config struct {
	Root        string // survives a reboot
	State       string // does not
	TempMounts  string
	Socket      string
	ShimSockets string
	Log         logr.Logger
}

// Daemon is a running containerd.
type Daemon struct {
	Client *client.Client // calls its services directly
	server *server.Server
	cancel context.CancelFunc
}

// Start runs containerd until Stop.
func Start(ctx context.Context, c Config) (*Daemon, error) {
	d, err := start(ctx, c)
	if err != nil {
		return nil, fmt.Errorf("start containerd: %w", err)
	}
	return d, nil
}

func start(ctx context.Context, c Config) (*Daemon, error) {
	forwardLogs(c.Log)
	cfg := serverConfig(c)
	if err := errors.Join(server.CreateTopLevelDirectories(cfg), mount.SetTempMountLocation(c.TempMounts)); err != nil {
		return nil, err
	}
	if _, err := mount.CleanupTempMounts(0); err != nil {
		c.Log.Error(err, "cannot remove temporary mounts of an earlier run")
	}
	if err := removePartialIngests(c.Root); err != nil {
		c.Log.Error(err, "cannot remove partial content left by an earlier run")
	}
	startMutex.Lock()
	defer startMutex.Unlock()
	moveWorkDirs()
	directClient = nil
	// containerd works until this context ends. The one of the caller is only for the start.
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	s, err := server.New(ctx, cfg)
	if err != nil {
		cancel()
		return nil, err
	}
	d := &Daemon{directClient, s, cancel}
	if d.Client == nil {
		d.Stop()
		return nil, errors.New("a plugin did not load, see the log")
	}
	// Directories that a kill has left without a record are in the way. A new store does not even have a list of records.
	if err := layerCleaner.Cleanup(ctx); err != nil && !errdefs.IsNotFound(err) {
		c.Log.Error(err, "cannot remove directories of unfinished root file systems")
	}
	if err := s.Start(ctx); err != nil {
		d.Stop()
		return nil, err
	}
	return d, nil
}

func serverConfig(c Config) *srvconfig.Config {
	return &srvconfig.Config{
		Version: version.ConfigVersion,
		Root:    c.Root,
		State:   c.State,
		// These register with the process-wide Prometheus registry, where those of etcd are, too. That panics.
		DisabledPlugins: []string{"io.containerd.metrics.v1.grpc-prometheus", "io.containerd.metrics.v1.grpc-otel"},
		Plugins: map[string]any{
			"io.containerd.server.v1.grpc": map[string]any{
				"address": c.Socket, "max_recv_message_size": 16 << 20, "max_send_message_size": 16 << 20,
			},
			"io.containerd.server.v1.ttrpc": map[string]any{"address": c.Socket + ".ttrpc"},
			// What counts as unpacked is on the disk, and not only in the memory of a machine that may lose power.
			"io.containerd.service.v1.diff-service": map[string]any{"sync_fs": true},
			// The shim's program runs for each start and removal. Reducing its processors later would slow it down.
			"io.containerd.shim.v1.manager": map[string]any{"socket_dir": c.ShimSockets, "env": []string{"GOMAXPROCS=1"}},
			// The smaller this share of its time, the less often it wakes up to look for garbage: every 2.5 s, where the default is 4 times a
			// second for as long as the node runs.
			"io.containerd.gc.v1.scheduler": map[string]any{"pause_threshold": 0.002},
		},
	}
}

// Stop ends containerd. Shims and their tasks go on.
func (d *Daemon) Stop() {
	if d.Client != nil {
		_ = d.Client.Close()
	}
	d.cancel()
	d.server.Stop()
}

// A client that calls containerd's services directly saves several milliseconds per start compared to its socket. containerd hands its services to
// plugins only, so there is one that makes a client of them and leaves it here.
var (
	startMutex   sync.Mutex
	directClient *client.Client
	layerCleaner snapshots.Cleaner
)

func init() {
	registry.Register(&plugin.Registration{
		Type:     plugins.InternalPlugin,
		ID:       "warren-client",
		Requires: []plugin.Type{plugins.EventPlugin, plugins.LeasePlugin, plugins.ServicePlugin, plugins.SnapshotPlugin},
		InitFn: func(ic *plugin.InitContext) (any, error) {
			layers, err := ic.GetByID(plugins.SnapshotPlugin, images.Snapshotter)
			if err != nil {
				return nil, err
			}
			c, err := newDirectClient(ic)
			directClient, layerCleaner = c, layers.(snapshots.Cleaner)
			return c, err
		},
	})
}

func newDirectClient(ic *plugin.InitContext) (*client.Client, error) {
	events, err := ic.GetSingle(plugins.EventPlugin)
	if err != nil {
		return nil, err
	}
	lease, err := ic.GetSingle(plugins.LeasePlugin)
	if err != nil {
		return nil, err
	}
	loaded, err := ic.GetByType(plugins.ServicePlugin)
	if err != nil {
		return nil, err
	}
	opts := []client.ServicesOpt{client.WithEventService(events.(client.EventService)), client.WithLeasesService(lease.(leases.Manager))}
	for name, option := range clientServices {
		s, ok := loaded[name]
		if !ok {
			return nil, fmt.Errorf("service %s did not load", name)
		}
		opts = append(opts, option(s))
	}
	return client.New("", client.WithServices(opts...))
}

var clientServices = map[string]func(any) client.ServicesOpt{
	services.ContentService: func(s any) client.ServicesOpt {
		return client.WithContentStore(images.WithoutSourceLabels(s.(content.Store)))
	},
	services.ImagesService: func(s any) client.ServicesOpt {
		return client.WithImageStore(images.PreserveLabels(client.NewImageStoreFromClient(s.(imagesapi.ImagesClient))))
	},
	services.SnapshotsService: func(s any) client.ServicesOpt {
		return client.WithSnapshotters(s.(map[string]snapshots.Snapshotter))
	},
	services.ContainersService: func(s any) client.ServicesOpt {
		return client.WithContainerClient(s.(containersapi.ContainersClient))
	},
	services.TasksService: func(s any) client.ServicesOpt { return client.WithTaskClient(s.(tasks.TasksClient)) },
	services.DiffService:  func(s any) client.ServicesOpt { return client.WithDiffClient(s.(diff.DiffClient)) },
	services.NamespacesService: func(s any) client.ServicesOpt {
		return client.WithNamespaceClient(s.(namespacesapi.NamespacesClient))
	},
	services.IntrospectionService: func(s any) client.ServicesOpt {
		return client.WithIntrospectionService(s.(introspection.Service))
	},
}
