package nodesettings

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// The names of the settings.
const (
	HostPath         v1.SettingName = "allow-host-path"
	Device           v1.SettingName = "device"
	RegistryMirror   v1.SettingName = "registry-mirror"
	RegistryCA       v1.SettingName = "registry-ca"
	RegistryLogin    v1.SettingName = "registry-login"
	HTTPProxy        v1.SettingName = "http-proxy"
	HTTPSProxy       v1.SettingName = "https-proxy"
	NoProxy          v1.SettingName = "no-proxy"
	ProxyCredentials v1.SettingName = "proxy-credentials"
	PullRate         v1.SettingName = "pull-rate"
	PullParallel     v1.SettingName = "pull-parallel"
	PullWindow       v1.SettingName = "pull-window"
	KeptLogsAge      v1.SettingName = "kept-logs-age"
	KeptLogsSize     v1.SettingName = "kept-logs-size"
	IPv6Publish      v1.SettingName = "ipv6-publish"
	IPv6Outbound     v1.SettingName = "ipv6-outbound"
	Eviction         v1.SettingName = "eviction"
	RebootWindow                    = v1.SettingRebootWindow

	// All stands for every setting in a list of locked ones.
	All v1.SettingName = "all"
)

// field is a field of v1.NodeSettings as text.
type field struct {
	name      v1.SettingName
	byDefault string
	values    []string
	set       func(string) error // adds to a list, and replaces anything else
}

func fieldsOf(s *v1.NodeSettings) []field {
	return []field{
		list(HostPath, &s.HostPaths, path.Clean),
		list(Device, &s.Devices, cleanDevice),
		list(RegistryMirror, &s.RegistryMirrors, strings.TrimSpace),
		list(RegistryCA, &s.RegistryCAs, func(pem string) string { return strings.TrimSpace(pem) + "\n" }),
		logins(&s.RegistryLogins),
		single(HTTPProxy, "none", &s.HTTPProxy, parseText),
		single(HTTPSProxy, "none", &s.HTTPSProxy, parseText),
		single(NoProxy, "none", &s.NoProxy, parseText),
		single(ProxyCredentials, "none", &s.ProxyCredentials, parseText),
		optional(PullRate, "no limit", &s.PullRate, meta.ParseBytes),
		single(PullParallel, "3", &s.PullParallel, parseCount),
		single(PullWindow, "always", &s.PullWindow, parseText),
		optional(KeptLogsAge, "168h", &s.KeptLogsAge, parseDuration),
		optional(KeptLogsSize, "256Mi", &s.KeptLogsSize, meta.ParseBytes),
		optional(IPv6Publish, "false", &s.IPv6Publish, parseBool),
		optional(IPv6Outbound, "false", &s.IPv6Outbound, parseBool),
		single(Eviction, string(v1.EvictionModeAuto), &s.Eviction, parseEviction),
		single(RebootWindow, v1.NoRebootWindow, &s.RebootWindow, parseText),
	}
}

func list(name v1.SettingName, at *[]string, clean func(string) string) field {
	f := field{name: name, byDefault: "none", set: func(text string) error {
		if text = clean(text); !slices.Contains(*at, text) {
			*at = append(*at, text)
		}
		return nil
	}}
	for _, text := range *at {
		f.values = append(f.values, clean(text))
	}
	return f
}

// logins is a list with one entry for each registry.
func logins(at *[]string) field {
	f := list(RegistryLogin, at, strings.TrimSpace)
	add := f.set
	f.set = func(text string) error {
		registry, _, _ := strings.Cut(strings.TrimSpace(text), "=")
		if i := slices.IndexFunc(*at, func(old string) bool { return strings.HasPrefix(old, registry+"=") }); i >= 0 {
			(*at)[i] = strings.TrimSpace(text)
			return nil
		}
		return add(text)
	}
	return f
}

func single[T comparable](name v1.SettingName, byDefault string, at *T, parse func(string) (T, error)) field {
	f := field{name: name, byDefault: byDefault, set: func(text string) (err error) {
		*at, err = parse(text)
		return err
	}}
	var unset T
	if *at != unset {
		f.values = []string{fmt.Sprint(*at)}
	}
	return f
}

func optional[T comparable](name v1.SettingName, byDefault string, at **T, parse func(string) (T, error)) field {
	f := field{name: name, byDefault: byDefault, set: func(text string) error {
		value, err := parse(text)
		if err == nil {
			*at = &value
		}
		return err
	}}
	if *at != nil {
		f.values = []string{fmt.Sprint(**at)}
	}
	return f
}

func cleanDevice(text string) string {
	if class, pattern, _ := strings.Cut(text, "="); pattern != "" {
		return class + "=" + path.Clean(pattern)
	}
	return text
}

func parseText(text string) (string, error) { return text, nil }

func parseCount(text string) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		return 0, errors.New("write a number of at least 1")
	}
	return n, nil
}

func parseDuration(text string) (meta.Duration, error) {
	d, err := time.ParseDuration(text)
	if err != nil {
		return 0, errors.New("write a time like 90m or 168h")
	}
	return meta.Duration(d), nil
}

func parseBool(text string) (bool, error) {
	on, err := strconv.ParseBool(text)
	if err != nil {
		return false, errors.New("write true or false")
	}
	return on, nil
}

func parseEviction(text string) (v1.EvictionMode, error) {
	mode := v1.EvictionMode(text)
	if mode != v1.EvictionModeAuto && mode != v1.EvictionModeOff {
		return "", errors.New("write auto or off")
	}
	return mode, nil
}

func find(s *v1.NodeSettings, name v1.SettingName) (field, error) {
	var names []string
	for _, f := range fieldsOf(s) {
		if f.name == name {
			return f, nil
		}
		names = append(names, string(f.name))
	}
	return field{}, fmt.Errorf("%q is not a setting; use %s", name, strings.Join(names, ", "))
}

// Set adds a value to a setting that is a list, and replaces that of any other.
func Set(s *v1.NodeSettings, name v1.SettingName, value string) error {
	f, err := find(s, name)
	if err != nil {
		return err
	}
	if err := f.set(value); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// Unset removes a value of a setting, or all its values if value is empty. It reports whether there was one.
func Unset(s *v1.NodeSettings, name v1.SettingName, value string) (bool, error) {
	var unwanted v1.NodeSettings // in the form in which values compare
	_, err := find(s, name)
	if value != "" {
		err = Set(&unwanted, name, value)
	}
	if err != nil {
		return false, err
	}
	before := Values(*s, "")
	after := slices.DeleteFunc(slices.Clone(before), func(v v1.NodeSetting) bool {
		isMeant := value == "" || value == subjectOf(v) || slices.Contains(Values(unwanted, ""), v)
		return v.Name == name && isMeant
	})
	*s = From(after)
	return len(after) < len(before), nil
}

// Values lists what is set, with a source.
func Values(s v1.NodeSettings, source string) (all []v1.NodeSetting) {
	for _, f := range fieldsOf(&s) {
		for _, value := range f.values {
			all = append(all, v1.NodeSetting{Name: f.name, Value: value, Source: source})
		}
	}
	return all
}

// From is the inverse of Values.
func From(values []v1.NodeSetting) (s v1.NodeSettings) {
	for _, v := range values {
		_ = Set(&s, v.Name, v.Value) // fails only for what a later release has stored
	}
	return s
}

// Defaults describes the default of each setting for people.
func Defaults() (all []v1.NodeSetting) {
	for _, f := range fieldsOf(&v1.NodeSettings{}) {
		all = append(all, v1.NodeSetting{Name: f.name, Value: f.byDefault, Source: "default"})
	}
	return all
}

// ParseLocked checks the names of the settings that a machine does not take from the cluster.
func ParseLocked(names []string) (locked []v1.SettingName, err error) {
	for _, text := range names {
		name := v1.SettingName(text)
		if _, err := find(&v1.NodeSettings{}, name); err != nil && name != All {
			return nil, fmt.Errorf("%w, or %s", err, All)
		}
		locked = append(locked, name)
	}
	return locked, nil
}
