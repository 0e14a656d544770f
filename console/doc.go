// SPDX-License-Identifier: Apache-2.0

// Package console serves what an operator and other programs ask of a running application: pages for a browser, a JSON
// API under /api with its description at /openapi.json, and the answers to other instances of package query.
//
//	app, err := processor.Start(ctx, t, processor.Config{Queries: processor.Queries{Address: "127.0.0.1:8092"}, …})
//	…
//	c, err := console.New(app)
//	…
//	defer c.Close()
//	err = http.ListenAndServe("127.0.0.1:8092", c)
//
// [github.com/millrace/millrace.Start] does that with Config.HTTP. [ForCluster] shows topics and groups of any Kafka
// cluster.
//
// It also works under a path: mux.Handle("/admin/", http.StripPrefix("/admin", c)). Other instances ask for /peers/
// at the root of the address for queries.
//
// Nothing can be changed through it, unless [Control] lets dead letters be replayed. Whoever reaches it can read the tables and topics: with a token, of
// [processor.Queries], only who has that.
package console
