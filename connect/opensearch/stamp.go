// SPDX-License-Identifier: Apache-2.0

package opensearch

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/internal/httpclient"
)

// A stamp is a short string that the worker commits with a partition's offset (see [connect.Stamper]). This sink's
// stamps have the form "INDEX IDENTITY", where the identity is the index's UUID. A changed UUID shows that the index
// was recreated.

// aliased is the identity of an alias or a data stream, which has no single UUID because its indexes may come and go.
const aliased = "alias"

// rejectedSuffix is appended to a partition's stamp if the sink has rejected a record since the last table snapshot
// began in that partition.
const rejectedSuffix = " rejected"

// Stamp implements [connect.Stamper].
func (w *writer) Stamp(ctx context.Context, stamps map[connect.Partition]string) ([]connect.Partition, error) {
	for p, stamp := range stamps {
		index, had := strings.CutSuffix(stamp, rejectedSuffix)
		// Take the flag from the stamp, unless this task has changed it: another task may have owned the partition.
		if stamps[p] = index; !w.unstamped[p] {
			w.rejected[p] = had
		}
	}
	lost, err := w.stampIndexes(ctx, stamps)
	for p := range stamps {
		if delete(w.unstamped, p); w.rejected[p] {
			stamps[p] += rejectedSuffix
		}
	}
	return lost, err
}

// stampIndexes sets each partition's stamp from the index that received the partition's last record. It returns the
// partitions whose index was deleted or recreated.
func (w *writer) stampIndexes(ctx context.Context, stamps map[connect.Partition]string) (lost []connect.Partition, _ error) {
	identities := map[string]string{}
	for p, stamp := range stamps {
		stamped, was, _ := strings.Cut(stamp, " ")
		index := cmp.Or(w.written[p], stamped)
		if delete(w.written, p); index == "" || w.forbidden {
			continue
		}
		is, known := identities[index]
		if !known {
			var err error
			if is, err = w.identify(ctx, index); httpclient.Status(err) == http.StatusForbidden {
				w.task.Log.Warn("the sink lacks permission to read the index settings, so it can't detect a deleted index", "index", index, "err", err)
				w.forbidden = true
				continue
			} else if err != nil {
				return nil, fmt.Errorf("read the settings of the index %q: %w", index, err)
			}
			identities[index] = is
		}
		if index == stamped && is != was && is != aliased {
			lost = append(lost, p)
		}
		if stamps[p] = ""; is != "" {
			stamps[p] = index + " " + is
		}
	}
	return lost, nil
}

// identify returns the UUID of an index. It returns the constant aliased for an alias or a data stream, and "" if
// nothing has that name.
func (w *writer) identify(ctx context.Context, index string) (string, error) {
	var found map[string]struct {
		Settings struct {
			Index struct {
				UUID string `json:"uuid"`
			} `json:"index"`
		} `json:"settings"`
	}
	err := w.cluster.client.Retry(ctx, func() error {
		return w.cluster.call(ctx, http.MethodGet, "/"+url.PathEscape(index)+"/_settings/index.uuid", nil, &found)
	})
	if httpclient.Status(err) == http.StatusNotFound {
		return "", nil
	}
	return cmp.Or(found[index].Settings.Index.UUID, aliased), err
}
