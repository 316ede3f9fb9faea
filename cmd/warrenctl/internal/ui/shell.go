package ui

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gorilla/websocket"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/host"
)

const (
	// maxShells is for one login, and maxAllShells for the process. A shell takes 5 to 10 MiB.
	maxShells, maxAllShells = 4, 16
	// maxInput is the longest message of a browser, which is a paste.
	maxInput = 1 << 20
	// shellPause is the least time between two frames, in which a flood of output adds up.
	shellPause = 20 * time.Millisecond
	// lingerTime is how long a connection outlasts its shell, so that the last frame and the reason arrive.
	lingerTime = 3 * time.Second
)

var (
	// shellSilence ends the shell of a browser that has not confirmed a frame for so long. It gets four in that time.
	shellSilence = time.Minute
	allShells    atomic.Int32
)

// tokenFromProtocol moves the token of a WebSocket to where the guards look for it. A browser cannot set the headers
// of a WebSocket, except for the list of its protocols.
func tokenFromProtocol(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, protocol := range websocket.Subprotocols(r) {
			if token, ok := strings.CutPrefix(protocol, "bearer."); ok {
				r = r.Clone(r.Context())
				r.Header.Set("Authorization", "Bearer "+token)
				break // a stranger could have the headers copied thousands of times
			}
		}
		next.ServeHTTP(w, r)
	})
}

// serveShell runs warrenctl exec -it for a WebSocket. It answers any other request with that command line.
func (s *server) serveShell(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	x, program := s.site(q.Get("site")), q.Get("program")
	if x == nil || !namePattern().MatchString(q.Get("task")) || !slices.Contains([]string{"sh", "bash"}, program) {
		http.Error(w, "want site=CONTEXT, task=NAME, and program=sh or bash", http.StatusBadRequest)
		return
	}
	args := arguments(x, "exec", "-it", "task/"+q.Get("task"), "--", program)
	if !websocket.IsWebSocketUpgrade(r) {
		_ = newStream[preview](w).send(preview{Command: commandLine(args)})
		return
	}
	conn, err := (&websocket.Upgrader{Subprotocols: []string{"shell"}}).Upgrade(w, r, nil)
	if err != nil { // Upgrade has answered
		return
	}
	conn.SetReadLimit(maxInput)
	end := s.runShell(r.Context(), conn, args)
	_ = conn.WriteJSON(shellMessage{End: ctl.EscapeAll(end)})
}

// shellMessage is a frame, which the browser confirms, or else the reason why the shell has ended.
type shellMessage struct {
	Frame *screenFrame `json:"frame,omitempty"`
	End   string       `json:"end,omitempty"`
}

// shell connects a browser to a terminal. The browser sends input as binary messages. Its text messages have the size
// of its screen, and each asks for one frame, so frames never pile up.
type shell struct {
	conn   *websocket.Conn
	screen *terminal
	asked  chan struct{}
	sizes  chan host.CommandEvent
}

// runShell runs a verb with a terminal, and returns how it has ended. It has conn closed soon after.
func (s *server) runShell(ctx context.Context, conn *websocket.Conn, args []string) string {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	context.AfterFunc(ctx, func() { time.AfterFunc(lingerTime, func() { _ = conn.Close() }) })
	own, all := s.shells.Add(1), allShells.Add(1)
	defer s.shells.Add(-1)
	defer allShells.Add(-1)
	if own > maxShells || all > maxAllShells {
		return fmt.Sprintf("Too many shells are open: each login may have %d, and all together %d.", maxShells, maxAllShells)
	}
	silence := time.AfterFunc(shellSilence, func() { cancel(errors.New("the browser has not answered")) })
	defer silence.Stop()
	var size screenSize
	if err := conn.ReadJSON(&size); err != nil {
		return "The first message must have the columns and rows of the screen."
	}
	stdin, input := io.Pipe()
	sh := &shell{conn: conn, screen: newTerminal(size, input), asked: make(chan struct{}, 1), sizes: make(chan host.CommandEvent, 1)}
	context.AfterFunc(ctx, func() { _, _ = stdin.Close(), sh.screen.Close() })
	go func() { cancel(sh.receive(size, input, silence)) }()

	var notes strings.Builder
	p := s.newProgram(sh.screen, &notes)
	p.In, p.Terminal = stdin, &ctl.Terminal{Size: commandSize(size), Events: sh.sizes}
	exited, code := make(chan struct{}), 0
	go func() {
		defer close(exited)
		code = s.execute(p, ctx, args)
	}()
	cancel(sh.sendFrames(ctx, exited))
	<-exited
	switch note := strings.TrimSpace(strings.TrimPrefix(notes.String(), "warrenctl: ")); {
	case !errors.Is(context.Cause(ctx), context.Canceled):
		return "The shell was ended: " + context.Cause(ctx).Error() + "."
	case strings.Contains(note, "lost the connection to warren at "): // with addresses that only this server uses
		return "The shell was ended: the connection to the cluster was closed, as after a change of your role or a restart of a manager."
	case code == ctl.CodeCommandNotFound && note != "":
		return "The image of this task has no " + args[len(args)-1] + ".\n" + note
	default:
		return strings.TrimSpace(fmt.Sprintf("%s\nExit code %d", note, code))
	}
}

func commandSize(s screenSize) host.TerminalSize {
	s = s.Bounded()
	return host.TerminalSize{Width: uint32(s.Columns), Height: uint32(s.Rows)}
}

// receive passes on what the browser sends, until that fails.
func (sh *shell) receive(size screenSize, input io.Writer, silence *time.Timer) error {
	for {
		kind, message, err := sh.conn.ReadMessage()
		if err != nil {
			return err
		}
		silence.Reset(shellSilence)
		if kind == websocket.BinaryMessage {
			if _, err := input.Write(message); err != nil {
				return err
			}
			continue
		}
		was := size
		if err := json.Unmarshal(message, &size); err != nil {
			return err
		}
		if size != was {
			if err := sh.screen.Resize(size); err != nil {
				return err
			}
			setLatest(sh.sizes, host.CommandEvent{Size: commandSize(size)})
		}
		setLatest(sh.asked, struct{}{})
	}
}

// setLatest replaces the value in a channel that has room for one, and no other sender.
func setLatest[T any](c chan T, value T) {
	select {
	case <-c:
	default:
	}
	c <- value
}

// sendFrames sends the screen whenever it has changed and the browser is ready, and once more when the verb has exited.
func (sh *shell) sendFrames(ctx context.Context, exited <-chan struct{}) error {
	for {
		if err := sh.sendFrame(); err != nil {
			return err
		}
		select {
		case <-sh.asked:
		case <-exited:
			return sh.sendFrame()
		}
		_ = ctl.Sleep(ctx, shellPause)
		select {
		case <-sh.screen.Changed():
		case <-time.After(shellSilence / 4):
		case <-exited:
			return sh.sendFrame()
		}
	}
}

func (sh *shell) sendFrame() error {
	frame, err := sh.screen.Frame()
	if err != nil {
		return err
	}
	return sh.conn.WriteJSON(shellMessage{Frame: &frame})
}
