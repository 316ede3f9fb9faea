package enrollment

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/addons/upgrades/guard"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store/durable"
)

// orderFile has a start wipe the node. It has the state of the blank box, and becomes File when the wipe is done, so no
// moment has both an order and a box that could become a node again.
const orderFile = "retirement.json"

// order is the part of a state that comes from a retirement.
type order struct {
	// Node identifies the node to be wiped. One that somebody has recovered here since is another.
	Node         string `json:"node"`
	RelayAddress string `json:"relayAddress,omitempty"`
	// Token is set if the blank box is to have another enrollment token than the configured one.
	Token string `json:"token,omitempty"`
}

func describeNode(id membership.Identity) string {
	return fmt.Sprintf("%s of %s@%d", id.Name, id.Cluster, id.Epoch)
}

// Retiree turns a node back into a blank box.
type Retiree struct {
	Box *Box
	// Wipe removes the node, except for some entries of the data directory.
	Wipe func(ctx context.Context, spared ...string) error
	// Installed is the path of the program of the image.
	Installed string
	// NamesItsSite is set if the configuration fits only the present node.
	NamesItsSite bool

	mu               sync.Mutex
	next             *state
	installedVersion string
}

// nextState returns the state of the blank box. Its keys are made early, so that head office can recognize it.
func (r *Retiree) nextState() (state, keys, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.next == nil {
		s, err := newState()
		if err != nil {
			return s, keys{}, err
		}
		r.next = &s
	}
	k, err := r.next.keys()
	return *r.next, k, err
}

// NextKey implements nodeops.BlankBox.
func (r *Retiree) NextKey() (string, error) {
	_, k, err := r.nextState()
	return k.fullCode, err
}

// Forecast implements nodeops.BlankBox.
func (r *Retiree) Forecast(ctx context.Context, relayAddress, given string) (name, officeKey string, _ error) {
	text := r.nextToken(ctx, given)
	if text == "" {
		return "", "", errors.New("its configuration has no enrollment token")
	}
	token, err := fleet.ParseEnrollmentToken(text)
	if err != nil {
		return "", "", err
	}
	if r.checkImage(ctx) == nil {
		token.Address = cmp.Or(relayAddress, token.Address)
	}
	return token.Name, token.Login, probe(ctx, token)
}

// probeTimeout leaves time for a proxy after a direct connection has failed.
const probeTimeout = 30 * time.Second

// probe knocks at the relay without joining its list. It has keys of its own: a relay that knew the next ones could
// pretend that the box is waiting.
func probe(ctx context.Context, token relay.Token) error {
	s, err := newState()
	if err != nil {
		return err
	}
	k, err := s.keys()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	outcome := fmt.Errorf("the relay at %s does not answer it", token.Address)
	link := relay.BoxLink{
		Token: token, Certificate: k.certificate, OnOffer: func(relay.BoxOffer) {},
		Hello: func() relay.BoxHello {
			return relay.BoxHello{Secret: token.Secret, SiteToken: relay.Hash(s.SiteSecret), Installed: true, Probe: true}
		},
		OnAttempt: func(err error) {
			outcome = err
			cancel()
		},
	}
	link.Run(ctx)
	if relay.ReasonOf(outcome) == relay.NotFound { // the answer to each installed box
		return nil
	}
	return outcome
}

// Condemn implements nodeops.BlankBox.
func (r *Retiree) Condemn(ctx context.Context, relayAddress, given string) error {
	s, _, err := r.nextState()
	if err != nil {
		return err
	}
	id, err := membership.ReadIdentity(r.Box.DataDir)
	if err != nil {
		return err
	}
	s.Retired = &order{Node: describeNode(id), RelayAddress: relayAddress}
	if token := r.nextToken(ctx, given); token != r.Box.Token {
		if _, err := fleet.ParseEnrollmentToken(token); err != nil {
			return fmt.Errorf("the new enrollment token: %w", err)
		}
		s.Retired.Token = token
	}
	data, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return durable.Write(filepath.Join(r.Box.DataDir, orderFile), data)
}

// wipeRetry is the pause before another process repeats a wipe that has failed.
const wipeRetry = 10 * time.Second

// Resume carries out an order that is on disk, and then returns membership.ErrRestart. It returns nil if the start may
// go on.
func (r *Retiree) Resume(ctx context.Context) error {
	dir := r.Box.DataDir
	s, err := readStateFile(filepath.Join(dir, orderFile))
	if errors.Is(err, fs.ErrNotExist) {
		return r.checkStranded()
	}
	if err != nil {
		return fmt.Errorf("this node was to be wiped: %w; try: warren stop, then warren reset", err)
	}
	id, err := membership.ReadIdentity(dir)
	if s.Retired == nil || err == nil && describeNode(id) != s.Retired.Node {
		r.Box.Log.Info("dropping an order to wipe another node than this one")
		return os.Remove(filepath.Join(dir, orderFile))
	}
	r.Box.Log.Info("this node is retired; wiping it")
	r.Box.SetStatus(errors.New("this node is retired, and is being wiped"))
	if err := r.wipe(ctx, s); err != nil {
		r.Box.Log.Error(err, "cannot wipe this node; trying again")
		r.Box.SetStatus(fmt.Errorf("this node is retired, but cannot be wiped: %w", err))
		if !delay.Sleep(ctx, wipeRetry) {
			return ctx.Err()
		}
	}
	return fmt.Errorf("%w: this node is retired", membership.ErrRestart) // a process can open containerd only once
}

// wipe removes the programs of self-upgrades last, since the installed one may be too old to know the order.
func (r *Retiree) wipe(ctx context.Context, s state) error {
	dir := r.Box.DataDir
	programs := string(guard.DirIn(dir))
	if err := r.Wipe(ctx, orderFile, filepath.Base(programs)); err != nil {
		return err
	}
	if s.Retired.Token != "" {
		if err := r.Box.rememberToken(s.Retired.Token); err != nil {
			return err
		}
	}
	token, err := fleet.ParseEnrollmentToken(r.Box.currentToken())
	if address := s.Retired.RelayAddress; err == nil && address != "" && address != token.Address {
		if err := RememberAddress(dir, token.Fingerprint, address); err != nil {
			return err
		}
	}
	if err := durable.Rename(filepath.Join(dir, orderFile), filepath.Join(dir, File)); err != nil {
		return err
	}
	return os.RemoveAll(programs)
}

// checkStranded keeps a retired box that cannot wait from founding a cluster, which would run its old manifests.
func (r *Retiree) checkStranded() error {
	if r.Box.currentToken() != "" || membership.CheckNode(r.Box.DataDir) == nil {
		return nil
	}
	if s, err := readState(r.Box.DataDir); err == nil && s.Retired != nil {
		return errors.New("this machine was retired, and has no enrollment token; " +
			"try: set relay-token to one and restart warren, or warren stop and warren reset")
	}
	return nil
}
