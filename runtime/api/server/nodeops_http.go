package server

import (
	"context"
	"encoding/json"
	"net/http"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/api/access"
)

// nodeRoutes serves NodeOperations over HTTP.
type nodeRoutes struct{ *Server }

func (s nodeRoutes) add(reads, all *http.ServeMux) {
	route(reads, "/v1/nodes/{name}/process", s.process)
	route(reads, "/v1/nodes/{name}/log", s.log)
	route(reads, "/v1/nodes/{name}/check", s.check)
	route(all, "/v1/nodes/{name}/restart", s.post(rpc.NodeOperations_Restart_FullMethodName, NodeOperations.Restart))
	route(all, "/v1/nodes/{name}/reboot", s.post(rpc.NodeOperations_Reboot_FullMethodName, NodeOperations.Reboot))
}

// admit authorizes a request as a call of a method.
func (s nodeRoutes) admit(r *http.Request, method string, params []string) error {
	if err := s.access.Authorize(r.Context(), access.CallerOf(r.Context()), method); err != nil {
		return err
	}
	if s.config.NodeOperations == nil {
		return notServed("operations on nodes")
	}
	return onlyParams(r, params)
}

func (s nodeRoutes) process(w http.ResponseWriter, r *http.Request) error {
	if err := s.admit(r, rpc.NodeOperations_Process_FullMethodName, nil); err != nil {
		return err
	}
	p, err := s.config.NodeOperations.Process(r.Context(), &rpc.NodeProcessRequest{Node: r.PathValue("name")})
	if err != nil {
		return err
	}
	return writeMessage(w, p)
}

func (s nodeRoutes) check(w http.ResponseWriter, r *http.Request) error {
	if err := s.admit(r, rpc.NodeOperations_Check_FullMethodName, nil); err != nil {
		return err
	}
	report, err := s.config.NodeOperations.Check(r.Context(), &rpc.NodeCheckRequest{Node: r.PathValue("name")})
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, json.RawMessage(report.GetJson()))
	return nil
}

func (s nodeRoutes) log(w http.ResponseWriter, r *http.Request) error {
	if err := s.admit(r, rpc.NodeOperations_Log_FullMethodName, []string{"follow", "tail", "since"}); err != nil {
		return err
	}
	o, err := parseLogOptions(r)
	if err != nil {
		return err
	}
	q := &rpc.NodeLogRequest{Node: r.PathValue("name"), Follow: o.Follow, Tail: new(int64(o.Tail))}
	if !o.Since.IsZero() {
		q.Since = o.Since.UnixNano()
	}
	ctx, done := s.life.with(r.Context())
	defer done()
	stream := &httpStream{
		calls: s.calls, w: w, kind: "text/plain; charset=utf-8", queue: 1,
		asLine: func(err error) []byte { return []byte("error: " + err.Error() + "\n") },
	}
	return stream.run(r.Context(), func(out *sendQueue[[]byte]) error {
		return s.config.NodeOperations.Log(ctx, q, func(m *rpc.NodeLogResponse) error {
			var text []byte
			if m.GetNotice() != "" {
				text = []byte("warren: " + m.GetNotice() + "\n")
			}
			for _, line := range m.GetLines() {
				text = append(append(text, line...), '\n')
			}
			return out.put(ctx, text, 0)
		})
	})
}

type restartCall func(NodeOperations, context.Context, *rpc.NodeRestartRequest) (*rpc.NodeRestartResponse, error)

// post serves a restart or reboot. No other site can forge one in a browser, since it cannot read the ID.
func (s nodeRoutes) post(method string, call restartCall) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		if r.Method != http.MethodPost {
			w.Header().Set("Allow", http.MethodPost)
			writeJSON(w, http.StatusMethodNotAllowed, map[string]string{"error": "use POST"})
			return nil
		}
		err := s.admit(r, method, []string{"id", "force", "dryRun"})
		if err != nil {
			return err
		}
		q := r.URL.Query()
		request := &rpc.NodeRestartRequest{Node: r.PathValue("name"), Id: q.Get("id")}
		if request.Force, err = parseFlag(q.Get("force"), "force"); err != nil {
			return err
		}
		if request.DryRun, err = parseFlag(q.Get("dryRun"), "dryRun"); err != nil {
			return err
		}
		if q.Has("dryRun") && q.Get("dryRun") == "" { // which would otherwise be the real thing
			return rpc.Invalid("parameter dryRun: write dryRun=true")
		}
		answer, err := call(s.config.NodeOperations, r.Context(), request)
		if err != nil {
			return err
		}
		return writeMessage(w, answer)
	}
}

func writeMessage(w http.ResponseWriter, m proto.Message) error {
	text, err := protojson.MarshalOptions{EmitUnpopulated: true}.Marshal(m)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, json.RawMessage(text))
	return nil
}
