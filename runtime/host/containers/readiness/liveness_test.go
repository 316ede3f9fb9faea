package readiness

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func quick(r v1.Readiness) v1.Readiness {
	r.Interval, r.StartPeriod = new(meta.Duration(time.Millisecond)), new(meta.Duration(0))
	r.Default()
	return r
}

func TestGRPC(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s, state := grpc.NewServer(), health.NewServer()
	grpc_health_v1.RegisterHealthServer(s, state)
	go func() { _ = s.Serve(l) }()
	defer s.Stop()
	state.SetServingStatus("db", grpc_health_v1.HealthCheckResponse_NOT_SERVING)
	port := l.Addr().(*net.TCPAddr).Port
	task := Task{Address: netip.MustParseAddr("127.0.0.1")}
	for service, want := range map[string]string{"": "", "db": ": NOT_SERVING", "no": `: the server does not know the service "no"`} {
		c := quick(v1.Readiness{GRPC: &v1.GRPCCheck{Port: port, Service: service}, Timeout: new(meta.Duration(time.Minute))})
		if want != "" {
			want = c.Description() + want
		}
		if got, _ := task.ask(t.Context(), c); got != want {
			t.Errorf("%q: %q, want %q", service, got, want)
		}
	}
}

func TestExec(t *testing.T) {
	c := quick(v1.Readiness{Exec: &v1.ExecCheck{Command: []string{"pg_isready", "-q"}}})
	for want, answer := range map[string]Task{
		"":                           {Exec: func(context.Context, []string) (int, string, error) { return 0, "well", nil }},
		"pg_isready -q: exit code 2": {Exec: func(context.Context, []string) (int, string, error) { return 2, "", nil }},
		"pg_isready -q: exit code 1: no such file": {Exec: func(context.Context, []string) (int, string, error) { return 1, "one\nno such file\n", nil }},
		"pg_isready -q: gone":                      {Exec: func(context.Context, []string) (int, string, error) { return 0, "", errors.New("gone") }},
		"pg_isready -q: no answer within 2s":       {Exec: func(context.Context, []string) (int, string, error) { return 0, "", context.DeadlineExceeded }},
	} {
		if got, _ := answer.ask(t.Context(), c); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// A process ends for what lasts, and when its time to start is over; what has passed once is not asked again if once is enough.
func TestVital(t *testing.T) {
	asked := 0
	answers := func(codes ...int) Task {
		asked = 0
		return Task{Exec: func(context.Context, []string) (int, string, error) {
			asked++
			return codes[min(asked, len(codes))-1], "", nil
		}}
	}
	c := quick(v1.Readiness{Exec: &v1.ExecCheck{Command: []string{"x"}}})
	if got := (Vital{Check: c, Task: answers(0, 1, 1, 0, 1, 1, 1, 0), Started: time.Now()}).Run(t.Context()); got != "x: exit code 1" || asked != 7 {
		t.Errorf("%q after %d checks", got, asked)
	}
	if got := (Vital{Check: c, Task: answers(1, 1, 0, 1), Started: time.Now(), Once: true}).Run(t.Context()); got != "" || asked != 3 {
		t.Errorf("once: %q after %d checks", got, asked)
	}
	*c.StartPeriod = meta.Duration(50 * time.Millisecond)
	began := time.Now()
	if got := (Vital{Check: c, Task: answers(1), Started: began, Once: true}).Run(t.Context()); got == "" || time.Since(began) < 50*time.Millisecond {
		t.Errorf("%q after %s", got, time.Since(began))
	}
}
