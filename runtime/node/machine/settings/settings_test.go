package settings

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/dial"
	"warren.io/warren/runtime/policy/nodesettings"
)

const oldProxy, newProxy = "http://old.test", "http://new.test"

// site is a machine whose relay answers through some proxies. It runs on a fake clock.
type site struct {
	*testing.T
	dir    string
	local  v1.NodeSettings
	locked []v1.SettingName
	keeper *Keeper
	kill   context.CancelFunc

	mu      sync.Mutex
	working []string
	lost    int // so many of the next probes fail anyway
	probes  []string
}

// withSite starts with oldProxy in force.
func withSite(t *testing.T, test func(*site)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &site{T: t, dir: t.TempDir(), working: []string{oldProxy}, kill: func() {}}
		s.reboot()
		s.declare(oldProxy)
		s.check(oldProxy, "")
		test(s)
	})
}

func (s *site) reboot() {
	s.kill()
	synctest.Wait()
	dial.SetProxy(dial.ProxyConfig{})
	s.keeper = &Keeper{
		DataDir: s.dir, Local: s.local, Locked: s.locked,
		Upstreams: func(context.Context) ([]Upstream, error) { return []Upstream{{"its relay", s.probe}}, nil },
		Decrypt: func(login host.Source) (map[string][]byte, error) {
			return map[string][]byte{"username": []byte("anna\n"), "password": []byte(strings.ToLower(login.Sealed))}, nil
		},
	}
	s.keeper.Load()
	var ctx context.Context
	ctx, s.kill = context.WithCancel(s.Context())
	go s.keeper.Run(ctx, func() {})
	synctest.Wait()
}

func (s *site) probe(_ context.Context, c dial.ProxyConfig) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.probes = append(s.probes, c.HTTPSProxy)
	if s.lost--; s.lost >= 0 || !slices.Contains(s.working, c.HTTPSProxy) {
		return errors.New("no answer")
	}
	return nil
}

// pass lets time go by in which only some proxies work. It returns the probes of that time.
func (s *site) pass(working ...string) []string {
	s.mu.Lock()
	s.working, s.probes = working, nil
	s.mu.Unlock()
	<-time.After(2 * slowestRetry)
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.probes
}

func (s *site) declare(address string) { s.declareAll(v1.NodeSettings{HTTPSProxy: address}, "") }

func (s *site) declareAll(all v1.NodeSettings, sealed string) {
	s.keeper.Declare(nodesettings.Values(all, "cluster"), host.Source{Sealed: sealed})
	synctest.Wait()
}

func (s *site) check(address, message string) {
	s.Helper()
	if got := dial.CurrentProxy().HTTPSProxy; got != address {
		s.Errorf("proxy = %q, want %q", got, address)
	}
	status := s.keeper.Status()
	if !strings.Contains(status.Message, message) || (message == "") != (status.Message == "") {
		s.Errorf("message = %q, want %q", status.Message, message)
	}
	shown := nodesettings.From(status.Values).HTTPSProxy
	if hasLogin := strings.Contains(address, "@"); !hasLogin && shown != address {
		s.Errorf("proxy in the status = %q, want %q", shown, address)
	}
}

func TestProxyIsUndoneUntilItWorks(t *testing.T) {
	withSite(t, func(s *site) {
		s.declare(newProxy)
		s.check(oldProxy, "it has undone https-proxy=http://new.test, which cuts it off from its relay: no answer")
		s.pass()
		s.reboot()
		s.check(oldProxy, "undone")
		s.pass(newProxy)
		s.check(newProxy, "")
	})
}

func TestRemovalIsUndone(t *testing.T) {
	withSite(t, func(s *site) {
		s.declare("")
		s.check(oldProxy, "undone the removal of https-proxy")
		s.declare(oldProxy)
		s.check(oldProxy, "")
	})
}

func TestOutageBlamesNoChange(t *testing.T) {
	withSite(t, func(s *site) {
		s.pass()
		s.declare(newProxy)
		s.check(newProxy, "")
		s.pass(oldProxy, newProxy)
		s.check(newProxy, "")

		s.lost = 1
		s.declare(oldProxy)
		s.check(oldProxy, "")
	})
}

func TestWrongChangesDuringAnOutageAreUndoneAfterIt(t *testing.T) {
	withSite(t, func(s *site) {
		s.pass()
		for _, port := range strings.Fields("1 2 3 4 5") {
			s.declare(newProxy + ":" + port)
			s.reboot()
		}
		s.pass(oldProxy)
		s.check(oldProxy, "undone")
	})
}

func TestCrashBeforeTheTrial(t *testing.T) {
	withSite(t, func(s *site) {
		s.kill()
		s.declare(newProxy)
		s.reboot()
		s.check(oldProxy, "undone")
	})
}

func TestIdleKeeperWritesNothing(t *testing.T) {
	for _, declared := range []string{oldProxy, newProxy} {
		withSite(t, func(s *site) {
			s.declare(declared)
			s.reboot()
			if err := os.Remove(filepath.Join(s.dir, fileName)); err != nil {
				s.Fatal(err)
			}
			s.declare(declared)
			if probes := s.pass(oldProxy); slices.Contains(probes, oldProxy) {
				s.Errorf("probes = %q, want none through the proxy in force", probes)
			}
			if files, _ := os.ReadDir(s.dir); len(files) > 0 {
				s.Errorf("it has written %v", files)
			}
		})
	}
}

func TestLogin(t *testing.T) {
	withSite(t, func(s *site) {
		const withLogin = "http://anna:pa55%2Fword@new.test"
		declared := v1.NodeSettings{HTTPSProxy: newProxy, ProxyCredentials: "gate"}
		s.pass(oldProxy, withLogin)
		s.declareAll(declared, "")
		s.check(oldProxy, "secret gate does not exist")
		s.declareAll(declared, "PA55/WORD")
		s.check(withLogin, "")
		s.declareAll(declared, "WRONG")
		s.reboot()
		s.check(withLogin, "undone proxy-credentials=gate")
		if text, err := os.ReadFile(filepath.Join(s.dir, fileName)); err != nil || strings.Contains(string(text), "pa55") {
			s.Errorf("file = %s, %v, want no password", text, err)
		}
	})
}

func TestNoProxyAppliesAtOnce(t *testing.T) {
	withSite(t, func(s *site) {
		dialer := dial.FromEnvironment()
		s.declareAll(v1.NodeSettings{HTTPSProxy: oldProxy, NoProxy: ".shop.test"}, "")
		for address, want := range map[string]bool{"mirror.shop.test:443": false, "registry.test:443": true} {
			via, _ := dial.ProxyForRequest(&http.Request{URL: &url.URL{Scheme: "https", Host: address}})
			if (via != nil) != want || dialer.Applies(address) != want {
				s.Errorf("%s: proxy = %v, for connections = %v, want one = %v", address, via, dialer.Applies(address), want)
			}
		}
	})
}

func TestMachineWins(t *testing.T) {
	withSite(t, func(s *site) {
		s.declareAll(v1.NodeSettings{HTTPSProxy: oldProxy, HostPaths: []string{"/"}}, "")
		s.local = v1.NodeSettings{HTTPSProxy: newProxy, HostPaths: []string{"/srv"}}
		s.locked = []v1.SettingName{nodesettings.HostPath}
		s.reboot()
		s.check(newProxy, "")
		if got := s.keeper.HostPaths.Or(nil); !slices.Equal(got, []string{"/srv"}) {
			s.Errorf("host paths = %q, want only /srv", got)
		}
	})
}

func TestDamagedFileIsReplaced(t *testing.T) {
	withSite(t, func(s *site) {
		if err := os.WriteFile(filepath.Join(s.dir, fileName), []byte("\x00"), 0o600); err != nil {
			s.Fatal(err)
		}
		s.reboot()
		if _, known := s.keeper.Settings(); known {
			s.Error("the settings count as known")
		}
		s.declare(oldProxy)
		s.reboot()
		s.check(oldProxy, "")
	})
}
