package node

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"runtime/debug"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/internal/sites/relay"
	"warren.io/warren/runtime/internal/sites/relay/relayserver"
	"warren.io/warren/runtime/membership"
)

// RelayConfig holds what a relay is started with.
type RelayConfig struct {
	DataDir       string
	Advertise     string
	Listen        string // "" for the port of Advertise on all addresses
	MetricsListen string // "" for none
	Alerts        SiteAlerts
	Log           logr.Logger
}

// RunRelay runs a relay instead of a node, until ctx ends.
func RunRelay(ctx context.Context, cfg RelayConfig) error {
	if err := relay.CheckAddress(cfg.Advertise); err != nil {
		return UsageError{fmt.Errorf("--advertise: %w", err)}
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
	l, err := net.Listen("tcp", cfg.Listen)
	if err != nil {
		return fmt.Errorf("relay: %w; choose another port with --listen", err)
	}
	defer l.Close()
	s, err := relayserver.Open(relayserver.Config{Dir: cfg.DataDir, Advertise: cfg.Advertise, Log: cfg.Log})
	if err != nil {
		return fmt.Errorf("relay: %w", err)
	}
	if cfg.MetricsListen != "" {
		l, err := net.Listen("tcp", cfg.MetricsListen)
		if err != nil {
			return fmt.Errorf("relay: --metrics-listen: %w", err)
		}
		metrics := &http.Server{Handler: s.MetricsHandler(), ReadHeaderTimeout: 5 * time.Second, IdleTimeout: time.Minute}
		defer metrics.Close()
		go func() { _ = metrics.Serve(l) }()
	}
	stop, err := startNotifier(ctx, cfg, s)
	if err != nil {
		return err
	}
	defer stop()
	cfg.Log.Info("relay is up", "listen", l.Addr().String(), "advertise", cfg.Advertise, "version", Version)
	return s.Serve(ctx, l)
}
