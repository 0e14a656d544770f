// SPDX-License-Identifier: Apache-2.0

package exactsum

import (
	"encoding/hex"
	"math"
	"math/big"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
)

// The result is the rounded sum of the values that are left, also through the encoding.
func TestASumIsThatOfTheValuesThatAreLeft(t *testing.T) {
	for _, seed := range testkit.Seeds(t, 200) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		var s Sum
		var values []float64
		for range 60 {
			if len(values) > 0 && rnd.IntN(3) == 0 {
				i := rnd.IntN(len(values))
				s.Remove(values[i])
				values = slices.Delete(values, i, i+1)
			} else {
				x := math.Ldexp(float64(rnd.IntN(7)-3), 53*(rnd.IntN(5)-2)+rnd.IntN(3)) // makes ties
				if seed%2 == 0 {
					x = math.Ldexp(rnd.NormFloat64(), rnd.IntN(400)-200)
				}
				s.Add(x)
				values = append(values, x)
			}
			sum := new(big.Float).SetPrec(2000)
			for _, x := range values {
				sum.Add(sum, big.NewFloat(x))
			}
			want, _ := sum.Float64()
			if got := s.Rounded(64); got != want {
				t.Fatalf("the sum of %v is %v, want %v", values, got, want)
			}
			b, err := Serde.Encode(s)
			if err == nil {
				s, err = Serde.Decode(b)
			}
			if err != nil {
				t.Fatal(err)
			}
			s.Resume(want)
		}
	}
}

func TestAResultWithoutItsSumIsTakenToBeExact(t *testing.T) {
	var s Sum
	s.Resume(2.5)
	s.Add(1)
	if got := s.Rounded(64); got != 3.5 || !s.Redundant() {
		t.Errorf("got %v, redundant: %v", got, s.Redundant())
	}
	s.Resume(math.NaN())
	s.Remove(math.NaN())
	if got := s.Rounded(64); !math.IsNaN(got) {
		t.Errorf("got %v, want NaN: the other values are unknown", got)
	}
}

func FuzzSerde(f *testing.F) {
	var s Sum
	s.Field(1).Field(0).Add(0.1)
	b, _ := Serde.Encode(s)
	f.Add(b)
	f.Fuzz(func(t *testing.T, src []byte) {
		s, err := Serde.Decode(src)
		if err != nil {
			return
		}
		first, _ := Serde.Encode(s)
		s, err = Serde.Decode(first)
		if second, _ := Serde.Encode(s); err != nil || !slices.Equal(first, second) {
			t.Fatalf("%x comes back as %x, %v", first, second, err)
		}
	})
}

func TestTheStoredBytesOfFieldsStayAsTheyAre(t *testing.T) {
	var s Sum
	s.Field(1).Resume(2)
	const want = "02" + "0000000c" + "01000000" + "0000000000000000" + "00000014" + "01000000" + "4000000000000000" + "4000000000000000"
	if b, _ := Serde.Encode(s); hex.EncodeToString(b) != want {
		t.Errorf("got %x, want %s", b, want)
	}
}
