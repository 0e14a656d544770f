// SPDX-License-Identifier: Apache-2.0

package rest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connect"
)

// options is a connector's config, as given in a request. JSON numbers and booleans are converted to strings, and null
// to nil.
type options map[string]*string

// UnmarshalJSON implements [json.Unmarshaler].
func (o *options) UnmarshalJSON(data []byte) error {
	var raw map[string]json.RawMessage
	if err := json.Unmarshal(data, &raw); err != nil {
		return fmt.Errorf("a config is an object: %w", err)
	}
	*o = options{}
	for key, value := range raw {
		text := string(value)
		switch value[0] {
		case '{', '[':
			return fmt.Errorf("option %q must be a string, a number or a boolean", key)
		case 'n':
			(*o)[key] = nil
			continue
		case '"':
			if err := json.Unmarshal(value, &text); err != nil {
				return err
			}
		}
		(*o)[key] = &text
	}
	return nil
}

func (o options) config() map[string]string {
	config := map[string]string{}
	for key, text := range o {
		if text != nil {
			config[key] = *text
		}
	}
	return config
}

// checkName rejects a config that names another connector.
func (o options) checkName(name string) error {
	if given := o["name"]; given != nil && *given != name {
		return httpError(http.StatusBadRequest, "The config's name %q differs from the connector's, %q", *given, name)
	}
	return nil
}

type taskID struct {
	Connector string `json:"connector"`
	Task      int    `json:"task"`
}

type info struct {
	Name   string            `json:"name"`
	Config map[string]string `json:"config"`
	Tasks  []taskID          `json:"tasks"`
	Type   connect.Kind      `json:"type"`
}

func (i info) location() string { return "/connectors/" + url.PathEscape(i.Name) }

func infoOf(s connect.Status) info {
	i := info{s.Name, s.Config, []taskID{}, cmp.Or(s.Kind, "unknown")}
	for _, t := range s.Tasks {
		i.Tasks = append(i.Tasks, taskID{s.Name, t.ID})
	}
	return i
}

type taskInfo struct {
	ID     taskID            `json:"id"`
	Config map[string]string `json:"config"`
}

func tasksOf(s connect.Status) []taskInfo {
	tasks := []taskInfo{}
	for _, id := range infoOf(s).Tasks {
		tasks = append(tasks, taskInfo{id, s.Config})
	}
	return tasks
}

type state struct {
	State   connect.State `json:"state"`
	Worker  string        `json:"worker_id"`
	Version string        `json:"version"`
}

type taskState struct {
	ID int `json:"id"`
	state
	Trace    string `json:"trace,omitempty"`
	Restarts int64  `json:"restarts,omitempty"`
	RetryAt  int64  `json:"retry_at,omitempty"`
	Finished bool   `json:"finished,omitempty"`
}

type connectorState struct {
	Name      string       `json:"name"`
	Connector state        `json:"connector"`
	Tasks     []taskState  `json:"tasks"`
	Type      connect.Kind `json:"type"`
}

// stateOf returns a connector's status in Kafka Connect's format. That format names a worker for the connector itself.
// Millrace assigns only tasks to workers, so stateOf names the worker that serves the request.
func (a *api) stateOf(s connect.Status) connectorState {
	c := connectorState{s.Name, state{s.State, a.w.ID(), apiVersion}, []taskState{}, infoOf(s).Type}
	for _, t := range s.Tasks {
		c.Tasks = append(c.Tasks, taskState{t.ID, state{t.State, cmp.Or(t.Worker, a.w.ID()), apiVersion}, t.Trace, t.Restarts, t.RetryAt, t.Finished})
	}
	return c
}

func (a *api) list(r *http.Request) (int, any, error) {
	all, err := a.w.Statuses(r.Context())
	expand, expanded := r.URL.Query()["expand"], map[string]map[string]any{}
	for _, s := range all {
		expanded[s.Name] = map[string]any{}
		if slices.Contains(expand, "info") {
			expanded[s.Name]["info"] = infoOf(s)
		}
		if slices.Contains(expand, "status") {
			expanded[s.Name]["status"] = a.stateOf(s)
		}
	}
	if len(expand) == 0 {
		return http.StatusOK, append([]string{}, slices.Sorted(maps.Keys(expanded))...), err
	}
	return http.StatusOK, expanded, err
}

// get returns a handler that looks up the connector named in the path, and responds with the result of the function
// view.
func (a *api) get(view func(connect.Status) any) handler {
	return func(r *http.Request) (int, any, error) {
		s, err := a.w.Status(r.Context(), r.PathValue("name"))
		return http.StatusOK, view(s), err
	}
}

// changed responds with the connector's info, or with err if the change failed.
func (a *api) changed(r *http.Request, status int, name string, err error) (int, any, error) {
	if err != nil {
		return 0, nil, err
	}
	s, err := a.w.Status(r.Context(), name)
	return status, infoOf(s), err
}

func (a *api) create(r *http.Request) (int, any, error) {
	var body struct {
		Name   string  `json:"name"`
		Config options `json:"config"`
		State  string  `json:"initial_state"`
	}
	if err := decode(r, &body); err != nil {
		return 0, nil, err
	}
	if body.Config == nil {
		return 0, nil, httpError(http.StatusBadRequest, `The request needs "name" and "config"; a config alone goes to PUT /connectors/NAME/config`)
	}
	name := strings.TrimSpace(body.Name)
	if err := body.Config.checkName(name); err != nil {
		return 0, nil, err
	}
	initial := cmp.Or(connect.State(strings.ToUpper(body.State)), connect.Running)
	return a.changed(r, http.StatusCreated, name, a.w.Create(r.Context(), name, body.Config.config(), initial))
}

// optionsOf reads the config in the request body, and the connector's name in the path.
func optionsOf(r *http.Request) (o options, name string, err error) {
	if name, err = r.PathValue("name"), decode(r, &o); err == nil {
		err = o.checkName(name)
	}
	return o, name, err
}

func (a *api) put(r *http.Request) (int, any, error) {
	o, name, err := optionsOf(r)
	created := false
	if err == nil {
		created, err = a.w.Put(r.Context(), name, o.config())
	}
	if created {
		return a.changed(r, http.StatusCreated, name, err)
	}
	return a.changed(r, http.StatusOK, name, err)
}

func (a *api) patch(r *http.Request) (int, any, error) {
	o, name, err := optionsOf(r)
	if err == nil {
		err = a.w.Patch(r.Context(), name, o)
	}
	return a.changed(r, http.StatusOK, name, err)
}

func (a *api) delete(r *http.Request) (int, any, error) {
	return http.StatusNoContent, nil, a.w.Delete(r.Context(), r.PathValue("name"))
}

func (a *api) setState(to connect.State, status int) handler {
	return func(r *http.Request) (int, any, error) {
		return status, nil, a.w.SetState(r.Context(), r.PathValue("name"), to)
	}
}

// flag reads a boolean query parameter.
func flag(r *http.Request, name string) bool {
	return strings.EqualFold(r.URL.Query().Get(name), "true")
}

// restart handles the restart request of KIP-745. It restarts only tasks, because a connector has no running instance
// of its own.
func (a *api) restart(r *http.Request) (int, any, error) {
	s, err := a.w.Status(r.Context(), r.PathValue("name"))
	withTasks, onlyFailed := flag(r, "includeTasks"), flag(r, "onlyFailed")
	if err != nil || !withTasks && !onlyFailed {
		return http.StatusNoContent, nil, err
	}
	resp := a.stateOf(s)
	var tasks []int
	for i, t := range s.Tasks {
		if withTasks && (!onlyFailed || t.State == connect.Failed) {
			tasks, resp.Tasks[i].State = append(tasks, t.ID), "RESTARTING"
		}
	}
	if len(tasks) > 0 {
		err = a.w.Restart(r.Context(), s.Name, tasks...)
	}
	return http.StatusAccepted, resp, err
}

// task returns the task in the path.
func (a *api) task(r *http.Request) (taskState, error) {
	s, err := a.w.Status(r.Context(), r.PathValue("name"))
	if err != nil {
		return taskState{}, err
	}
	for _, t := range a.stateOf(s).Tasks {
		if strconv.Itoa(t.ID) == r.PathValue("task") {
			return t, nil
		}
	}
	return taskState{}, httpError(http.StatusNotFound, "Task %s-%s not found", s.Name, r.PathValue("task"))
}

func (a *api) taskStatus(r *http.Request) (int, any, error) {
	t, err := a.task(r)
	return http.StatusOK, t, err
}

func (a *api) restartTask(r *http.Request) (int, any, error) {
	t, err := a.task(r)
	if err == nil {
		err = a.w.Restart(r.Context(), r.PathValue("name"), t.ID)
	}
	return http.StatusNoContent, nil, err
}

func (a *api) topics(r *http.Request) (int, any, error) {
	name := r.PathValue("name")
	topics, err := a.w.Topics(r.Context(), name)
	return http.StatusOK, map[string]map[string][]string{name: {"topics": topics}}, err
}

func (a *api) resetTopics(r *http.Request) (int, any, error) {
	return http.StatusAccepted, nil, a.w.ResetTopics(r.Context(), r.PathValue("name"))
}
