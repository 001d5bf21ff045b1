package wire

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
)

// Kind is the type of a Value.
type Kind uint8

const (
	Nil     Kind = iota // the null reply, of any form
	Int                 // :1
	Text                // $2 ..
	Status              // +OK
	Failure             // -ERR ..
	List                // *2 ..
	Push                // >2 .., which answers no command
)

// Value is one reply of a server. Only the fields of its Kind are set.
type Value struct {
	Kind Kind
	Int  int64
	Text string  // of a Text, Status or Failure
	List []Value // of a List or a Push
}

// Error is an error from a server: "OOM command not allowed …". The method RedisError also makes it
// an error of the client library.
type Error string

func (e Error) Error() string { return Printable(string(e)) }

// RedisError marks the error as one of the server.
func (Error) RedisError() {}

// As lets the client library's functions, such as IsOOMError, read the error. They look for a type that the library
// does not export, but redis.Nil has it.
func (e Error) As(target any) bool {
	pointer := reflect.ValueOf(target)
	if pointer.Type().Elem() != reflect.TypeOf(redis.Nil) {
		return false
	}
	pointer.Elem().SetString(string(e))
	return true
}

// maxTold limits the text of an error, in bytes, because texts end up in logs.
const maxTold = 500

// Err returns the server's error, nil for any other reply. It leaves out the end of a long text.
func (v Value) Err() error {
	if v.Kind != Failure {
		return nil
	}
	if len(v.Text) > maxTold {
		return Error(strings.ToValidUTF8(v.Text[:maxTold], "") + "…")
	}
	return Error(v.Text)
}

// TellsOfFlush reports whether v is the push by which a server tells a tracking connection of FLUSHDB or FLUSHALL.
func (v Value) TellsOfFlush() bool {
	return v.Kind == Push && len(v.List) == 2 && v.List[0].Text == "invalidate" && v.List[1].Kind == Nil
}

// Clone returns a reply that stays valid after the next [Reader.Read].
func (v Value) Clone() Value {
	v.List = slices.Clone(v.List)
	return v
}

// Any returns a reply in the client library's types: nil, int64, string or []any, and an Error for
// a Failure.
func (v Value) Any() any {
	switch v.Kind {
	case Int:
		return v.Int
	case Text, Status:
		return v.Text
	case Failure:
		return Error(v.Text)
	case List:
		list := make([]any, len(v.List))
		for i, e := range v.List {
			list[i] = e.Any()
		}
		return list
	}
	return nil
}

// Of is the inverse of Any, for replies from the client library. It returns false for types that no
// reply to our commands has.
func Of(reply any) (Value, bool) {
	switch r := reply.(type) {
	case nil:
		return Value{}, true
	case int64:
		return Value{Kind: Int, Int: r}, true
	case string:
		return Value{Kind: Text, Text: r}, true
	case []any:
		list := make([]Value, len(r))
		for i, e := range r {
			v, ok := Of(e)
			if !ok {
				return Value{}, false
			}
			list[i] = v
		}
		return Value{Kind: List, List: list}, true
	case map[any]any: // a map in RESP3 is a list of names and values in RESP2
		pairs := make([]any, 0, 2*len(r))
		for name, value := range r {
			pairs = append(pairs, name, value)
		}
		return Of(pairs)
	case error:
		return Value{Kind: Failure, Text: r.Error()}, true
	}
	return Value{}, false
}

// String shows a reply to people. It may be as long as the reply.
func (v Value) String() string {
	switch v.Kind {
	case Nil:
		return "null"
	case List, Push:
		return fmt.Sprint(v.List)
	case Int:
		return fmt.Sprint(v.Int)
	}
	return v.Text
}

// numbers reads the integers at the start of a list into room, and returns how many there are.
func (v Value) numbers(room *[4]int64) (n int) {
	for n < len(v.List) && n < len(room) && v.List[n].Kind == Int {
		room[n] = v.List[n].Int
		n++
	}
	return n
}
