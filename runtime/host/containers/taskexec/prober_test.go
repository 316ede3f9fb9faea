package taskexec

import (
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestProbeWaitsForLateOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, trigger := io.Pipe()
		x := &probeProcess{e: &execution{}, trigger: trigger, codes: make(chan byte, 1)}
		x.output.written = make(chan struct{}, 1)
		p := &Prober{life: t.Context(), all: map[string]*probeProcess{`["check"]`: x}}
		_, _ = x.output.Write([]byte("the previous run"))
		go func() {
			_, _ = in.Read(make([]byte, 1))
			x.codes <- 1
			<-time.After(2 * outputDelay)
			_, _ = x.output.Write([]byte("connection refused"))
		}()
		code, output, err := p.Run(t.Context(), []string{"check"})
		if code != 1 || output != "connection refused" || err != nil {
			t.Errorf("got exit code %d, output %q and error %v", code, output, err)
		}
	})
}
