package registry

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
)

// answering is a server that has one status for all requests. With 0 it is silent, and with -1 it times out at once.
type answering int

func (a answering) RoundTrip(r *http.Request) (*http.Response, error) {
	switch a {
	case -1:
		return nil, context.DeadlineExceeded
	case 0:
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return &http.Response{StatusCode: int(a), Request: r, Body: http.NoBody}, nil
}

func TestResolveSaysWhoAnswered(t *testing.T) {
	mirror, err := ParseMirror("r.example=https://m.example")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		mirror, registry answering
		want             string
	}{
		{404, 0, "mirror m.example has no such image, and the registry does not answer"},
		{-1, 404, "mirror m.example does not answer, and the registry has no such image"},
		{-1, 401, "mirror m.example does not answer, and the registry has no such image or requires a login"},
		{502, 404, "mirror m.example answers 502 Bad Gateway, and the registry has no such image"},
		{404, 404, "r.example/tlil:1: not found"},
		{-1, 0, "the registry does not answer within"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSource(t, Config{Mirrors: []Mirror{mirror}})
			s.clients.Load().mirrored.Transport = c.mirror
			s.clients.Load().direct.Transport = c.registry
			_, err := s.Resolve(t.Context(), "r.example/tlil:1", TaskCredentials{})
			if err == nil || !strings.HasPrefix(err.Error(), c.want) {
				t.Errorf("got %v, want %s", err, c.want)
			}
		})
	}
}
