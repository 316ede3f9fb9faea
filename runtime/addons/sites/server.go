package sites

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"
	"time"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/addons/sites/relayserver"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/node/part"
	"warren.io/warren/runtime/store/migrations"
)

// RelayConfig holds what a relay is started with.
type RelayConfig struct {
	DataDir       string
	Advertise     string
	Listen        string // "" for the port of Advertise on all addresses
	MetricsListen string // "" for none
	Alerts        SiteAlerts
	RebootTimeout time.Duration // 0 for the default
	Log           logr.Logger
}

// RunRelay runs a relay instead of a node, until ctx ends.
func RunRelay(ctx context.Context, cfg RelayConfig, version string) error {
	if err := relay.CheckAddress(cfg.Advertise); err != nil {
		return part.UsageError{Err: fmt.Errorf("--advertise: %w", err)}
	}
	if cfg.Listen == "" {
		_, port, _ := net.SplitHostPort(cfg.Advertise)
		cfg.Listen = ":" + port
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(10) // nearly all memory belongs to idle links
	}
	lock, err := membership.LockDir(cfg.DataDir, 0o700)
	if err != nil {
		return fmt.Errorf("relay: --data-dir: %w", err)
	}
	defer lock.Close()
	if err := migrations.CheckDirectory(cfg.DataDir); err != nil {
		return fmt.Errorf("relay: %w", err)
	}
	if err := migrations.Stamp(cfg.DataDir); err != nil { // a full disk must not keep the relay from starting
		cfg.Log.Error(err, "cannot record the version of the data directory")
	}
	l, err := net.Listen("tcp", cfg.Listen)
	if err != nil {
		return fmt.Errorf("relay: %w; choose another port with --listen", err)
	}
	defer l.Close()
	s, err := relayserver.Open(relayserver.Config{
		Dir: cfg.DataDir, Advertise: cfg.Advertise, Log: cfg.Log, RebootTimeout: cfg.RebootTimeout,
	})
	if err != nil {
		return fmt.Errorf("relay: %w", err)
	}
	if cfg.MetricsListen != "" {
		l, err := net.Listen("tcp", cfg.MetricsListen)
		if err != nil {
			return fmt.Errorf("relay: --metrics-listen: %w", err)
		}
		handler := s.MetricsHandler(relayserver.SiteCollector{Sites: s.Sites})
		metrics := &http.Server{Handler: handler, ReadHeaderTimeout: 5 * time.Second, IdleTimeout: time.Minute}
		defer metrics.Close()
		go func() { _ = metrics.Serve(l) }()
	}
	stop, err := startNotifier(ctx, cfg, s)
	if err != nil {
		return err
	}
	defer stop()
	cfg.Log.Info("relay is up", "listen", l.Addr().String(), "advertise", cfg.Advertise, "version", version)
	return s.Serve(ctx, l)
}

// SiteAlerts says where a relay posts silent sites. It posts none if Dir is empty.
type SiteAlerts struct {
	// Dir has the file url, and optionally key and ca.
	Dir    string
	Format v1.NotificationFormat
	Delay  time.Duration
}

// startNotifier posts silent sites and stopped reboots until stop is called.
func startNotifier(ctx context.Context, cfg RelayConfig, relay *relayserver.Server) (stop func(), err error) {
	if cfg.Alerts.Dir == "" {
		return func() {}, nil
	}
	send, err := openWebhook(cfg.Alerts.Dir, cfg.Alerts.Format)
	if err != nil {
		return nil, part.UsageError{Err: fmt.Errorf("--notify-dir: %w", err)}
	}
	n := notifier{
		Relay: relay, Name: cfg.Advertise, Send: send, Delay: cfg.Alerts.Delay,
		File: filepath.Join(cfg.DataDir, "posted.json"), Log: cfg.Log,
	}
	reboots := rebootNotices{
		Stop: relay.RebootStop, Changed: relay.Changed, Name: cfg.Advertise, Send: send, Retry: cfg.Alerts.Delay,
		File: filepath.Join(cfg.DataDir, "posted-reboots.json"), Log: cfg.Log,
	}
	ctx, cancel := context.WithCancel(ctx)
	var done sync.WaitGroup
	done.Go(func() { n.Run(ctx) })
	done.Go(func() { n.RunReturns(ctx, filepath.Join(cfg.DataDir, "posted-returns.json")) })
	done.Go(func() { reboots.Run(ctx) })
	return func() {
		cancel()
		done.Wait()
	}, nil
}
