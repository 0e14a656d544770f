// SPDX-License-Identifier: Apache-2.0

package console

import (
	"net/http"

	"github.com/millrace/millrace/processor"
)

// ServeSQL adds the SQL page to a console that [ForCluster] has returned. h answers POST /api/sql, as /openapi.json
// describes it. The handler is a parameter so that applications do not link an SQL engine: "millrace console" has
// one. Call ServeSQL once, before the first request.
func (c *Console) ServeSQL(h http.Handler) {
	c.mux.Handle("POST /api/sql", http.NewCrossOriginProtection().Handler(h))
	c.sql = true
}

// A noTopology tells the pages that there is no application, and whether there is SQL.
type noTopology struct {
	processor.Description
	SQL bool `json:"sql,omitzero"`
}
