package sites

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	v1 "warren.io/warren/apis/v1"
	notifications "warren.io/warren/controllers/addons/alerts"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
)

// office is a relay and a webhook, on the clock of synctest.
type office struct {
	t    *testing.T
	file string
	stop func()

	mu      sync.Mutex
	sites   map[string]fleet.State
	changed chan struct{}
	down    bool
	posts   []string
	ids     []string
}

func (o *office) Sites() (all []relay.Site) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for name, state := range o.sites {
		s := relay.Site{Name: name, State: relay.SiteState(state)}
		if state == fleet.Connected || state == fleet.NoQuorum {
			s.State = relay.SiteConnected
			s.Links = []relay.LinkInfo{{Report: relay.Report{Quorum: state == fleet.Connected}}}
		}
		if state != removed {
			all = append(all, s)
		}
	}
	return all
}

func (o *office) Changed() <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.changed
}

func (o *office) send(_ context.Context, m notifications.Message) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.ids = append(o.ids, m.ID)
	if o.down {
		return errors.New("no route")
	}
	var alerts []string
	for _, a := range m.Alerts {
		alerts = append(alerts, a.About.Name+" "+a.Reason)
	}
	o.posts = append(o.posts, strings.Join(alerts, ", "))
	return nil
}

// set changes the sites one after another, 20 s apart.
func (o *office) set(state fleet.State, names ...string) {
	for _, name := range names {
		o.mu.Lock()
		o.sites[name] = state
		close(o.changed)
		o.changed = make(chan struct{})
		o.mu.Unlock()
		time.Sleep(20 * time.Second)
	}
}

func (o *office) setDown(down bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.down = down
}

func (o *office) start() {
	ctx, cancel := context.WithCancel(o.t.Context())
	o.stop = cancel
	go (&notifier{Relay: o, Send: o.send, Delay: time.Minute, File: o.file}).Run(ctx)
	synctest.Wait()
}

func (o *office) expect(posts ...string) {
	o.t.Helper()
	time.Sleep(time.Hour)
	o.mu.Lock()
	defer o.mu.Unlock()
	if !slices.Equal(o.posts, posts) {
		o.t.Fatalf("posts = %q, want %q", o.posts, posts)
	}
	o.posts = nil
}

func TestPosts(t *testing.T) {
	for name, run := range map[string]func(*office){
		"a wave is one message": func(o *office) {
			o.set(fleet.Silent, "a", "b", "c")
			o.expect("a Silent, b Silent, c Silent")
			o.set(fleet.Connected, "a", "b")
			o.set(removed, "c")
			o.expect("a Connected, b Connected, c Deleted")
		},
		"a flapping site is not posted, and hides no other": func(o *office) {
			for range 10 {
				o.set(fleet.Silent, "a", "b")
				o.set(fleet.Connected, "b")
				o.set(fleet.NoQuorum, "a")
			}
			o.stop()
			o.expect("a Silent")
		},
		"a restart repeats nothing": func(o *office) {
			o.set(fleet.Silent, "a")
			o.expect("a Silent")
			o.stop()
			o.set(fleet.Silent, "b", "c")
			o.start()
			time.Sleep(100 * time.Second)
			o.set(fleet.Connected, "b")
			o.expect("c Silent")
		},
		"after its own outage it posts what is still true": func(o *office) {
			o.setDown(true)
			o.set(fleet.Silent, "a", "b", "c")
			o.expect()
			o.setDown(false)
			o.set(fleet.Connected, "a", "b")
			o.expect("c Silent")
		},
		"a retry keeps its ID, a relapse does not": func(o *office) {
			o.setDown(true)
			o.set(fleet.NoQuorum, "a")
			o.expect()
			o.setDown(false)
			for _, state := range []fleet.State{fleet.NoQuorum, fleet.Connected, fleet.NoQuorum} {
				o.set(state, "a")
				o.expect("a " + string(state))
			}
			if ids := slices.Compact(slices.Sorted(slices.Values(o.ids))); len(ids) != 3 {
				o.t.Errorf("IDs = %q, want 3", ids)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := &office{t: t, file: filepath.Join(t.TempDir(), "posted.json")}
				o.sites, o.changed = map[string]fleet.State{"new": fleet.Pending}, make(chan struct{})
				o.set(fleet.Connected, "a", "b", "c")
				o.start()
				o.expect()
				run(o)
			})
		})
	}
}

func TestOpenWebhook(t *testing.T) {
	for text, valid := range map[string]bool{"\ufeffhttp://127.0.0.1/s3cret\r\n": true, "hooks/s3cret": false, "": false} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "url"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := openWebhook(dir, v1.FormatJSON)
		if (err == nil) != valid || err != nil && strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%q: error = %v, want valid = %t and no quote", text, err, valid)
		}
	}
}
