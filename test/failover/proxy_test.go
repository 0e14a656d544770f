// SPDX-License-Identifier: Apache-2.0

package failover

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"reflect"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/sys/vnet"
)

// proxy returns a dialer whose requests pass through edit. If that returns a function, it may have changed the
// request, and the function gets the response.
func proxy(to dialer, edit func(kmsg.Request) func(kmsg.Response)) dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		server, err := to(ctx, network, address)
		if err != nil {
			return nil, err
		}
		conn, client := vnet.Pipe("client:1", vnet.Addr(address))
		var editors sync.Map // of responses, by correlation id
		go copyFrames(server, client, func(frame []byte) []byte {
			req := kmsg.RequestForKey(int16(binary.BigEndian.Uint16(frame)))
			req.SetVersion(int16(binary.BigEndian.Uint16(frame[2:])))
			head := header(req, 10+int(binary.BigEndian.Uint16(frame[8:]))) // with the client id
			must(0, req.ReadFrom(frame[head:]))
			change := edit(req)
			if change == nil {
				return frame
			}
			editors.Store([4]byte(frame[4:]), func(frame []byte) []byte {
				resp, head := req.ResponseKind(), header(req, 4)
				must(0, resp.ReadFrom(frame[head:]))
				change(resp)
				return resp.AppendTo(frame[:head:head])
			})
			return req.AppendTo(frame[:head:head])
		})
		go copyFrames(client, server, func(frame []byte) []byte {
			if editor, ok := editors.Load([4]byte(frame)); ok {
				return editor.(func([]byte) []byte)(frame)
			}
			return frame
		})
		return conn, nil
	}
}

// header returns the length of a header with its empty tags, if its version has tags.
func header(req kmsg.Request, fields int) int {
	if req.IsFlexible() {
		return fields + 1
	}
	return fields
}

// copyFrames copies edited messages until a connection ends. edit gets them without their length.
func copyFrames(dst, src net.Conn, edit func(frame []byte) []byte) {
	defer dst.Close()
	for {
		var size uint32
		if binary.Read(src, binary.BigEndian, &size) != nil {
			return
		}
		frame := make([]byte, size)
		if _, err := io.ReadFull(src, frame); err != nil {
			return
		}
		frame = edit(frame)
		if _, err := dst.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...)); err != nil {
			return
		}
	}
}

// set sets all fields of a name in a message.
func set(message any, name string, to int64) { setValue(reflect.ValueOf(message), name, to) }

func setValue(v reflect.Value, name string, to int64) {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Slice:
		for i := range v.Len() {
			setValue(v.Index(i), name, to)
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.Name == name {
				value.SetInt(to)
			} else {
				setValue(value, name, to)
			}
		}
	}
}
