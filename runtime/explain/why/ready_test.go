package why

import (
	"testing"

	v1 "warren.io/warren/apis/v1"
)

func TestNotReady(t *testing.T) {
	r := newRig(t)
	r.as("user root", r.web(replicas(1)))
	r.run("web-1-1")
	r.status("web-1-1", func(s *v1.TaskStatus) {
		s.Ready, s.Reason, s.Message = false, v1.ReasonStarting, "has not passed yet: TCP port 80"
	})
	r.says("Task", "web-1-1", "task/web-1-1 has been running on node n1 for 60s, and its readiness check has not passed yet: TCP port 80")
	r.status("web-1-1", func(s *v1.TaskStatus) {
		s.Reason, s.Message = v1.ReasonNotReady, "GET / on port 80: 503 Service Unavailable"
	})
	r.says("Task", "web-1-1", "task/web-1-1 has been running on node n1 for 60s but gets no connections, because it is not ready: GET / on port 80: 503 Service Unavailable",
		"try: warrenctl logs web-1-1 --tail 20")
	r.says("Service", "web", "service/web has 0 of 1 task ready: web-1-1 has been running on node n1 for 60s but gets no connections, because it is not ready: "+
		"GET / on port 80: 503 Service Unavailable")
}
