package registry

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/remotes/docker"
)

// answers are what the mirrors, and last the registry, have said about a name. containerd returns only one of them, and
// not whose it is, so a misspelt name and a server that is away would pass for each other.
type answers []*lastAnswer

// lastAnswer is a transport that remembers the outcome of its last request.
type lastAnswer struct {
	next   http.RoundTripper
	server string
	base   string // its host and the path of its API
	status int    // 0 if there was no answer
	err    error
}

// RoundTrip implements http.RoundTripper.
func (a *lastAnswer) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := r.Context().Err(); err != nil { // another server has used up the time
		return nil, err
	}
	response, err := a.next.RoundTrip(r)
	a.status, a.err = 0, err
	if err == nil {
		a.status = response.StatusCode
	}
	return response, err
}

func (a *lastAnswer) describe() string {
	switch {
	case a.status == http.StatusNotFound:
		return "has no such image"
	case a.status == http.StatusUnauthorized:
		return "has no such image or requires a login"
	case a.status != 0:
		return fmt.Sprintf("answers %d %s", a.status, http.StatusText(a.status))
	case a.err == nil:
		return "was not asked"
	case errors.Is(a.err, context.DeadlineExceeded):
		return "does not answer"
	}
	return fmt.Sprintf("cannot be asked (%v)", a.err)
}

// record returns the same servers with clients that note their answers.
func (all *answers) record(hosts docker.RegistryHosts) docker.RegistryHosts {
	return func(name string) ([]docker.RegistryHost, error) {
		servers, err := hosts(name)
		*all = nil
		for i := range servers {
			client := *servers[i].Client
			a := &lastAnswer{next: client.Transport, server: "mirror " + servers[i].Host, base: servers[i].Host + servers[i].Path}
			if i == len(servers)-1 {
				a.server = "the registry"
			}
			client.Transport = a
			servers[i].Client = &client
			*all = append(*all, a)
		}
		return servers, err
	}
}

func (all *answers) differ() bool {
	return slices.ContainsFunc(*all, func(a *lastAnswer) bool { return a.status != (*all)[0].status })
}

// MixedAnswersError says what each server has answered, if a registry and its mirrors have failed in different ways.
type MixedAnswersError struct{ error }

// Unwrap returns the cause.
func (e MixedAnswersError) Unwrap() error { return e.error }

func (all *answers) explain(cause error) error {
	var each []string
	for _, a := range *all {
		each = append(each, a.server+" "+a.describe())
	}
	return MixedAnswersError{fmt.Errorf("%s (%w)", strings.Join(each, ", and "), cause)}
}
