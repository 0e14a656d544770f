// SPDX-License-Identifier: Apache-2.0

// Package console serves a running application over HTTP. It has web pages, and a JSON API under /api, which
// /openapi.json describes. It also has the endpoints through which instances forward interactive queries (package
// query) to each other.
//
//	app, err := processor.Start(ctx, t, processor.Config{Queries: processor.Queries{Address: "127.0.0.1:8092"}, …})
//	…
//	c, err := console.New(app)
//	…
//	defer c.Close()
//	err = http.ListenAndServe("127.0.0.1:8092", c)
//
// [github.com/millrace/millrace.Start] does this when Config.HTTP is set. [ForCluster] shows the topics and groups of
// any Kafka cluster.
//
// A console can be mounted under a path prefix. Instances call each other at [processor.Queries].Address, so append
// the prefix to it, as in "shop-0:8080/admin":
//
//	mux.Handle("/admin/", http.StripPrefix("/admin", c))
//
// The console is read-only, unless [Control] allows the replay of dead letters. Anyone who can reach it can read the
// application's tables and topics. To restrict access, set a token in [processor.Queries].
package console
