package v1

import (
	"crypto/x509"
	"encoding/pem"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// NodeSettingsRule gives settings to some nodes.
type NodeSettingsRule struct {
	// Nodes selects the nodes. Default: all.
	Nodes NodeSelector `json:"nodes,omitzero"`
	// Set are their settings.
	Set NodeSettings `json:"set"`
}

// NodeSettings are the settings of a machine that the cluster can change.
type NodeSettings struct {
	// HostPaths are the files and directories that tasks may mount, with all below them.
	HostPaths []string `json:"hostPaths,omitempty"`
	// Devices are offered to tasks, as CLASS=PATH. The path may be a pattern.
	Devices []string `json:"devices,omitempty"`
	// RegistryMirrors are tried before a registry, as REGISTRY=URL.
	RegistryMirrors []string `json:"registryMirrors,omitempty"`
	// RegistryCAs are more certificate authorities to trust for registries, in PEM.
	RegistryCAs []string `json:"registryCAs,omitempty"`
	// RegistryLogins name the Secret with the login for a registry, as REGISTRY=SECRET. Only admins can change or use such a
	// Secret.
	RegistryLogins []string `json:"registryLogins,omitempty"`
	// HTTPProxy is the URL of the proxy for HTTP, without a login.
	HTTPProxy string `json:"httpProxy,omitempty"`
	// HTTPSProxy is the URL of the proxy for HTTPS, without a login.
	HTTPSProxy string `json:"httpsProxy,omitempty"`
	// NoProxy lists the hosts, domains and networks that are reached directly, separated by commas.
	NoProxy string `json:"noProxy,omitempty"`
	// ProxyCredentials is the name of a Secret with the username and password for these proxies.
	ProxyCredentials string `json:"proxyCredentials,omitempty"`
	// PullRate limits pulls to so many bytes per second. Default 0: no limit.
	PullRate *meta.Bytes `json:"pullRate,omitempty"`
	// PullParallel is the number of layers that are pulled at once. Default 3.
	PullParallel int `json:"pullParallel,omitempty"`
	// PullWindow is when registries are used, like 01:00-05:00 Europe/Berlin. Default: always.
	PullWindow string `json:"pullWindow,omitempty"`
	// KeptLogsAge is how long the log of a removed task is kept. Default 168h.
	KeptLogsAge *meta.Duration `json:"keptLogsAge,omitempty"`
	// KeptLogsSize limits the logs of all removed tasks. Default 256Mi.
	KeptLogsSize *meta.Bytes `json:"keptLogsSize,omitempty"`
	// IPv6Publish opens published ports at the IPv6 addresses of the machine, too.
	IPv6Publish *bool `json:"ipv6Publish,omitempty"`
	// IPv6Outbound lets tasks connect to IPv6 hosts.
	IPv6Outbound *bool `json:"ipv6Outbound,omitempty"`
	// Eviction is what the node does when memory or disk runs out. Default: auto.
	Eviction EvictionMode `json:"eviction,omitempty"`
	// RebootWindow is when the node reboots if its operating system asks for that, like Sun 03:00-05:00 Europe/Berlin.
	// Default: never.
	RebootWindow string `json:"rebootWindow,omitempty"`
}

// EvictionMode says whether a node stops tasks in a shortage.
type EvictionMode string

// The values of EvictionMode. They are spelled as for the flag.
const (
	EvictionModeAuto EvictionMode = "auto" // it stops a task if another service is about to suffer
	EvictionModeOff  EvictionMode = "off"  // it only reports shortages, and leaves them to the kernel
)

// SettingName names a field of NodeSettings as a flag does, like allow-host-path.
type SettingName string

// NodeSetting is one value of a setting.
type NodeSetting struct {
	// Name is that of the setting, like pull-rate.
	Name SettingName `json:"name"`
	// Value is written as for the flag.
	Value string `json:"value"`
	// Source is machine, or cluster with the constraints of the rule.
	Source string `json:"source,omitempty"`
}

// NodeSettingsStatus is what a node has made of its settings.
type NodeSettingsStatus struct {
	// Values are in force. Defaults are left out.
	Values []NodeSetting `json:"values,omitempty"`
	// Locked are the settings that the machine does not take from the cluster, or all.
	Locked []SettingName `json:"locked,omitempty"`
	// Undone are values of the cluster that the node has undone or cannot use.
	Undone []NodeSetting `json:"undone,omitempty"`
	// Message says why a change is not in force.
	Message string `json:"message,omitempty"`
}

// References implements meta.Referrer.
func (s *ClusterSpec) References() (keys []meta.Key) {
	for _, rule := range s.NodeSettings {
		if name := rule.Set.ProxyCredentials; name != "" {
			keys = append(keys, meta.Key{Kind: "Secret", Name: name})
		}
		for _, text := range rule.Set.RegistryLogins {
			_, name, _ := strings.Cut(text, "=")
			keys = append(keys, meta.Key{Kind: "Secret", Name: name})
		}
	}
	return keys
}

func (s *ClusterSpec) checkNodeSettings(p *meta.Problems, at string) {
	for i, rule := range s.NodeSettings {
		rule.checkNodes(p, at+index(i)+".nodes")
		rule.Set.checkGrants(p, at+index(i)+".set")
		rule.Set.checkServers(p, at+index(i)+".set")
		rule.Set.checkLogins(p, at+index(i)+".set.registryLogins")
		rule.Set.checkLimits(p, at+index(i)+".set")
		rule.Set.checkRebootWindow(p, at+index(i)+".set.rebootWindow")
	}
}

// checkNodes refuses attributes that a node reports itself, since it could then choose its rules.
func (r *NodeSettingsRule) checkNodes(p *meta.Problems, at string) {
	r.Nodes.check(p, at)
	for i, c := range r.Nodes.Parse() {
		isAssigned := c.Key == "node.name" || c.Key == "node.role" || strings.HasPrefix(c.Key, nodeLabelPrefix)
		if c.Key != "" && !isAssigned {
			p.Add(at+".constraints"+index(i), "a node reports %s itself; use node.name, node.role or node.labels.KEY", c.Key)
		}
	}
}

func (s *NodeSettings) checkGrants(p *meta.Problems, at string) {
	for i, name := range s.HostPaths {
		if !path.IsAbs(name) {
			p.Add(at+".hostPaths"+index(i), "%q is not an absolute path", name)
		}
	}
	for i, text := range s.Devices {
		class, pattern, _ := strings.Cut(text, "=")
		if _, err := path.Match(pattern, ""); err != nil || !IsDeviceClass(class) || !path.IsAbs(pattern) {
			p.Add(at+".devices"+index(i), "%q: write CLASS=PATH, like serial=/dev/ttyUSB0 or serial=/dev/ttyUSB*", text)
		}
	}
}

// mirroredRegistry matches the names that an image can begin with: localhost, or a host with a dot or a port.
var mirroredRegistry = meta.Pattern(strings.ReplaceAll(`^(LABEL:\d+|(localhost|LABEL(\.LABEL)+|\[[0-9a-f:]+\])(:\d+)?)$`,
	"LABEL", `[a-z0-9]([a-z0-9-]*[a-z0-9])?`))

// isRegistryName reports whether images call a registry by a name. They call Docker Hub docker.io.
func isRegistryName(name string) bool {
	return mirroredRegistry().MatchString(name) && name != "index.docker.io"
}

// checkLogins quotes no value, since a wrong one may be the password.
func (s *NodeSettings) checkLogins(p *meta.Problems, at string) {
	seen := map[string]bool{}
	for i, text := range s.RegistryLogins {
		registry, secret, _ := strings.Cut(text, "=")
		switch {
		case !isRegistryName(registry) || registry == "registry-1.docker.io" || meta.CheckName(secret) != "":
			p.Add(at+index(i), "write REGISTRY=SECRET, like docker.io=hub-login or registry.example:5000=shop-login")
		case seen[registry]:
			p.Add(at+index(i), "%s is given twice", registry)
		}
		seen[registry] = true
	}
}

// checkServers quotes no value, since a wrong one may contain a password or a key.
func (s *NodeSettings) checkServers(p *meta.Problems, at string) {
	for i, text := range s.RegistryMirrors {
		registry, mirror, _ := strings.Cut(text, "=")
		if !isRegistryName(registry) || !isServerURL(mirror) {
			p.Add(at+".registryMirrors"+index(i), "write REGISTRY=URL without a login, like docker.io=https://mirror.example:5000")
		}
	}
	for i, text := range s.RegistryCAs {
		if !hasOnlyCertificates(text) {
			p.Add(at+".registryCAs"+index(i), "must be certificates in PEM, and no key")
		}
	}
	checkProxy := func(field, proxy string) {
		if proxy != "" && !isServerURL(proxy) {
			p.Add(at+field, "write a URL like http://proxy.example:3128; a login belongs in the Secret of proxyCredentials")
		}
	}
	checkProxy(".httpProxy", s.HTTPProxy)
	checkProxy(".httpsProxy", s.HTTPSProxy)
	if s.ProxyCredentials != "" && meta.CheckName(s.ProxyCredentials) != "" {
		p.Add(at+".proxyCredentials", "write the name of a Secret with the keys username and password")
	}
}

func isServerURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil || strings.ContainsAny(text, "@?#") {
		return false
	}
	return (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != ""
}

func hasOnlyCertificates(text string) bool {
	found := 0
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if _, err := x509.ParseCertificate(block.Bytes); err == nil && block.Type == "CERTIFICATE" {
			found++
		}
	}
	return found > 0 && found == strings.Count(text, "-----BEGIN")
}

func (s *NodeSettings) checkLimits(p *meta.Problems, at string) {
	const maxParallel, minRate, minLogs = 64, meta.Bytes(1 << 10), meta.Bytes(1 << 20)
	if rate := s.PullRate; rate != nil && *rate != 0 && *rate < minRate {
		p.Add(at+".pullRate", "use at least %s, or 0 for no limit", minRate)
	}
	if s.PullParallel < 0 || s.PullParallel > maxParallel {
		p.Add(at+".pullParallel", "%d is out of range; 1 to %d are allowed", s.PullParallel, maxParallel)
	}
	if s.PullWindow != "" && !isPullWindow(s.PullWindow) {
		p.Add(at+".pullWindow", "%q: write times and a time zone like 01:00-05:00,22:00-23:00 Europe/Berlin", s.PullWindow)
	}
	if age := s.KeptLogsAge; age != nil && *age < 0 {
		p.Add(at+".keptLogsAge", "must not be negative")
	}
	if size := s.KeptLogsSize; size != nil && *size != 0 && *size < minLogs {
		p.Add(at+".keptLogsSize", "use at least %s, or 0 to keep none", minLogs)
	}
	modes := []string{string(EvictionModeAuto), string(EvictionModeOff)}
	if s.Eviction != "" && !slices.Contains(modes, string(s.Eviction)) {
		p.Add(at+".eviction", "%s", notAllowed(string(s.Eviction), modes))
	}
}

var pullTimes = meta.Pattern(`^(([01]?\d|2[0-3]):[0-5]\d-(([01]?\d|2[0-3]):[0-5]\d|24:00),)+$`)

func isPullWindow(text string) bool {
	times, zone, _ := strings.Cut(strings.NewReplacer(", ", ",", " - ", "-").Replace(text), " ")
	_, err := time.LoadLocation(zone)
	return err == nil && zone != "Local" && pullTimes().MatchString(times+",")
}
