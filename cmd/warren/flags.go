package main

import (
	"context"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/go-logr/logr"
	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/bundle/release"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images"
	"warren.io/warren/runtime/host/images/registry"
	"warren.io/warren/runtime/host/machine/devices"
	"warren.io/warren/runtime/host/network/wireguard"
	"warren.io/warren/runtime/node"
	"warren.io/warren/runtime/node/agent"
	"warren.io/warren/runtime/node/check"
	"warren.io/warren/runtime/node/controlplane"
	"warren.io/warren/runtime/node/logs"
)

func dirFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "data-dir", Value: "/var/lib/warren", EnvVars: []string{"WARREN_DATA_DIR"}, Usage: "directory for everything that survives a reboot"},
		&cli.StringFlag{Name: "run-dir", Value: "/run/warren", EnvVars: []string{"WARREN_RUN_DIR"}, Usage: "directory for sockets and state that a reboot may clear"},
	}
}

// dirs returns the directories that a command works in. Every command calls it, so it also refuses arguments that the command does not take.
func dirs(c *cli.Context) (data, run string, err error) {
	if c.Args().Present() && c.Command.ArgsUsage == "" {
		return "", "", usagef("%s %w; got %q", c.Command.Name, errNoArguments, c.Args().First())
	}
	if data, err = filepath.Abs(c.String("data-dir")); err == nil {
		run, err = filepath.Abs(c.String("run-dir"))
	}
	if err == nil && (data == run || data == "/" || run == "/") {
		err = usagef("--data-dir %s and --run-dir %s: must be two separate, dedicated directories", data, run)
	}
	return data, run, err
}

// runFlags are those of run and join.
func runFlags() []cli.Flag {
	return append(slices.Concat(dirFlags(), pullFlags(), imageFlags(), keptLogsFlags(), backupFlags(), meshFlags(), ingressFlags()),
		&cli.StringFlag{Name: "node-name", Usage: "name of this node, fixed at its first start (default: the host name)"},
		&cli.StringFlag{Name: "manifests", Usage: "apply the manifests in this `DIR` at startup and whenever they change"},
		&cli.StringFlag{Name: "manifests-on-failure", Usage: "`ACTION` for manifests whose services fail: Rollback (default) or Hold"},
		&cli.DurationFlag{Name: "manifests-health-timeout", Usage: "`TIME` in which the services changed by the manifests must be running", DefaultText: "10m"},
		&cli.StringFlag{Name: "manifests-decryption", Usage: "`SECRET` with the age key for manifests encrypted with SOPS"},
		&cli.StringFlag{Name: "bundles", Usage: "apply the signed bundles that appear in this `DIR`, in its subdirectories, or on a USB drive mounted there"},
		&cli.StringSliceFlag{Name: "allow-host-path", Usage: "allow tasks to mount this `PATH` of the host and everything below it"},
		&cli.StringSliceFlag{Name: "device", Usage: "offer tasks the device `CLASS=PATH`, like serial=/dev/ttyUSB0; PATH may be a pattern"},
		&cli.BoolFlag{Name: "ipv6-publish", Usage: "open published ports at the IPv6 addresses of this machine, too"},
		&cli.BoolFlag{Name: "ipv6-outbound", Usage: "let tasks connect to IPv6 hosts, from the address of this machine"},
		&cli.BoolFlag{Name: "direct-access",
			Usage: "let other machines reach tasks, virtual IPs, and ports that are published on another network card"},
		&cli.StringFlag{Name: "bypass-firewall", Value: string(host.BypassEarlier),
			Usage: "open these published `PORTS` whatever the firewall says: none, all, or earlier for those from before release 0.2.7"},
		volumePoolFlag(),
		evictionFlag(),
		rebootFlag(),
		lockSettingsFlag(),
		&cli.StringFlag{Name: "containerd", Usage: "use the containerd at this `SOCKET` instead of the built-in one"},
		&cli.StringFlag{Name: "listen", Usage: "also serve the API on `HOST:PORT`, or on a port of all addresses, to holders of the keys in DATA_DIR/keys"},
		&cli.StringFlag{Name: "advertise", Usage: "`HOST:PORT` at which other machines reach --listen, if it is behind NAT (default: detected)"},
		&cli.StringSliceFlag{Name: "managers", Usage: "additional manager address `HOST:PORT` to try, for when all managers have moved"},
		relayTokenFlag(),
		&cli.StringFlag{Name: "unlock-key-file", EnvVars: []string{"WARREN_UNLOCK_KEY_FILE"}, Usage: "`FILE` with the unlock key of the cluster (default: DATA_DIR/keys/unlock.key, created at the first start)"},
		&cli.StringFlag{Name: "release-keys", Value: release.DefaultKeysFile,
			Usage: "upgrade only to releases that are signed by a public SSH key in this `FILE`"},
		&cli.StringFlag{Name: "metrics-listen", Usage: "also serve /healthz, /readyz and /metrics on this loopback `HOST:PORT`, or on a port of 127.0.0.1"},
		&cli.BoolFlag{Name: "pprof", Usage: "serve profiles of this process at /debug/pprof/, on its own socket only"},
		&cli.StringFlag{Name: "log-format", Value: "text", Usage: "text or json"},
		&cli.StringFlag{Name: "log-level", Value: "info", Usage: "debug, info, warn or error"},
	)
}

func readBypass(c *cli.Context) (host.Bypass, error) {
	b := host.Bypass(c.String("bypass-firewall"))
	if b != host.BypassEarlier && b != host.BypassNone && b != host.BypassAll {
		return "", usagef("--bypass-firewall %q: write none, earlier or all", b)
	}
	return b, nil
}

func readConfig(c *cli.Context) (node.Config, error) {
	cfg := node.Config{ManifestsDir: c.String("manifests"), BundlesDir: c.String("bundles"), ImagesDir: c.String("images"), NodeName: c.String("node-name"),
		UnlockKeyFile: c.String("unlock-key-file"), Pprof: c.Bool("pprof"), LogBuffer: &logs.LogBuffer{}, Addons: addons.All()}
	cfg.Containerd = c.String("containerd")
	cfg.IPv6Publish = c.Bool("ipv6-publish")
	cfg.IPv6Outbound = c.Bool("ipv6-outbound")
	cfg.DirectAccess = c.Bool("direct-access")
	cfg.ReleaseKeys = c.String("release-keys")
	cfg.WatchConfig = func(ctx context.Context, report func(error)) { watchConfig(ctx, os.Args, report) }
	cfg.Examine = func() host.Fitness { return check.Fitness(checkConfig(cfg, "")) } // when cfg is complete
	var err error
	for _, p := range c.StringSlice("allow-host-path") {
		if !filepath.IsAbs(p) {
			return cfg, usagef("--allow-host-path %q: write an absolute path", p)
		}
		cfg.HostPaths = append(cfg.HostPaths, filepath.Clean(p))
	}
	if why := meta.CheckName(cfg.NodeName); cfg.NodeName != "" && why != "" {
		return cfg, usagef("--node-name %s", why)
	}
	for _, read := range []func() error{
		func() (err error) {
			cfg.Log, err = newLog(c, io.MultiWriter(cfg.LogBuffer, logs.Writer(logFile{os.Stderr})))
			return err
		},
		func() error { return readAddresses(c, &cfg) },
		func() error { return readManifestsPolicy(c, &cfg) },
		func() (err error) { cfg.Devices, err = readDevices(c); return err },
		func() (err error) { cfg.Registry, err = readRegistry(c); return err },
		func() (err error) { cfg.ImageGC, err = readImageGC(c); return err },
		func() (err error) { cfg.KeptLogs, err = readKeptLogs(c); return err },
		func() error { return readSettings(c, &cfg) },
		func() (err error) { cfg.Backups, err = readBackups(c); return err },
		func() (err error) { cfg.BypassFirewall, err = readBypass(c); return err },
		func() (err error) { cfg.VolumePool, err = readVolumePool(c); return err },
		func() (err error) { cfg.EvictionOff, err = readEvictionOff(c); return err },
		func() error { return readRelayToken(c, &cfg) },
		func() (err error) { cfg.Mesh, err = readMesh(c); return err },
		func() (err error) { cfg.Ingress, err = readIngress(c); return err },
		func() (err error) { cfg.Networks, err = readNetworks(c); return err },
		func() (err error) { cfg.DataDir, cfg.RunDir, err = dirs(c); return err },
	} {
		if err := read(); err != nil {
			return cfg, err
		}
	}
	for _, dir := range []*string{&cfg.ManifestsDir, &cfg.BundlesDir, &cfg.ImagesDir, &cfg.Backups.Dir, &cfg.ReleaseKeys} {
		if *dir != "" {
			if *dir, err = filepath.Abs(*dir); err != nil {
				return cfg, err
			}
		}
	}
	cfg.Operations, err = readOperations(c, cfg)
	return cfg, err
}

func newLog(c *cli.Context, to io.Writer) (logr.Logger, error) {
	var level slog.Level
	if text := c.String("log-level"); level.UnmarshalText([]byte(text)) != nil {
		return logr.Logger{}, usagef("--log-level %q: use debug, info, warn or error", text)
	}
	o := slog.HandlerOptions{Level: level}
	switch format := c.String("log-format"); format {
	case "text":
		return logr.FromSlogHandler(slog.NewTextHandler(to, &o)), nil
	case "json":
		return logr.FromSlogHandler(slog.NewJSONHandler(to, &o)), nil
	default:
		return logr.Logger{}, usagef("--log-format %q: use text or json", format)
	}
}

func readDevices(c *cli.Context) (*devices.Pool, error) {
	p := &devices.Pool{Declared: map[string][]string{}}
	for _, text := range c.StringSlice("device") {
		class, path, ok := strings.Cut(text, "=")
		if _, err := filepath.Match(path, ""); !ok || !v1.IsDeviceClass(class) || !filepath.IsAbs(path) || err != nil {
			return nil, usagef("--device %q: write CLASS=PATH, like serial=/dev/ttyUSB0 or serial=/dev/ttyUSB*", text)
		}
		p.Declared[class] = append(p.Declared[class], filepath.Clean(path))
	}
	return p, nil
}

func pullFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "registry-credentials", Usage: "`FILE` with logins for registries, in the format of Docker's config.json: auths, credHelpers, credsStore"},
		&cli.StringSliceFlag{Name: "registry-mirror", Usage: "`REGISTRY=URL` of a mirror to try before a registry, like docker.io=https://mirror.example:5000; may be repeated"},
		&cli.StringFlag{Name: "registry-ca", Usage: "PEM `FILE` with certificate authorities to trust for registries, besides the system's"},
		&cli.IntFlag{Name: "pull-parallel", Value: registry.DefaultParallel, Usage: "pull at most `N` layers at once, across all images"},
		&cli.StringFlag{Name: "pull-rate", Usage: "pull at most this many `BYTES` per second, across all images, like 2Mi; nodes share it (default: no limit)"},
		&cli.StringFlag{Name: "pull-window", Usage: "use registries only at these `TIMES` of day, like \"01:00-05:00,22:00-23:00 Europe/Berlin\" (default: always)"},
	}
}

func readRegistry(c *cli.Context) (registry.Config, error) {
	const maxParallel, minRate = 64, meta.Bytes(1 << 10)
	out := registry.Config{Credentials: c.String("registry-credentials"), CA: c.String("registry-ca"), Parallel: c.Int("pull-parallel")}
	if out.Parallel < 1 || out.Parallel > maxParallel {
		return out, usagef("--pull-parallel %d: use 1 to %d", out.Parallel, maxParallel)
	}
	if text := c.String("pull-rate"); text != "" {
		rate, err := meta.ParseBytes(text)
		if err != nil {
			return out, usagef("--pull-rate %q: %w", text, err)
		}
		if rate < minRate {
			return out, usagef("--pull-rate %s: use at least %s", text, minRate)
		}
		out.Rate = int64(rate)
	}
	if text := c.String("pull-window"); text != "" {
		w, err := registry.ParseWindow(text)
		if err != nil {
			return out, usagef("--pull-window %w", err)
		}
		out.Window = w
	}
	for _, text := range c.StringSlice("registry-mirror") {
		m, err := registry.ParseMirror(text)
		if err != nil {
			return out, usagef("--registry-mirror %w", err)
		}
		out.Mirrors = append(out.Mirrors, m)
	}
	if _, err := registry.New(out); err != nil {
		return out, usagef("--registry-ca: %w", err)
	}
	return out, nil
}

func imageFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "images", Usage: "import the image archives in this `DIR` before the manifests are applied, and new ones as they appear"},
		&cli.IntFlag{Name: "image-gc-high", Value: 85, Usage: "remove unused images that a registry has when more than this `PERCENT` of the disk is in use; 100: never"},
		&cli.IntFlag{Name: "image-gc-low", Value: 75, Usage: "stop removing images when no more than this `PERCENT` of the disk is in use"},
		&cli.DurationFlag{Name: "image-gc-min-age", Value: 10 * time.Minute, Usage: "keep an image for this `TIME` after it arrived or was last used"},
		&cli.IntFlag{Name: "image-gc-keep",
			Usage: "keep this `NUMBER` of recent unused images of each repository, and remove older ones even if imported; " +
				"0: limit only those fetched for tasks, to 10"},
	}
}

func readImageGC(c *cli.Context) (images.GC, error) {
	gc := images.GC{High: c.Int("image-gc-high"), Low: c.Int("image-gc-low"), MinAge: c.Duration("image-gc-min-age")}
	gc.Keep = c.Int("image-gc-keep")
	switch {
	case gc.Keep < 0:
		return gc, usagef("--image-gc-keep %d: must not be negative", gc.Keep)
	case gc.Keep > 0 && gc.High == 100:
		return gc, usagef("--image-gc-keep %d: cannot be used with --image-gc-high 100, which keeps all images", gc.Keep)
	case gc.High < 1 || gc.High > 100:
		return gc, usagef("--image-gc-high %d: must be 1 to 100 percent", gc.High)
	case gc.Low < 0 || gc.Low >= gc.High:
		return gc, usagef("--image-gc-low %d: must be 0 or more and below --image-gc-high, which is %d", gc.Low, gc.High)
	case gc.MinAge < 0:
		return gc, usagef("--image-gc-min-age %s: must not be negative", gc.MinAge)
	}
	return gc, nil
}

func backupFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "backup-dir", Usage: "write encrypted backups of the cluster to this `DIR` when something has changed"},
		&cli.DurationFlag{Name: "backup-every", Value: 24 * time.Hour, Usage: "how often to check for changes to back up"},
		&cli.IntFlag{Name: "backup-keep", Value: 7, Usage: "how many backups to keep"},
		&cli.StringFlag{Name: "backup-passphrase-file", Usage: "`FILE` whose first line is the passphrase for the backups"},
	}
}

func readBackups(c *cli.Context) (backup.Schedule, error) {
	b := backup.Schedule{Dir: c.String("backup-dir"), PassphraseFile: c.String("backup-passphrase-file"), Interval: c.Duration("backup-every"), Keep: c.Int("backup-keep")}
	switch {
	case b.Dir == "" && b.PassphraseFile != "":
		return b, usagef("--backup-passphrase-file: requires --backup-dir DIR")
	case b.Dir == "":
	case b.PassphraseFile == "":
		return b, usagef("--backup-dir: requires --backup-passphrase-file FILE")
	case b.Interval < time.Second:
		return b, usagef("--backup-every %s: must be at least 1s", b.Interval)
	case b.Keep < 1:
		return b, usagef("--backup-keep %d: must be at least 1", b.Keep)
	}
	return b, nil
}

func meshFlags() []cli.Flag {
	return []cli.Flag{
		&cli.IntFlag{Name: "mesh-port", Value: wireguard.DefaultPort, Usage: "UDP `PORT` of the encrypted tunnels to other nodes, which also use the next port"},
		&cli.DurationFlag{Name: "mesh-key-age", Value: 30 * 24 * time.Hour, Usage: "replace the node's key for the mesh when it is older than this; 0: never"},
		&cli.StringSliceFlag{Name: "mesh-endpoint", Usage: "`IP:PORT` at which other nodes reach --mesh-port, if a router forwards it; may be repeated"},
	}
}

func readMesh(c *cli.Context) (m agent.MeshOptions, err error) {
	if m.Port = c.Int("mesh-port"); m.Port < 1 || m.Port > 65534 {
		return m, usagef("--mesh-port %d: must be 1 to 65534", m.Port)
	}
	if m.KeyAge = c.Duration("mesh-key-age"); m.KeyAge < 0 {
		return m, usagef("--mesh-key-age %s: must not be negative", m.KeyAge)
	}
	for _, text := range c.StringSlice("mesh-endpoint") {
		at, err := netip.ParseAddrPort(text)
		if err != nil || at.Port() == 0 || !at.Addr().IsGlobalUnicast() {
			return m, usagef("--mesh-endpoint %q: must be IP:PORT, like 192.0.2.1:%d", text, wireguard.DefaultPort)
		}
		m.Endpoints = append(m.Endpoints, at)
	}
	return m, nil
}

func ingressFlags() []cli.Flag {
	return []cli.Flag{
		&cli.IntFlag{Name: "ingress-http-port", Value: 80, Usage: "TCP `PORT` for HTTP while an Ingress selects this node; 0: none"},
		&cli.IntFlag{Name: "ingress-https-port", Value: 443, Usage: "TCP `PORT` for HTTPS while such an Ingress has a certificate; 0: none"},
		&cli.StringFlag{Name: "ingress-address", Usage: "the only `IP` on which the ingress listens (default: all addresses)"},
	}
}

func readIngress(c *cli.Context) (l host.IngressListen, err error) {
	for _, name := range []string{"ingress-http-port", "ingress-https-port"} {
		if port := c.Int(name); port < 0 || port > 65535 {
			return l, usagef("--%s %d: must be 1 to 65535, or 0 for none", name, port)
		}
	}
	if l.HTTPPort, l.HTTPSPort = c.Int("ingress-http-port"), c.Int("ingress-https-port"); l.HTTPPort == l.HTTPSPort {
		return l, usagef("--ingress-http-port and --ingress-https-port are both %d: they must differ; spec.nodes keeps an Ingress off a node", l.HTTPPort)
	}
	if text := c.String("ingress-address"); text != "" {
		if l.Address, err = netip.ParseAddr(text); err != nil || l.Address.IsUnspecified() || l.Address.IsMulticast() {
			return l, usagef("--ingress-address %q: write an address of this machine, like 192.0.2.1, or leave it out for all", text)
		}
	}
	return l, nil
}

func networkFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "task-network", Usage: "`NETWORK` of all tasks and nodes in a new cluster (default: " + v1.DefaultTaskNetwork + ", or another one that this host does not use)"},
		&cli.StringFlag{Name: "service-network", Usage: "`NETWORK` of the virtual IPs of services in a new cluster (default: " + v1.DefaultServiceNetwork + ", or likewise another one)"},
	}
}

func readNetworks(c *cli.Context) (controlplane.Networks, error) {
	n := controlplane.Networks{Tasks: c.String("task-network"), Services: c.String("service-network")}
	spec := v1.ClusterSpec{TaskNetwork: n.Tasks, ServiceNetwork: n.Services}
	if n.Services == "" && n.Tasks != "" {
		spec.ServiceNetwork = "192.0.2.0/24" // chosen later; no task network overlaps with this one
	}
	spec.Default()
	var p meta.Problems
	spec.Validate(&p, "spec")
	if err := p.Err(); err != nil {
		return n, usagef("--task-network, --service-network: %w", err)
	}
	return n, nil
}

// readManifestsPolicy reads what happens to manifests of the directory whose services fail, and their key.
func readManifestsPolicy(c *cli.Context, cfg *node.Config) error {
	cfg.ManifestsOnFailure, cfg.ManifestsHealthTimeout = v1.SourceFailure(c.String("manifests-on-failure")), c.Duration("manifests-health-timeout")
	if action := cfg.ManifestsOnFailure; action != "" && action != v1.SourceRollback && action != v1.SourceHold {
		return usagef("--manifests-on-failure %q: write Rollback or Hold", action)
	}
	if c.IsSet("manifests-health-timeout") && cfg.ManifestsHealthTimeout < time.Second {
		return usagef("--manifests-health-timeout %s: write 1s or more", cfg.ManifestsHealthTimeout)
	}
	cfg.ManifestsDecryption = c.String("manifests-decryption")
	if cfg.ManifestsDecryption != "" && meta.CheckName(cfg.ManifestsDecryption) != "" { // it may be the key itself
		return usagef("--manifests-decryption: write the name of a Secret that has the key: warrenctl help secrets")
	}
	return nil
}
