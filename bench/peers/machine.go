package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"
)

// A machine is a process with one library inside. It obeys the orders of a trial.
type machine struct {
	process *exec.Cmd
	orders  *json.Encoder
	answers *json.Decoder
}

// contestants are the wanted libraries of the trials. The floor is not a lock, so it is left out.
func (b *bench) contestants() []library {
	return slices.DeleteFunc(b.libraries(), func(lib library) bool { return lib.alone || lib.runs })
}

// machineProcess makes the command of a machine on the given nodes.
func machineProcess(ctx context.Context, lib library, ttl time.Duration, urls []string) *exec.Cmd {
	args := append([]string{machineCommand, lib.name, ttl.String()}, urls...)
	return exec.CommandContext(ctx, os.Args[0], args...)
}

// startMachine returns once its library is open.
func startMachine(cmd *exec.Cmd) (*machine, error) {
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	m := &machine{process: cmd, orders: json.NewEncoder(in), answers: json.NewDecoder(out)}
	if _, err := m.hear(); err != nil {
		m.end()
		return nil, fmt.Errorf("a machine did not start: %w", err)
	}
	return m, nil
}

// errMachine is a failure of the trial itself. Every other error is the library's.
var errMachine = errors.New("a machine ended")

func (m *machine) do(o order) (answer, error) {
	if err := m.orders.Encode(o); err != nil {
		return answer{}, fmt.Errorf("%w: %w", errMachine, err)
	}
	return m.hear()
}

func (m *machine) hear() (answer, error) {
	var a answer
	if err := m.answers.Decode(&a); err != nil {
		return a, fmt.Errorf("%w: %w", errMachine, err)
	}
	if a.Error != "" {
		return a, errors.New(a.Error)
	}
	return a, nil
}

func (m *machine) acquire(key string) error {
	_, err := m.do(order{Do: "acquire", Key: key})
	return err
}

func (m *machine) release() error {
	_, err := m.do(order{Do: "release"})
	return err
}

// cycle acquires and releases a new key.
func (m *machine) cycle() error {
	if err := m.acquire(newKey()); err != nil {
		return err
	}
	return m.release()
}

// end kills the process. Its keys end with the servers of the trial.
func (m *machine) end() {
	_ = m.process.Process.Kill() // it may have ended
	_ = m.process.Wait()         // by a signal
}
