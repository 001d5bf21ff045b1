package wire

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/redlock-go/redlock/internal/phrase"
)

// serverError is the client library's interface for errors from a server.
type serverError interface {
	error
	RedisError()
}

// Unreached wraps an error from the server that none of our commands has caused.
type Unreached struct{ Err error }

func (u *Unreached) Error() string { return fmt.Sprintf("not connected: %v", u.Err) }
func (u *Unreached) Unwrap() error { return u.Err }

// Unfit is the reason not to use a server, whatever else it answers. It wraps the server's error.
type Unfit struct {
	Text       string
	Err        error
	IsSentinel bool // the server has said that it is one
}

func (u *Unfit) Error() string { return u.Text }
func (u *Unfit) Unwrap() error { return u.Err }

// IsReply reports whether err is the node's answer to the command.
func IsReply(err error) bool {
	if _, ok := errors.AsType[*Unreached](err); ok {
		return false
	}
	if _, ok := errors.AsType[*Unfit](err); ok {
		return false
	}
	_, ok := errors.AsType[serverError](err)
	return ok
}

// ReaderCommands are those that the readers of a shared lock need beyond the commands of a plain one.
const ReaderCommands = "TIME, ZADD, ZREM, ZRANGE, ZSCORE and ZREMRANGEBYSCORE"

const rights = "the node's user needs SET, GET, DEL, EXISTS, PTTL, PEXPIRE, EVAL, EVALSHA and INFO, " +
	"on this key and what stands beside it; shared locks also need " + ReaderCommands

// deniesDatabase is Valkey's reply to a user whose db= rule lacks the database.
const deniesDatabase = "NOPERM No permissions to access database"

// DeniesDatabase reports whether err says that the user may not use the database.
func DeniesDatabase(err error) bool { return answers(err, strings.ToLower(deniesDatabase)) }

// ErrNoAsking means that the user of a Cluster may not follow the redirection ASK.
var ErrNoAsking = errors.New("locks fail while their slot moves, because the user may not run ASKING: add +asking to its rights")

const lacking = "the node lacks a command that locks need, or has renamed it"

// MakeRoom returns the advice for a node that is full or nearly full.
func MakeRoom() error {
	return fmt.Errorf("raise maxmemory, and see whether fences, keys kept by %w or other data fill it; "+
		"do not flush it, because that frees held locks", phrase.MinHold)
}

// FreeConnections returns the advice for a node that has reached maxclients, or nearly.
func FreeConnections() error {
	return fmt.Errorf("look in CLIENT LIST for leaked connections, as from %w, or raise maxclients", phrase.UnclosedLockers)
}

const isReplica = "this node is a replica: give the address of its primary, unless a failover is under way"

// certificateAdvice returns what to do about an error of TLS, or nil. It goes by the words of crypto/tls, because the error of a
// Sentinel has lost its type.
func certificateAdvice(text string) error {
	hasExpired := strings.Contains(text, "x509: certificate has expired")
	switch {
	case strings.Contains(text, "x509: certificate signed by unknown authority") && phrase.TrustCertificate.Error() != "":
		return phrase.TrustCertificate
	case hasExpired && strings.Contains(text, " is after"):
		return errors.New("the server's certificate or its authority has expired, " +
			"unless this machine's clock is wrong: renew it, and load it there with CONFIG SET tls-cert-file")
	case hasExpired && strings.Contains(text, " is before"):
		return errors.New("the server's certificate or its authority is not valid yet: check this machine's clock")
	case strings.Contains(text, "tls: expired certificate"):
		return fmt.Errorf("this client's certificate or its authority has expired, "+
			"unless the server's clock is wrong: renew it, and then %w", phrase.ReloadCertificate)
	}
	return nil
}

// advice says what to do about a reply that begins with the prefix. [adviceFor] has the advice that depends on the reader.
var advice = []struct{ prefix, text string }{
	{"READONLY", isReplica},
	{"MASTERDOWN", isReplica},
	{"NOREPLICAS", "the node takes no writes until min-replicas-to-write replicas are connected: check them"},
	{"CROSSSLOT", "this node is a cluster: give the keys of one lock the same {tag} wherever they are locked, or use independent nodes"},
	{"CLUSTERDOWN", "this node belongs to a cluster that lacks a primary: wait for its failover, repair it, or give independent nodes"},
	{"TRYAGAIN", "the cluster is moving the slot of this key"},
	{"wrong number of arguments for 'auth'", "the node has no users: give only a password"},
	{deniesDatabase, "list this database with the user's other ones, as in ACL SETUSER name db=0,2"},
	{"NOPERM", rights},
	{"The user executing the script can't", rights},
	{"ACL failure in script", rights},
	{"This instance has cluster support disabled", "this node is not a Cluster: remove +cluster from its URL, or use a client for one server"},
	{"unknown command 'cluster'", "this node is not a Cluster: if it is a Sentinel, write +sentinel for +cluster, and add ?master_name=NAME"},
	{"unknown command", lacking},
	{"Unknown Redis command", lacking}, // in a script
	{"NOTIME", "shared locks need TIME in scripts; other locks work without it"},
	{"FENCEFULL",
		"set this machine's clock if it is wrong; or else delete {key}:redlock-fence on all nodes, " +
			"and the number that the guarded resource has stored"},
	{"MISCONF", "the node cannot write to its disk: make room there, or see its log"},
	{"BUSY ", "another client's script blocks the node"},
	{"redis: nil", "go-redis has missed a value, for example because the Sentinels do not know the master name"},
	{"DENIED", "the node is in protected mode: set a password, and give it to all its clients"},
}

// Explain adds advice to a node's error, and makes its text [Printable]. If a deadline of the worker has passed,
// Explain returns "timed out" without the original error, because the deadline is not the caller's.
func Explain(err error) error {
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) {
		return ErrTimedOut
	}
	if err != nil && Printable(err.Error()) != err.Error() {
		err = printableError{err}
	}
	if _, told := errors.AsType[*Unfit](err); told {
		return err
	}
	if reply, ok := errors.AsType[serverError](err); ok {
		return Advised(err, reply.Error())
	}
	return withAdvice(err, certificateAdvice(fmt.Sprint(err)))
}

// answers reports whether err is a server's error with this prefix. Neither case nor a leading "ERR
// " matters.
func answers(err error, prefix string) bool {
	reply, ok := errors.AsType[serverError](err)
	return ok && strings.HasPrefix(strings.ToLower(strings.TrimPrefix(reply.Error(), "ERR ")), prefix)
}

// FromReplica reports whether a server has refused a command because it is a replica.
func FromReplica(v Value) bool {
	return v.Kind == Failure && (hasPrefix(causeIn(v.Text), "READONLY") || hasPrefix(causeIn(v.Text), "MASTERDOWN"))
}

// scriptPlace matches the position in a script. Servers before Redis 7 put it before an error, some
// errors even twice: "@user_script:4: @user_script: 4: -READONLY …".
var scriptPlace = regexp.MustCompile(`^(@?user_script: ?\d+: )+-?`)

// causeIn returns the cause in an error's text, without the position in the script. Before Redis 7
// the text is "ERR Error running script (call to f_…): @user_script:4: WRONGTYPE …". If the script
// has caught the error, the text begins with the position.
func causeIn(text string) string {
	text = strings.TrimPrefix(text, "ERR ") // Kvrocks adds this to all errors
	if strings.HasPrefix(text, "Error running script") {
		_, text, _ = strings.Cut(text, "): ")
	}
	return strings.TrimPrefix(scriptPlace.ReplaceAllString(text, ""), "ERR ")
}

// Advised adds advice to err. The text of the server's error decides which.
func Advised(err error, text string) error { return withAdvice(err, adviceFor(causeIn(text))) }

// withAdvice adds advice to err, unless that is nil or err has some already.
func withAdvice(err, advice error) error {
	if advice == nil || errors.Is(err, errAdvised) {
		return err
	}
	return marked{fmt.Errorf("%w (%v)", err, advice), errors.Join(advice, errAdvised)}
}

func adviceFor(cause string) error {
	begins := func(prefix string) bool { return strings.HasPrefix(cause, prefix) }
	switch {
	case deniedKey.MatchString(cause):
		return Mark(errors.New("the node's user needs rights on this key, and on the keys that redlock keeps beside it"), ErrKeyDenied)
	case begins("NOPERM") && strings.Contains(cause, "to run the 'cluster"):
		return errors.New("the user of a Cluster needs CLUSTER SLOTS: add +cluster|slots to its rights")
	case begins("NOPERM") && strings.Contains(cause, "to run the 'select'"):
		return errors.New("a database other than 0 needs SELECT: add +select to the user's rights")
	case begins("NOPERM") && (strings.Contains(cause, "to run the 'client' ") || strings.Contains(cause, "'client|setname'")):
		return errors.New("a client_name needs CLIENT SETNAME: add +client|setname to the user's rights")
	case begins("MOVED"):
		var addr string
		_, _ = fmt.Sscanf(cause, "MOVED %d %s", new(int), &addr) // ClusterURL copes without one
		return fmt.Errorf("this node belongs to a cluster: write %s%w", ClusterURL(addr), phrase.OrClusterClient)
	case begins("NOAUTH"):
		return fmt.Errorf("the node wants a password: %w", phrase.GivePassword)
	case begins("WRONGPASS"), begins("invalid password"): // the latter from proxies
		return phrase.CheckPassword
	case begins("WRONGTYPE"):
		return fmt.Errorf("the key holds something else than a lock, which %w", phrase.MayBeData)
	case begins("OOM"):
		return Mark(fmt.Errorf("the node is out of memory: %w", MakeRoom()), ErrFull)
	case begins("LOADING"):
		return fmt.Errorf("the node is still %w", ErrLoading)
	case begins("max number of clients"):
		return fmt.Errorf("the node has no room for another connection: %w", FreeConnections())
	}
	for _, a := range advice {
		if begins(a.prefix) {
			return errors.New(a.text)
		}
	}
	return nil
}

// ClusterURL tells people the URL of the cluster that has a server with this address. It has a placeholder if that is
// not a host and a port.
func ClusterURL(addr string) string {
	if !hostAndPort.MatchString(addr) {
		addr = "host:port"
	}
	return "redis+cluster://" + addr + " (rediss+ for TLS) as one node, with ?addr=host:port for further servers"
}

var hostAndPort = regexp.MustCompile(`^[\w.-]+:\d+$`)

// Unexpected returns the error for a reply this command cannot have. Such a reply may be the text
// of an error, passed on by a script.
func Unexpected(v Value, to string) error {
	text := RedactReply(v.String())
	return Advised(fmt.Errorf("unexpected reply %.100q to %s", text, to), text)
}
