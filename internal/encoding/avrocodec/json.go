// SPDX-License-Identifier: Apache-2.0

package avrocodec

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"math"
	"math/big"
	"strconv"
	"time"
)

// toJSON returns human-readable JSON. Avro's own JSON encoding has decimals as bytes and times as numbers.
func toJSON(v any) ([]byte, error) { return json.Marshal(v, readable) }

var readable = json.JoinOptions(json.Deterministic(true), jsontext.AllowInvalidUTF8(true), json.WithMarshalers(json.JoinMarshalers(
	json.MarshalFunc(func(r *big.Rat) ([]byte, error) {
		digits, _ := r.FloatPrec()
		return []byte(r.FloatString(digits)), nil
	}),
	json.MarshalToFunc(func(e *jsontext.Encoder, t time.Time) error { // also beyond the year 9999
		return e.WriteToken(jsontext.String(t.Format(time.RFC3339Nano)))
	}),
	json.MarshalToFunc(func(e *jsontext.Encoder, d time.Duration) error { return e.WriteToken(jsontext.String(d.String())) }),
	json.MarshalToFunc(notFinite[float32]), json.MarshalToFunc(notFinite[float64]),
)))

func notFinite[F float32 | float64](e *jsontext.Encoder, v F) error {
	if f := float64(v); math.IsNaN(f) || math.IsInf(f, 0) {
		return e.WriteToken(jsontext.String(strconv.FormatFloat(f, 'g', -1, 64)))
	}
	return errors.ErrUnsupported
}
