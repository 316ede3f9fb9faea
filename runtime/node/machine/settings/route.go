package settings

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/dial"
	"warren.io/warren/runtime/policy/nodesettings"
)

// proxySettings are tried and undone together.
var proxySettings = []v1.SettingName{
	nodesettings.HTTPProxy, nodesettings.HTTPSProxy, nodesettings.NoProxy, nodesettings.ProxyCredentials,
}

// route has the cluster's values of proxySettings. The zero value leaves them to the machine.
type route struct {
	Values []v1.NodeSetting `json:"values,omitempty"`
	Login  host.Source      `json:"login,omitzero"` // sealed for this node
}

func (r route) equal(other route) bool {
	return slices.Equal(r.Values, other.Values) && r.Login.Sealed == other.Login.Sealed
}

// changeFrom returns the values that are new in r, and the whole difference in words.
func (r route) changeFrom(old route) (added []v1.NodeSetting, change string) {
	var words []string
	for _, v := range r.Values {
		hasNewLogin := v.Name == nodesettings.ProxyCredentials && r.Login.Sealed != old.Login.Sealed
		if hasNewLogin || !slices.Contains(old.Values, v) {
			added = append(added, v)
			words = append(words, string(v.Name)+"="+v.Value)
		}
	}
	for _, v := range old.Values {
		if !slices.ContainsFunc(r.Values, func(kept v1.NodeSetting) bool { return kept.Name == v.Name }) {
			words = append(words, "the removal of "+string(v.Name))
		}
	}
	if len(words) == 0 {
		return nil, "its proxy"
	}
	return added, strings.Join(words, " and ")
}

// configOf returns the proxies of this machine with a route. After an error they lack the login.
func (k *Keeper) configOf(r route) (dial.ProxyConfig, error) {
	s, _ := nodesettings.Resolve(k.Local, k.Locked, r.Values)
	config := dial.ProxyConfig{HTTPProxy: s.HTTPProxy, HTTPSProxy: s.HTTPSProxy, NoProxy: s.NoProxy}
	var declared []*string // the machine's own proxies have their own login
	if s.HTTPProxy != k.Local.HTTPProxy {
		declared = append(declared, &config.HTTPProxy)
	}
	if s.HTTPSProxy != k.Local.HTTPSProxy {
		declared = append(declared, &config.HTTPSProxy)
	}
	if s.ProxyCredentials == "" || len(declared) == 0 {
		return config, nil
	}
	user, err := k.userOf(s.ProxyCredentials, r.Login)
	for _, address := range declared {
		if u, err := url.Parse(*address); err == nil {
			u.User = user
			*address = u.String()
		}
	}
	return config, err
}

func (k *Keeper) userOf(secret string, login host.Source) (*url.Userinfo, error) {
	if login.Sealed == "" {
		return nil, fmt.Errorf("secret %s does not exist or has not arrived", secret)
	}
	values, err := k.Decrypt(login)
	if err != nil {
		return nil, fmt.Errorf("secret %s: %w", secret, err)
	}
	line := func(key string) string { return strings.TrimRight(string(values[key]), "\r\n") }
	if line("username") == "" {
		return nil, fmt.Errorf("secret %s needs the keys username and password", secret)
	}
	return url.UserPassword(line("username"), line("password")), nil
}
