// SPDX-License-Identifier: Apache-2.0

package taskstore

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// steps is a reader of pieces of one record; after so many it fails.
type steps struct {
	n, reads int
	err      error
}

func (s *steps) Next(ctx context.Context) ([]plan.Raw, kafkaio.Position, error) {
	if ctx.Err() != nil {
		return nil, kafkaio.Position{}, ctx.Err()
	}
	s.reads++
	if s.reads > s.n {
		return nil, kafkaio.Position{}, s.err
	}
	return []plan.Raw{{Offset: int64(s.reads)}}, kafkaio.Position{Offset: int64(s.reads) + 1}, nil
}

func TestAChangelogIsReadOnePieceAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &steps{n: 3, err: io.EOF}
		a := NewReadAhead(t.Context(), r)
		defer a.Close()
		for i := range 3 {
			synctest.Wait()
			if r.reads != i+1 {
				t.Errorf("%d reads before piece %d is taken", r.reads, i)
			}
			recs, next, err := a.Next(t.Context())
			if err != nil || len(recs) != 1 || recs[0].Offset != int64(i+1) || next.Offset != int64(i+2) {
				t.Errorf("piece %d is %v, %v, %v", i, recs, next, err)
			}
		}
		if _, _, err := a.Next(t.Context()); !errors.Is(err, io.EOF) {
			t.Errorf("after the last piece: %v", err)
		}
	})
}

func TestReadingAheadEndsWithWhoReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		NewReadAhead(t.Context(), &steps{n: 3}).Close() // with a piece that nobody takes

		ctx, cancel := context.WithCancel(t.Context())
		a := NewReadAhead(ctx, stuck{})
		cancel()
		if _, _, err := a.Next(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("the end of a read that was given up: %v", err)
		}
		a.Close()
	})
}

func TestOnlyShortChangelogsAreReadBeforeTheirTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const long = maxEarlyReads + 2
		var all []*ReadAhead
		q := ReadAheadQueue{
			Count:   long + 3,
			Offsets: func(i int) int64 { return ShortLog + map[int]int64{long: 1}[i] },
			Open:    func(int) *ReadAhead { all = append(all, NewReadAhead(t.Context(), stuck{})); return all[len(all)-1] },
		}
		for i := range long + 1 {
			want := min(i+1+maxEarlyReads, long)
			if i == long {
				want = q.Count
			}
			a := q.Next()
			if a.Close(); a != all[i] || len(all) != want {
				t.Errorf("at the turn of changelog %d, %d are read, want %d", i, len(all), want)
			}
		}
		q.Close()
		for _, a := range all {
			a.reads.Wait()
		}
	})
}

// stuck is a reader that gets no answer.
type stuck struct{}

func (stuck) Next(ctx context.Context) ([]plan.Raw, kafkaio.Position, error) {
	<-ctx.Done()
	return nil, kafkaio.Position{}, ctx.Err()
}
