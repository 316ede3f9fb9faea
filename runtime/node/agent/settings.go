package agent

import (
	"cmp"
	"context"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	imageregistry "warren.io/warren/runtime/host/images/registry"
)

// currentOptions returns the options with the settings that are in force.
func (a *Agent) currentOptions() Options {
	o := a.Options
	o.devices = o.Devices.Declared
	if a.Settings == nil {
		return o
	}
	s, known := a.Settings.Settings()
	o.Registry = a.registryWith(s)
	o.IPv6Publish = *cmp.Or(s.IPv6Publish, &o.IPv6Publish)
	o.IPv6Outbound = *cmp.Or(s.IPv6Outbound, &o.IPv6Outbound)
	if len(s.Devices) > 0 {
		o.devices = map[string][]string{}
	}
	for _, text := range s.Devices {
		class, path, _ := strings.Cut(text, "=")
		o.devices[class] = append(o.devices[class], path)
	}
	kept := host.LogRetention{Age: math.MaxInt64, Size: math.MaxInt64}
	if known && o.KeptLogs != nil { // otherwise the defaults might delete what the cluster wants kept
		kept = *o.KeptLogs
	}
	if s.KeptLogsAge != nil {
		kept.Age = time.Duration(*s.KeptLogsAge)
	}
	if s.KeptLogsSize != nil {
		kept.Size = int64(*s.KeptLogsSize)
	}
	o.KeptLogs = &kept
	return o
}

// isEvictionOff reports whether the machine or the cluster has turned eviction off.
func (a *Agent) isEvictionOff() bool {
	if a.EvictionOff || a.Settings == nil {
		return a.EvictionOff
	}
	s, known := a.Settings.Settings()
	if !known && s.Eviction == "" { // the default might stop a task that the cluster wants left alone
		return true
	}
	return s.Eviction == v1.EvictionModeOff
}

func (a *Agent) registryWith(s v1.NodeSettings) imageregistry.Config {
	c := a.Registry
	c.Authorities = s.RegistryCAs // the name of the machine's own file is among them, and is skipped as no PEM
	c.Logins = a.registryLogins(s.RegistryLogins)
	c.Parallel = cmp.Or(s.PullParallel, c.Parallel)
	if s.PullRate != nil {
		c.Rate = int64(*s.PullRate)
	}
	// The API and the flags have rejected what does not parse.
	if window, err := imageregistry.ParseWindow(s.PullWindow); err == nil {
		c.Window = window
	}
	if len(s.RegistryMirrors) > 0 {
		c.Mirrors = nil
	}
	for _, text := range s.RegistryMirrors {
		if mirror, err := imageregistry.ParseMirror(text); err == nil {
			c.Mirrors = append(c.Mirrors, mirror)
		}
	}
	return c
}

// registryLogins joins the values of the setting with the Secrets that have arrived, which stay sealed until they are used.
func (a *Agent) registryLogins(values []string) (all []imageregistry.Login) {
	delivered := a.deliveredLogins()
	for _, text := range values {
		var login imageregistry.Login
		login.Registry, login.Secret, _ = strings.Cut(text, "=")
		if i := slices.IndexFunc(delivered, func(s host.Source) bool { return s.Name == login.Secret }); i >= 0 {
			login.Open = func() (map[string][]byte, error) { return a.Decrypt(delivered[i]) }
		}
		all = append(all, login)
	}
	return all
}

func (a *Agent) deliveredLogins() []host.Source { return *cmp.Or(a.logins.Load(), new([]host.Source)) }

// followSettings lets the controller of the Node change the settings.
func (a *Agent) followSettings(ctx context.Context) {
	if a.Settings == nil {
		return
	}
	applied, wasKnown := a.Settings.Settings()
	a.work.Go(func() {
		a.Settings.Run(ctx, func() {
			a.Enqueue()
			a.wayOutChanged()
		})
	})
	a.Controllers.Node.SetRegistryLogins = func(delivered []host.Source) {
		if !slices.Equal(delivered, a.deliveredLogins()) {
			a.logins.Store(&delivered)
			a.host.ConfigureRegistry(a.currentOptions().Registry)
		}
	}
	a.Controllers.Node.ApplySettings = func(declared []v1.NodeSetting, login host.Source) (v1.NodeSettingsStatus, []string) {
		a.Settings.Declare(declared, login)
		if now, _ := a.Settings.Settings(); !wasKnown || !reflect.DeepEqual(now, applied) {
			applied, wasKnown = now, true
			a.applyOptions(ctx, a.currentOptions())
		}
		return a.Settings.Status(), a.Settings.HostPaths.Or(a.HostPaths)
	}
}

func (a *Agent) applyOptions(ctx context.Context, o Options) {
	a.Devices.Declare(o.devices)
	a.Registry.Link.SetLimits(o.Registry.Rate, o.Registry.Window)
	a.host.ConfigureRegistry(o.Registry)
	a.host.SetKeptLogs(*o.KeptLogs)
	a.host.SetEvictionOff(a.isEvictionOff())
	a.network.SetIPv6Outbound(o.IPv6Outbound)
	a.setIPv6Ports(ctx, o.IPv6Publish)
}
