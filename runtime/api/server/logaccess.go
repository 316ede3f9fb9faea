package server

import (
	"context"
	"errors"
	"path"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/store"
)

// checkLog denies a log outside the caller's project. id is the name of a container, or NODE/NAME@... from a list.
func (s *Server) checkLog(ctx context.Context, id string) error {
	if c := access.CallerOf(ctx); c.Project == "" || c.Role.IsLimited() { // who has a confinement
		return nil
	}
	name, _, _ := strings.Cut(path.Base(id), "@")
	task := meta.Key{Kind: v1.TaskKind.Name, Name: v1.TaskOf(name)}
	if name == id || s.config.Logs == nil {
		return s.access.CheckLogs(ctx, task)
	}
	found, err := s.config.Logs.List(ctx, &rpc.LogQuery{Of: rpc.ToKey(task)})
	if err != nil {
		return err
	}
	for _, l := range found.Logs {
		if l.Id == id {
			return s.access.CheckLogs(ctx, l.GetWorkload().Meta())
		}
	}
	return store.ErrNotFound
}

// permittedLines replaces lines from outside the caller's project by a remark.
func (s *Server) permittedLines(ctx context.Context, r *rpc.LastLinesResponse) (*rpc.LastLinesResponse, error) {
	if r.GetLog() == nil {
		return r, nil
	}
	switch err := s.access.CheckLogs(ctx, r.Log.GetWorkload().Meta()); {
	case errors.Is(err, store.ErrForbidden):
		return &rpc.LastLinesResponse{Gaps: []string{err.Error()}}, nil
	case err != nil:
		return nil, err
	}
	return r, nil
}
