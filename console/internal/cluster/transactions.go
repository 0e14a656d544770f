// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"net/http"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/kafka/admin/txns"
)

// Transactions lists the open transactions, and what they hold back.
func (c *Cluster) Transactions(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := within(r)
	defer cancel()
	open, err := txns.Find(ctx, c.adm)
	if err != nil {
		reply.Fail(w, problemOf(err))
		return
	}
	reply.JSON(w, Page[txns.Open]{len(open), append([]txns.Open{}, open[:min(len(open), maxItems)]...)})
}
