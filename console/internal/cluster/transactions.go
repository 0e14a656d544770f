// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"net/http"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/kafka/admin/txns"
)

// Transactions lists the open transactions, and the partitions that they block.
func (c *Cluster) Transactions(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := withBrokerTimeout(r)
	defer cancel()
	open, err := txns.Find(ctx, c.adm)
	if err != nil {
		reply.Fail(w, problemOf(err))
		return
	}
	reply.JSON(w, Page[txns.Open]{len(open), append([]txns.Open{}, open[:min(len(open), maxItems)]...)})
}
