// SPDX-License-Identifier: Apache-2.0

package lossless

import (
	"encoding/binary"
	"fmt"
	"sync"
	"time"
)

// A zone note is stored with a value, and records a time zone that the encoding would lose. It begins with one of these
// bytes. Except after zoneUTC, the UTC offset in seconds follows as a varint, and then the zone's name.
const (
	zoneUTC   = 'u'
	zoneLocal = 'l'
	zoneFixed = 'f'
	zoneNamed = 'n' // of the IANA database
)

// time records or restores the zone of a time. The zero time gets no note.
func (w *walk) time(t *time.Time, path uint64) {
	switch {
	case t.IsZero():
	case w.restoring:
		zone, ok := w.find(path)
		if !ok {
			zone = w.zone
		}
		if len(zone) > 0 {
			*t, w.err = inZone(*t, zone, w.plan.format.isJSON())
		}
	default:
		w.note(path, appendZone(w.texts, *t), true)
		zone := w.notes[len(w.notes)-1].text
		w.needed = w.needed || w.inKey || !w.plan.format.keepsZone(*t, zone[0])
		if w.inKey {
			w.checkKey(*t, zone)
		}
	}
}

// checkKey fails if a time that is a map key would differ under == after decoding, so that a lookup would miss it. The
// operator == also compares the address of the zone, and the monotonic clock reading.
func (w *walk) checkKey(t time.Time, zone []byte) {
	if back, _ := inZone(t.Round(0), zone, false); any(back) != any(t) { // no error: the caller has just encoded zone
		w.err = fmt.Errorf("the time %v is the key of a map, which would not find it after a restart: use its UTC()", t)
	}
}

func appendZone(dst []byte, t time.Time) []byte {
	if t.Location() == time.UTC {
		return append(dst, zoneUTC)
	}
	kind := byte(zoneFixed)
	name, offset := t.Zone()
	if t.Location() == time.Local {
		kind, name = zoneLocal, ""
	} else if changes(t) {
		kind, name = zoneNamed, t.Location().String()
	}
	return append(binary.AppendVarint(append(dst, kind), int64(offset)), name...)
}

// keepsZone reports whether the format alone preserves the zone of t, which is of the given kind.
func (f *Format) keepsZone(t time.Time, kind byte) bool {
	return f.isJSON() && textKeeps(t, kind) || f.isAvro() && kind == zoneUTC
}

// textKeeps reports whether the zone of t survives a round trip through RFC 3339. Parsing yields UTC for the offset 0,
// and otherwise the local zone if its offset matches.
func textKeeps(t time.Time, kind byte) bool {
	name, offset := t.Zone()
	if kind == zoneFixed && name == "" {
		_, local := t.Local().Zone()
		return offset != local && offset != 0 && offset%60 == 0
	}
	return kind == zoneUTC || kind == zoneLocal && offset%60 == 0 && (offset != 0 || !changes(t))
}

// changes reports whether the offset of t's zone ever changes, as with daylight saving time.
func changes(t time.Time) bool {
	start, end := t.ZoneBounds()
	return !start.IsZero() || !end.IsZero()
}

// inZone returns t in the zone that a note describes. If this machine lacks the zone or has other rules for it, inZone
// uses the recorded offset.
func inZone(t time.Time, zone []byte, fromText bool) (time.Time, error) {
	if zone[0] == zoneUTC {
		return t.UTC(), nil
	}
	offset, size := binary.Varint(zone[1:])
	if size <= 0 {
		return t, errDamaged
	}
	if fromText { // RFC 3339 has dropped the seconds of the offset
		t = t.Add(-time.Duration(offset%60) * time.Second)
	}
	location := time.Local
	if zone[0] != zoneLocal {
		location = locations.of(zone, zone[1+size:], int(offset))
	}
	if _, has := t.In(location).Zone(); has != int(offset) {
		location = time.FixedZone("", int(offset))
	}
	return t.In(location), nil
}

// A locationCache caches zones by their notes, because loading a zone reads a file.
type locationCache struct {
	mu     sync.RWMutex
	byNote map[string]*time.Location
}

// maxLocations bounds the cache, because offsets and names may come from the input.
const maxLocations = 4096

var locations = locationCache{byNote: map[string]*time.Location{}}

func (c *locationCache) of(zone, name []byte, offset int) *time.Location {
	c.mu.RLock()
	location := c.byNote[string(zone)]
	c.mu.RUnlock()
	if location != nil {
		return location
	}
	location = time.FixedZone(string(name), offset)
	if zone[0] == zoneNamed {
		if named, err := time.LoadLocation(string(name)); err == nil {
			location = named
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.byNote) == maxLocations {
		clear(c.byNote)
	}
	c.byNote[string(zone)] = location
	return location
}
