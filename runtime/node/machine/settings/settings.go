// Package settings keeps what the cluster has declared for a node on its disk, and lets no proxy cut the node off.
package settings

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/dial"
	"warren.io/warren/runtime/policy/nodesettings"
	"warren.io/warren/runtime/store/durable"
)

const fileName = "settings.json"

// state is the content of the file.
type state struct {
	// Declared lacks the proxy settings, which are in Wanted.
	Declared []v1.NodeSetting `json:"declared,omitempty"`
	Wanted   route            `json:"wanted,omitzero"`
	Current  route            `json:"current,omitzero"`
	// Fallbacks were in force before Current, the newest first. They stay until Wanted has reached every upstream.
	Fallbacks []route `json:"fallbacks,omitempty"`
	// Undone says why Wanted has lost against Current.
	Undone string `json:"undone,omitempty"`
}

// Keeper knows the settings that are in force. It applies proxies and host paths itself.
type Keeper struct {
	DataDir string
	Local   v1.NodeSettings  // the machine's own
	Locked  []v1.SettingName // not taken from the cluster
	Log     logr.Logger
	// Decrypt opens a Secret that was delivered to this node.
	Decrypt func(host.Source) (map[string][]byte, error)
	// Upstreams returns the servers through which the node is managed.
	Upstreams func(context.Context) ([]Upstream, error)

	// HostPaths are those in force.
	HostPaths host.AllowedPaths

	wake chans.Signal

	mu       sync.Mutex
	state    state
	damaged  bool // the file could not be read, and nothing has been declared since
	saved    []byte
	unsaved  error
	unusable error // why Wanted cannot be tried
}

// Load puts the saved settings in force.
func (k *Keeper) Load() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.inherit()
	text, err := os.ReadFile(filepath.Join(k.DataDir, fileName))
	if errors.Is(err, fs.ErrNotExist) {
		text, err = []byte("{}"), nil
	}
	if err == nil {
		err = json.Unmarshal(text, &k.state)
	}
	if err != nil {
		k.state, k.damaged = state{}, true
		k.Log.Error(err, "cannot read "+fileName+"; taking the settings from the store")
	} else {
		k.saved = text
	}
	now, _ := k.resolve()
	k.HostPaths.Set(now.HostPaths)
	k.useCurrent()
}

// inherit adds the settings of a machine that this one has replaced to its own, which win.
func (k *Keeper) inherit() {
	old, err := membership.ReadInherited(k.DataDir)
	if err != nil {
		k.Log.Error(err, "cannot read "+membership.InheritedFile+"; the settings of the replaced machine are not in force")
	}
	if len(old.Values) > 0 {
		k.Local, _ = nodesettings.Resolve(k.Local, nil, old.Values)
	}
	for _, name := range old.Locked {
		if !nodesettings.IsLocked(k.Locked, name) {
			k.Locked = append(slices.Clip(k.Locked), name)
		}
	}
}

// Settings returns those in force. known is false if the file is damaged, until the first Declare.
func (k *Keeper) Settings() (now v1.NodeSettings, known bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now, _ = k.resolve()
	return now, !k.damaged
}

func (k *Keeper) resolve() (v1.NodeSettings, []v1.NodeSetting) {
	return nodesettings.Resolve(k.Local, k.Locked, slices.Concat(k.state.Declared, k.state.Current.Values))
}

// Declare takes what the cluster wants, with the Secret of proxy-credentials. Proxies wait for Run.
func (k *Keeper) Declare(declared []v1.NodeSetting, login host.Source) {
	wanted := route{Login: login}
	var others []v1.NodeSetting
	for _, v := range declared {
		if slices.Contains(proxySettings, v.Name) {
			wanted.Values = append(wanted.Values, v)
		} else {
			others = append(others, v)
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.state.Declared, k.damaged = others, false
	if !wanted.equal(k.state.Wanted) {
		k.state.Wanted, k.state.Undone, k.unusable = wanted, "", nil
		k.wake.Broadcast()
	}
	now, _ := k.resolve()
	k.HostPaths.Set(now.HostPaths)
	if k.unsaved == nil && !k.save() {
		k.wake.Broadcast() // Run tries again
	}
}

// save writes the state if it has changed, and reports whether the disk has it.
func (k *Keeper) save() bool {
	text, err := json.Marshal(k.state)
	if err == nil && !bytes.Equal(text, k.saved) {
		err = durable.Write(filepath.Join(k.DataDir, fileName), text)
	}
	if err == nil {
		k.saved = text
	} else if k.unsaved == nil {
		k.Log.Error(err, "cannot save the settings; retrying")
	}
	k.unsaved = err
	return err == nil
}

func (k *Keeper) useCurrent() {
	config, err := k.configOf(k.state.Current)
	if err != nil {
		k.Log.Error(err, "using the proxy without a login")
	}
	dial.SetProxy(config)
}

// Status returns what is in force, and what is not.
func (k *Keeper) Status() v1.NodeSettingsStatus {
	k.mu.Lock()
	defer k.mu.Unlock()
	s := v1.NodeSettingsStatus{Locked: slices.Clone(k.Locked)}
	_, s.Values = k.resolve()
	added, change := k.state.Wanted.changeFrom(k.state.Current)
	switch {
	case k.unusable != nil:
		s.Undone, s.Message = added, "it cannot use "+change+": "+k.unusable.Error()
	case k.state.Undone != "":
		s.Undone, s.Message = added, "it has undone "+change+", which cuts it off from "+k.state.Undone
	case k.unsaved != nil:
		s.Message = "it cannot save its settings, so it would start with the former ones"
	}
	return s
}

// The waits between two rounds of a trial.
const firstRetry, slowestRetry = 2 * time.Second, 5 * time.Minute

// Run tries the declared proxies until ctx ends. It calls changed when Status may have changed.
func (k *Keeper) Run(ctx context.Context, changed func()) {
	for ctx.Err() == nil {
		woken := k.wake.Next()
		current, cancel := context.WithCancel(ctx)
		go func() {
			chans.Wait(current, woken)
			cancel()
		}()
		reached := map[string]bool{}
		for rounds := 1; ; rounds++ {
			done := k.settle(current, reached)
			changed()
			if done || !delay.Sleep(current, delay.Backoff(rounds, firstRetry, slowestRetry)) {
				break
			}
		}
		<-current.Done()
	}
}

// settle runs a round of the trial and puts its result in force. It reports whether nothing is left to do.
func (k *Keeper) settle(ctx context.Context, reached map[string]bool) bool {
	k.mu.Lock()
	before := k.state
	k.mu.Unlock()
	after, err := k.try(ctx, before, reached)

	k.mu.Lock()
	defer k.mu.Unlock()
	if ctx.Err() != nil || k.damaged || !before.Wanted.equal(k.state.Wanted) {
		return false
	}
	after.Declared = k.state.Declared
	k.state, k.unusable = after, err
	if after.Undone != "" && before.Undone == "" {
		k.Log.Info("undoing a change of the proxy", "unreachable", after.Undone)
	}
	isSaved := k.save()
	k.useCurrent()
	return isSaved && after.Current.equal(after.Wanted) && len(after.Fallbacks) == 0
}
