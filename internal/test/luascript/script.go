package luascript

import (
	"strconv"
	"strings"
	"sync"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/parse"

	"github.com/redlock-go/redlock/internal/wire"
)

// Script is a compiled script. It is safe for concurrent use.
type Script struct{ proto *lua.FunctionProto }

// interpreter is a Lua state. One call at a time uses it.
type interpreter struct {
	state *lua.LState
	call  func(args []string) wire.Value
}

var (
	compiled     sync.Map // text → Script
	interpreters = sync.Pool{New: func() any { return newInterpreter() }}
)

func newInterpreter() *interpreter {
	in := &interpreter{state: lua.NewState(lua.Options{SkipOpenLibs: true})}
	for name, open := range map[string]lua.LGFunction{
		lua.BaseLibName: lua.OpenBase, lua.TabLibName: lua.OpenTable,
		lua.StringLibName: lua.OpenString, lua.MathLibName: lua.OpenMath,
	} {
		in.state.Push(in.state.NewFunction(open))
		in.state.Push(lua.LString(name))
		in.state.Call(1, 0)
	}
	in.state.SetGlobal("redis", in.state.SetFuncs(in.state.NewTable(), map[string]lua.LGFunction{
		"call": func(l *lua.LState) int {
			reply := in.command(l)
			if reply.Kind == wire.Failure {
				l.RaiseError("%s", reply.Text)
			}
			l.Push(toLua(l, reply))
			return 1
		},
		"pcall": func(l *lua.LState) int {
			l.Push(toLua(l, in.command(l)))
			return 1
		},
	}))
	return in
}

func (in *interpreter) command(l *lua.LState) wire.Value {
	args := make([]string, l.GetTop())
	for i := range args {
		args[i] = l.CheckString(i + 1)
	}
	return in.call(args)
}

// Compile compiles a script, or returns what it made of the same text before.
func Compile(text string) (Script, error) {
	if s, ok := compiled.Load(text); ok {
		return s.(Script), nil
	}
	chunk, err := parse.Parse(strings.NewReader(text), "script")
	if err != nil {
		return Script{}, err
	}
	proto, err := lua.Compile(chunk, "script")
	if err != nil {
		return Script{}, err
	}
	s, _ := compiled.LoadOrStore(text, Script{proto})
	return s.(Script), nil
}

// Run is EVALSHA. args are the number of keys, the keys and the other arguments. call runs one
// command of the script.
func (s Script) Run(args []string, call func(args []string) wire.Value) wire.Value {
	keys, err := strconv.Atoi(args[0])
	if err != nil || keys < 0 || keys > len(args)-1 {
		return failure("Number of keys can't be greater than number of args")
	}
	in := interpreters.Get().(*interpreter)
	defer interpreters.Put(in)
	in.call = call
	l := in.state
	defer l.SetTop(0)
	l.SetGlobal("KEYS", table(l, args[1:1+keys]))
	l.SetGlobal("ARGV", table(l, args[1+keys:]))
	l.Push(l.NewFunctionFromProto(s.proto))
	if err := l.PCall(0, 1, nil); err != nil {
		return failure(err.Error())
	}
	return fromLua(l.Get(-1))
}

func failure(text string) wire.Value { return wire.Value{Kind: wire.Failure, Text: "ERR " + text} }

func table(l *lua.LState, items []string) *lua.LTable {
	t := l.CreateTable(len(items), 0)
	for _, s := range items {
		t.Append(lua.LString(s))
	}
	return t
}

// toLua and fromLua follow the conversion table of the Redis documentation.
func toLua(l *lua.LState, reply wire.Value) lua.LValue {
	switch reply.Kind {
	case wire.Int:
		return lua.LNumber(reply.Int)
	case wire.Text:
		return lua.LString(reply.Text)
	case wire.Status:
		return field(l, "ok", reply.Text)
	case wire.Failure:
		return field(l, "err", reply.Text)
	case wire.List:
		t := l.CreateTable(len(reply.List), 0)
		for _, item := range reply.List {
			t.Append(toLua(l, item))
		}
		return t
	}
	return lua.LFalse
}

func field(l *lua.LState, name, value string) *lua.LTable {
	t := l.CreateTable(0, 1)
	t.RawSetString(name, lua.LString(value))
	return t
}

func fromLua(value lua.LValue) wire.Value {
	switch value := value.(type) {
	case lua.LNumber:
		return wire.Value{Kind: wire.Int, Int: int64(value)}
	case lua.LString:
		return wire.Value{Kind: wire.Text, Text: string(value)}
	case lua.LBool:
		if value {
			return wire.Value{Kind: wire.Int, Int: 1}
		}
	case *lua.LTable:
		if ok := value.RawGetString("ok"); ok != lua.LNil {
			return wire.Value{Kind: wire.Status, Text: ok.String()}
		}
		if err := value.RawGetString("err"); err != lua.LNil {
			return wire.Value{Kind: wire.Failure, Text: err.String()}
		}
		list := wire.Value{Kind: wire.List}
		for i := 1; value.RawGetInt(i) != lua.LNil; i++ {
			list.List = append(list.List, fromLua(value.RawGetInt(i)))
		}
		return list
	}
	return wire.Value{}
}
