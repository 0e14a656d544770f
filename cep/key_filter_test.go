// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/serde"
)

func TestEachKeyWithPartialMatchesIsPresent(t *testing.T) {
	p, in := newKeyFilter(serde.Int64), map[int64]bool{}
	rng := rand.New(rand.NewPCG(1, 1))
	check := func(key int64) (has bool) {
		t.Helper()
		has, err := p.has(key)
		if err != nil || in[key] && !has {
			t.Fatalf("key %d of %d is said to have none, %v", key, len(in), err)
		}
		return has
	}
	for range 400_000 {
		key := rng.Int64N(60_000)
		var err error
		if in[key] {
			err = p.remove(key)
			delete(in, key)
		} else if rng.IntN(3) > 0 {
			err = p.add(key)
			in[key] = true
		}
		if err != nil {
			t.Fatal(err)
		}
		check(key)
	}
	for key := range in {
		check(key)
	}
	wrong := 0
	for key := range int64(10_000) {
		if check(1_000_000 + key) {
			wrong++
		}
	}
	if wrong > 3000 {
		t.Errorf("%d of 10,000 keys without partial matches seem to have some", wrong)
	}
}
