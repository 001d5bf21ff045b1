package redistest

import (
	"encoding/json"
	"net"
	"path"
	"regexp"
	"strings"
)

// startRequest is the first message to a keeper.
type startRequest struct {
	Args     []string `json:"args"`
	Dir      string   `json:"dir"`
	Backdate bool     `json:"backdate,omitempty"`
}

// report is a message of a keeper: first about the start, then about each order, and at last about
// the end.
type report struct {
	PID    int    `json:"pid,omitempty"`
	Error  string `json:"error,omitempty"`
	Ended  bool   `json:"ended,omitempty"` // Error has the reason, Output the last lines printed
	Output string `json:"output,omitempty"`
}

// Keep starts redis-servers for programs that cannot start them. A Windows program under wine
// cannot start or signal a process of the system below. It finds the listener's address in
// REDLOCK_KEEPER. Each server has its own connection, and ends with it. Keep translates paths of
// wine with the links in drives, a directory like wine's dosdevices. It serves until the listener
// is closed, and returns that error.
func Keep(listener net.Listener, drives string) error {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer conn.Close()
			keep(conn, drives)
		}()
	}
}

func keep(conn net.Conn, drives string) {
	from, to := json.NewDecoder(conn), json.NewEncoder(conn)
	var r startRequest
	if from.Decode(&r) != nil {
		return
	}
	p, err := startHere(r, drives)
	if err != nil {
		_ = to.Encode(report{Error: err.Error()})
		return
	}
	defer p.kill()
	orders, done := make(chan order), make(chan struct{})
	defer close(done)
	go func() {
		defer close(orders)
		for o := order(""); from.Decode(&o) == nil; {
			select {
			case orders <- o:
			case <-done:
			}
		}
	}()
	for answer := (report{PID: p.pid}); to.Encode(answer) == nil && !answer.Ended; {
		select {
		case o, connected := <-orders:
			if !connected {
				return
			}
			answer = report{Error: text(p.control(o))}
		case <-p.exited:
			answer = report{Ended: true, Error: text(p.err), Output: p.output.String()}
		}
	}
}

func startHere(r startRequest, drives string) (*process, error) {
	binary, err := Binary()
	if err != nil {
		return nil, err
	}
	for i, arg := range r.Args {
		r.Args[i] = below(arg, drives)
	}
	if r.Backdate {
		return startOld(binary, r.Args, nil, below(r.Dir, drives))
	}
	return startProcess(binary, binary, r.Args, nil)
}

var onDrive = regexp.MustCompile(`^[A-Za-z]:\\`)

// below translates a path of wine for the system below. It returns any other text unchanged.
func below(arg, drives string) string {
	if !onDrive.MatchString(arg) {
		return arg
	}
	return path.Join(drives, strings.ToLower(arg[:2]), strings.ReplaceAll(arg[3:], `\`, "/"))
}

func text(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
