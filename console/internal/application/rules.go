// SPDX-License-Identifier: Apache-2.0

package application

import (
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/dsl/rulebook"
	"github.com/millrace/millrace/internal/dsl/rulereport"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

const ownRulesPath = StatusPath + "/rules"

// Rules lists the rules of all detections that read them from a topic.
type Rules struct {
	Detections []rulereport.Detection `json:"detections"`
	Silent     []Silent               `json:"silent"` // their counts are missing
}

// ServeRules adds the handlers that report [Rules], and the one that checks a rule. None of them changes a rule: only
// a record in the topic does, so the permissions of the cluster apply.
func ServeRules(mux *http.ServeMux, app *processor.App) {
	var nodes []*plan.Node
	p := instance.Of(app).Engine.Plan()
	for _, sub := range slices.Concat(p.Subs, p.Globals) {
		nodes = append(nodes, sub.Nodes...)
	}
	s := ruleServer{app, rulereport.Detectors(nodes)}
	mux.HandleFunc("GET /api/rules", s.list(true))
	mux.HandleFunc("GET "+ownRulesPath, s.list(false))
	mux.Handle("POST /api/rules/check", http.NewCrossOriginProtection().Handler(http.HandlerFunc(s.check)))
}

type ruleServer struct {
	app       *processor.App
	detectors []rulereport.Detector
}

func (s ruleServer) list(askOthers bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		only := r.URL.Query().Get("rule")
		all, err := s.local(only)
		if err != nil {
			reply.Fail(w, problemOf(err))
			return
		}
		if askOthers && len(s.detectors) > 0 {
			var others []Rules
			others, all.Silent = queryPeers[Rules](r.Context(), s.app, func(string) string { return ownRulesPath + "?rule=" + url.QueryEscape(only) })
			for _, other := range others {
				all.add(other)
			}
		}
		reply.JSON(w, all)
	}
}

func (r *Rules) add(other Rules) {
	for _, d := range other.Detections {
		if i := slices.IndexFunc(r.Detections, func(own rulereport.Detection) bool { return own.Name == d.Name }); i >= 0 {
			r.Detections[i].Add(d)
		}
	}
}

func (s ruleServer) local(only string) (all Rules, _ error) {
	for _, d := range s.detectors {
		book, err := d.BookOf(instance.Of(s.app).Engine)
		if err != nil {
			return all, err
		}
		report, err := d.Report(book, only, time.Now())
		if err != nil {
			return all, err
		}
		all.Detections = append(all.Detections, report)
	}
	return all, nil
}

// check responds with the reason why the body would be rejected as the next record of a rule.
func (s ruleServer) check(w http.ResponseWriter, r *http.Request) {
	d, err := rulereport.Choose(s.detectors, func(d rulereport.Detector) string { return d.Name }, r.URL.Query().Get("detection"))
	if err != nil {
		reply.Fail(w, reply.NewProblem(http.StatusNotFound, "no-such-detection", err))
		return
	}
	var book *rulebook.Book
	value, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
	if err != nil {
		reply.Fail(w, reply.NewProblem(http.StatusBadRequest, "bad-request", err))
	} else if book, err = d.BookOf(instance.Of(s.app).Engine); err != nil {
		reply.Fail(w, problemOf(err))
	} else if err = book.Check(r.URL.Query().Get("rule"), value); err != nil {
		reply.Fail(w, reply.NewProblem(http.StatusUnprocessableEntity, "rejected", err))
	} else {
		reply.JSON(w, struct{}{})
	}
}
