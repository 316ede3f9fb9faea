//go:build e2e

package compose

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"warren.io/warren/e2e/harness"
)

const (
	dockerAPI    = "http://docker/v1.45"
	serviceLabel = "com.docker.compose.service"
)

// dockerSocket is a client of an engine's Docker socket.
type dockerSocket struct{ *http.Client }

func dialSocket(t *testing.T, path string) dockerSocket {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", path)
	}
	s := dockerSocket{&http.Client{Transport: &http.Transport{DialContext: dial, ResponseHeaderTimeout: harness.Timeout}}}
	t.Cleanup(s.CloseIdleConnections)
	return s
}

func (s dockerSocket) get(path string) (string, error) {
	answer := harness.Fetch(s.Client, dockerAPI+path)
	if answer.Err == nil && answer.Code != http.StatusOK {
		return "", fmt.Errorf("%s: %d %s", path, answer.Code, answer.Body)
	}
	return answer.Body, answer.Err
}

func decode[T any](s dockerSocket, path string) (value T, _ error) {
	text, err := s.get(path)
	if err != nil {
		return value, err
	}
	return value, json.Unmarshal([]byte(text), &value)
}

func projectFilter(project string) string {
	return "filters=" + url.QueryEscape(fmt.Sprintf(`{"label": ["com.docker.compose.project=%s"]}`, project))
}

// container is a line of docker ps.
type container struct {
	ID, State, Status string
	Names             []string
	Labels            map[string]string
}

func (s dockerSocket) containers(project string) ([]container, error) {
	return decode[[]container](s, "/containers/json?all=1&"+projectFilter(project))
}

// describe adds what docker ps, inspect and logs say of a project.
func (s dockerSocket) describe(project string, to facts) error {
	all, err := s.containers(project)
	if err != nil {
		return err
	}
	for _, c := range all {
		details, err := decode[struct {
			RestartCount int
			State        struct {
				Status   string
				Running  bool
				ExitCode int
				Health   struct{ Status string }
			}
			HostConfig struct {
				RestartPolicy struct {
					Name              string
					MaximumRetryCount int
				}
			}
		}](s, "/containers/"+c.ID+"/json")
		if err != nil {
			return err
		}
		logs, err := s.get("/containers/" + c.ID + "/logs?stdout=1&stderr=1")
		if err != nil {
			return err
		}
		if !details.State.Running {
			details.State.Health.Status = "" // see endIsNotRecorded
		}
		name := strings.Join(c.Names, " ")
		to["ps "+name] = c.Labels[serviceLabel] + " " + c.State
		to["inspect "+name+": State"] = fmt.Sprintf("%+v", details.State)
		to["inspect "+name+": RestartCount"] = fmt.Sprint(details.RestartCount)
		to["inspect "+name+": RestartPolicy"] = strings.Replace(fmt.Sprintf("%+v", details.HostConfig.RestartPolicy),
			"unless-stopped", "always", 1) // see stoppedStaysStopped
		for stream, text := range splitStreams(logs) {
			to[fmt.Sprint("logs ", name, ": stream ", stream)] = text
		}
	}
	return nil
}

// splitStreams returns the text of the frames by their stream. The order between two streams is left to chance.
func splitStreams(frames string) map[byte]string {
	const header = 8
	streams := map[byte]string{}
	for len(frames) >= header {
		end := min(header+int(binary.BigEndian.Uint32([]byte(frames[4:header]))), len(frames))
		streams[frames[0]] += frames[header:end]
		frames = frames[end:]
	}
	return streams
}

// eventCounts has how often the stream of events has said each thing of a service.
type eventCounts struct {
	mu     sync.Mutex
	counts map[string]int
}

// followEvents counts the events in the life of the containers of a project's services, until the test ends.
func (s dockerSocket) followEvents(t *testing.T, project string) *eventCounts {
	since := fmt.Sprint("&since=", time.Now().Unix()) // dockerd answers before it subscribes
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, dockerAPI+"/events?"+projectFilter(project)+since, nil)
	harness.Must(t, err)
	answer, err := s.Do(request)
	harness.Must(t, err)
	e := &eventCounts{counts: map[string]int{}}
	go func() {
		defer answer.Body.Close()
		for stream := json.NewDecoder(answer.Body); ; {
			var event struct {
				Type, Action string
				Actor        struct{ Attributes map[string]string }
			}
			if stream.Decode(&event) != nil {
				return
			}
			about := event.Actor.Attributes
			isOfService := event.Type == "container" && about["com.docker.compose.oneoff"] != "True"
			if isOfService && slices.Contains([]string{"create", "start", "die", "destroy"}, event.Action) {
				e.mu.Lock()
				e.counts[fmt.Sprintf("events of %s: %s", about[serviceLabel], event.Action)]++ // see endIsNotRecorded
				e.mu.Unlock()
			}
		}
	}()
	return e
}

func (e *eventCounts) describe(to facts) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for event, count := range e.counts {
		to[event] = fmt.Sprint(count)
	}
}

// isComplete reports whether the stream has caught up with the numbers of containers that exist and that run.
func (e *eventCounts) isComplete(existing, running int) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	sum := map[string]int{}
	for event, count := range e.counts {
		sum[strings.Fields(event)[3]] += count
	}
	return sum["create"]-sum["destroy"] == existing && sum["start"]-sum["die"] == running
}
