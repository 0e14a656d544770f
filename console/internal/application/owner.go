// SPDX-License-Identifier: Apache-2.0

package application

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/processor"
)

// An ownerError is the error response of the instance that owns a task.
type ownerError struct{ reply.Problem }

func (e *ownerError) Error() string { return e.Detail }

// askOwner forwards a request to the instance that owns a task. The caller closes the body of the response.
func askOwner(ctx context.Context, app *processor.App, id processor.TaskID, method, path string, body io.Reader) (io.ReadCloser, error) {
	hosts := app.Hosts()
	i := slices.IndexFunc(hosts, func(h processor.Host) bool { return h.QueryAddress != "" && slices.Contains(h.Tasks, id) })
	if i < 0 {
		return nil, &engine.ElsewhereError{Task: id}
	}
	client := instance.Of(app).Peers
	req, err := request(ctx, client, method, hosts[i].QueryAddress+path, body)
	if err != nil {
		return nil, err
	}
	req.Header.Set(forwardedHeader, "1")
	resp, err := client.HTTP.Do(req)
	if err != nil {
		return nil, fmt.Errorf("contact the instance that owns task %s: %w", id, err)
	}
	if resp.StatusCode == http.StatusOK {
		return resp.Body, nil
	}
	var why ownerError
	if err := errors.Join(json.UnmarshalRead(resp.Body, &why.Problem), resp.Body.Close()); err != nil {
		return nil, fmt.Errorf("the instance that owns task %s responded with %s", id, resp.Status)
	}
	return nil, &why
}
