/*
 * At most one holder: the protocol of docs/design.md for one key, on three nodes, between two
 * clients, A and B. Spin tries every order in which the events below can happen.
 *
 * All countdowns share one tick. A TTL is TTL ticks; the drift allowance is one.
 * RESTARTS limits the restarts of single nodes, POWER_CUT adds one of all nodes together, and
 * HAND_OVER adds Resume. No holder needs to restore its key, except with BRIEF, which puts the
 * power cut under GuardBrief.
 * Each switch LEFT_OUT_… leaves out one safeguard. `model/check` runs them all.
 */

#define NODES 3
#ifndef TTL
#define TTL 3
#endif
#define DRIFT 1

#ifdef LEFT_OUT_MAJORITY
#define QUORUM 1
#else
#define QUORUM 2
#endif

#ifdef LEFT_OUT_DRIFT
#define VALIDITY TTL
#else
#define VALIDITY (TTL - DRIFT)
#endif

/* The guard window is TTL + 2 * DRIFT by the client's clock. A fast clock ends it 2 * DRIFT sooner. */
#ifdef LEFT_OUT_GUARD
#define WINDOW 0
#elif defined(LEFT_OUT_GUARD_DRIFT)
#define WINDOW (TTL - 2 * DRIFT)
#else
#define WINDOW TTL
#endif

/* A restored key must outlast the lock on a node whose clock is fast. */
#ifdef LEFT_OUT_RESTORE_DRIFT
#define RESTORED_LIFE(c) client[c].validity
#else
#define RESTORED_LIFE(c) (client[c].validity + DRIFT)
#endif

/* What a node stores: nothing, the token of a client, or one of an attempt or lock that is over. */
#define FREE     0
#define TOKEN(c) (c + 1)
#define OVER     3

/* Rounds. Each sends one command to all nodes. */
#define NONE    0
#define ACQUIRE 1
#define RENEW   2
#define RESUME  3
#define CONFIRM 4 /* a further round of an attempt */

/* What a client knows of its command to a node. */
#define NO_VOTE 0 /* refused, failed or withheld */
#define SENT    1
#define GRANTED 2

typedef NodeState {
	byte token;
	byte life;    /* ticks until the key expires; a fast clock may take one off */
	byte guard;   /* ticks for which acquire votes are withheld */
	byte young;   /* with BRIEF: 1 in the two seconds after a power cut */
	byte vote[2]; /* for each client */
};
NodeState node[NODES];

typedef ClientState {
	byte round;
	byte promise;  /* the validity that the round would give, counted from its start */
	byte validity; /* above 0: the client holds the lock */
	bool before;   /* it has made attempts that are over */
};
ClientState client[2];

#ifdef RESTARTS
byte restarts = RESTARTS; /* or else any number */
#endif
#ifdef POWER_CUT
bool cut; /* it has happened */
#endif
byte i; /* used within one step */

#define NAME(c) ('A' + c)
#define OTHER(c) (1 - c)
#define LIVE(c) (client[c].round != NONE || client[c].validity > 0)
#define TRIES(c) (client[c].round == ACQUIRE || client[c].round == CONFIRM)
#define VOTES(c) ((node[0].vote[c] == GRANTED) + (node[1].vote[c] == GRANTED) + (node[2].vote[c] == GRANTED))

/* Nodes are alike, and so are clients. Of states that differ only in who is who, Spin keeps one. */
c_code {
	typedef struct {
		struct NodeState node[NODES];
		struct ClientState client[2];
		uchar numbers[NODES], names[2]; /* for the trace: who is who */
	} World;

	static World latest = {.numbers = "123", .names = "AB"};

	static void order(World *w) {
		static const int pairs[][2] = {{0, 1}, {1, 2}, {0, 1}};
		for (int p = 0; p < 3; p++) {
			int x = pairs[p][0], y = pairs[p][1];
			struct NodeState node = w->node[x];
			uchar number = w->numbers[x];
			if (memcmp(&w->node[x], &w->node[y], sizeof node) <= 0) continue;
			w->node[x] = w->node[y], w->node[y] = node;
			w->numbers[x] = w->numbers[y], w->numbers[y] = number;
		}
	}

	static World mirrored(World w) {
		World m = w;
		m.client[0] = w.client[1], m.client[1] = w.client[0];
		m.names[0] = w.names[1], m.names[1] = w.names[0];
		for (int i = 0; i < NODES; i++) {
			if (w.node[i].token == 1 || w.node[i].token == 2) m.node[i].token = 3 - w.node[i].token;
			m.node[i].vote[0] = w.node[i].vote[1], m.node[i].vote[1] = w.node[i].vote[0];
		}
		return m;
	}

	static void same_state() {
		memcpy(latest.node, now.node, sizeof latest.node);
		memcpy(latest.client, now.client, sizeof latest.client);
		World other = mirrored(latest);
		order(&latest);
		order(&other);
		if (memcmp(&latest, &other, sizeof latest.node + sizeof latest.client) > 0) latest = other;
		memcpy(now.node, latest.node, sizeof latest.node);
		memcpy(now.client, latest.client, sizeof latest.client);
#ifdef TRACE
		printf("who %.3s %.2s\n", latest.numbers, latest.names);
#endif
	}
}
#define same() c_code { same_state(); }

inline start_round(c, command) {
	client[c].round = command;
	client[c].promise = (command == CONFIRM -> client[c].promise : VALIDITY);
	for (i : 0 .. NODES - 1) {
		node[i].vote[c] = SENT
	}
	i = 0
}

inline end_round(c) {
	client[c].round = NONE;
	client[c].promise = 0;
	for (i : 0 .. NODES - 1) {
		node[i].vote[c] = NO_VOTE
	}
	i = 0
}

/* The attempt or lock is over. Its releases may arrive from now on, in any order, late or never. */
inline finish(c) {
	end_round(c);
	client[c].before = true;
	for (i : 0 .. NODES - 1) {
		if
		:: node[i].token == TOKEN(c) ->
			node[i].token = OVER;
			node[i].life = 0
		:: else -> skip
		fi
	}
	i = 0
}

/* The round is won: the client holds the lock until the promise of the round is over. */
inline hold(c) {
#ifdef LEFT_OUT_START
	client[c].validity = VALIDITY;
#else
	client[c].validity = client[c].promise;
#endif
	end_round(c);
	printf("%c has a quorum, and holds the lock for %d\n", NAME(c), client[c].validity);
	if
	:: client[OTHER(c)].validity > 0 ->
		printf("TWO HOLDERS: %c holds the lock too, for %d\n", NAME(OTHER(c)), client[OTHER(c)].validity);
		assert(false)
	:: else -> skip
	fi
}

/*
 * The former token becomes one that is over: it may expire, or come back by a late command, at any
 * time. A resumer may swap any such token, which is more than the library allows. This also covers a
 * failed resumer that swaps back, and an heir that overwrites the former token.
 */
inline hand_over(from, to) {
#ifndef LEFT_OUT_FORMER_HOLDER_STOPS
	client[from].validity = 0;
#endif
	finish(from);
	start_round(to, RESUME)
}

active [2] proctype Clients() {
	do
	:: d_step { /* An attempt, with a fresh token. */
		!LIVE(_pid) ->
		start_round(_pid, ACQUIRE);
		printf("%c asks all nodes for the key\n", NAME(_pid));
		same()
	}
	:: d_step { /* Won, and not too late. */
		TRIES(_pid) && VOTES(_pid) >= QUORUM && client[_pid].promise > 0 ->
		hold(_pid);
		same()
	}
	:: d_step { /* A connection broke after its node had voted. The promise still counts from the first round. */
		TRIES(_pid) ->
		start_round(_pid, CONFIRM);
		printf("%c asks all nodes whether they still have its token\n", NAME(_pid));
		same()
	}
	:: d_step { /* Lost, timed out or cancelled. */
		TRIES(_pid) ->
		finish(_pid);
		printf("%c gives up, and undoes the attempt\n", NAME(_pid));
		same()
	}
	:: d_step {
		client[_pid].round == NONE && client[_pid].validity > 0 ->
		start_round(_pid, RENEW);
		printf("%c renews\n", NAME(_pid));
		same()
	}
	:: d_step { /* Renewed while it held the lock, or resumed. */
		(client[_pid].round == RENEW || client[_pid].round == RESUME) &&
		VOTES(_pid) >= QUORUM && client[_pid].promise > 0 ->
		hold(_pid);
		same()
	}
	:: d_step { /* A renewal that failed changes nothing. Another one may follow. */
		client[_pid].round == RENEW ->
		end_round(_pid);
		printf("%c's renewal fails\n", NAME(_pid));
		same()
	}
#ifdef HAND_OVER
	:: d_step { /* Hand-over: the other client resumes with the token, and this one does not act any more. */
		client[_pid].validity > 0 && !LIVE(OTHER(_pid)) ->
		printf("%c hands its token over, and %c resumes the lock\n", NAME(_pid), NAME(OTHER(_pid)));
		hand_over(_pid, OTHER(_pid));
		same()
	}
	:: d_step { /* Two processes get the token. This client plays the second one. */
		client[_pid].validity > 0 && !LIVE(OTHER(_pid)) ->
		printf("%c hands its token over, and both clients resume the lock\n", NAME(_pid));
		hand_over(_pid, OTHER(_pid));
		start_round(_pid, RESUME);
		same()
	}
#endif
	:: d_step { /* Released: the handle ends first. Or lost. */
		!TRIES(_pid) && LIVE(_pid) ->
#ifndef LEFT_OUT_END_BEFORE_RELEASE
		client[_pid].validity = 0;
#endif
		finish(_pid);
		printf("%c releases the lock\n", NAME(_pid));
		same()
	}
	od
}

#define n (_pid - 2)

/* The guard: a node that restarted has no vote in attempts for a while. */
#define GUARDED (node[n].guard > 0 || node[n].young)
#ifdef LEFT_OUT_GUARD_OF_SECOND_ROUND
#define WITHHELD(c) (GUARDED && client[c].round == ACQUIRE)
#else
#define WITHHELD(c) (GUARDED && TRIES(c))
#endif

/* An acquire needs a free key. All other rounds only extend a token that is there. */
#define NEEDED(c) (client[c].round == ACQUIRE -> FREE : TOKEN(c))

/* A node without a vote gets no SET, because that token would block the holder's restore. */
inline withhold(c) {
	if
#ifdef LEFT_OUT_NO_SET_WITHOUT_VOTE
	:: node[n].token == FREE ->
		node[n].token = TOKEN(c);
		node[n].life = TTL;
		printf("node %d stores the token of %c, but it restarted: no vote\n", n + 1, NAME(c))
#endif
	:: else -> printf("node %d restarted, so %c does not ask it\n", n + 1, NAME(c))
	fi
}

/* Resume replaces the former token, so that the node votes for only one resumer. */
inline swap(c) {
#ifndef LEFT_OUT_SWAP
	node[n].token = TOKEN(c);
	node[n].life = TTL;
#endif
	node[n].vote[c] = GRANTED;
	printf("node %d has the former token, and grants the key to %c\n", n + 1, NAME(c))
}

/* The node executes the command of client c, as the Lua scripts have it, and the client counts the answer. */
inline serve(c) {
	node[n].vote[c] = NO_VOTE;
	if
	:: WITHHELD(c) -> withhold(c)
	:: client[c].round == RESUME && node[n].token == OVER -> swap(c)
	:: !WITHHELD(c) && node[n].token == NEEDED(c) ->
		node[n].token = TOKEN(c);
		node[n].life = TTL;
		node[n].vote[c] = GRANTED;
		printf("node %d grants the key to %c\n", n + 1, NAME(c))
	:: else ->
		printf("node %d refuses %c\n", n + 1, NAME(c))
	fi;
	same()
}

/* BRIEF assumes that commands do not survive a power cut. Only holders send new ones to a young node. */
#define MAY_SET(c) (client[c].validity > 0 || client[c].round == CONFIRM && !node[n].young)

/* An acquire arrives after its round, or a healing command is late. Neither is a vote. */
inline late(c) {
	node[n].token = TOKEN(c);
	node[n].life = TTL;
	printf("node %d gets a late command of %c, and stores the token\n", n + 1, NAME(c));
	same()
}

/*
 * A restart ends the votes that node m gave in rounds under way: the client hears of it in time. A
 * renewal asks the node again, and a resumption does not count it any more.
 */
inline forget(m, c) {
	if
#ifndef LEFT_OUT_VOTES_END_WITH_THE_NODE
	:: (TRIES(c) || client[c].round == RESUME) && node[m].vote[c] == GRANTED -> node[m].vote[c] = NO_VOTE
#endif
#ifndef LEFT_OUT_RENEWAL_VOTES_END
	:: client[c].round == RENEW && node[m].vote[c] == GRANTED -> node[m].vote[c] = SENT
#endif
#ifndef LEFT_OUT_GUARD_OF_RESUME
	:: client[c].round == RESUME && node[m].vote[c] == SENT -> node[m].vote[c] = NO_VOTE
#endif
	:: else -> skip
	fi
}

inline restart(m) {
	node[m].life = 0;
	node[m].token = FREE;
	forget(m, 0);
	forget(m, 1)
}

/* Healing: a holder puts its key back for the time that its lock has left, and never overwrites another. */
inline restore(c) {
	if
	:: client[c].validity > 0 && node[n].token == FREE ->
		node[n].token = TOKEN(c);
		node[n].life = RESTORED_LIFE(c);
		printf("%c restores its key on node %d, for %d\n", NAME(c), n + 1, node[n].life)
	:: client[c].validity > 0 && node[n].token != FREE && node[n].token != TOKEN(c) ->
		printf("%c cannot restore its key on node %d, which has another token\n", NAME(c), n + 1)
	:: else -> skip
	fi
}

/* A holder may heal a node at any time. With a whole TTL, late has the same effect. */
#define MAY_HEAL(c) (client[c].validity > 0 && RESTORED_LIFE(c) < TTL)

inline late_release(c) { /* only with LEFT_OUT_FRESH_TOKENS */
	node[n].token = FREE;
	node[n].life = 0;
	printf("node %d gets the release of an earlier attempt of %c, and finds its token\n", n + 1, NAME(c));
	same()
}

inline silence(c) { /* only with LEFT_OUT_SILENCE_IS_NO_VOTE */
	node[n].vote[c] = GRANTED;
	printf("node %d does not answer %c, and that counts as a vote\n", n + 1, NAME(c));
	same()
}

active [NODES] proctype Nodes() {
	do
	:: d_step { node[n].vote[0] == SENT -> serve(0) }
	:: d_step { node[n].vote[1] == SENT -> serve(1) }
	:: d_step { node[n].token == FREE && MAY_SET(0) -> late(0) }
	:: d_step { node[n].token == FREE && MAY_SET(1) -> late(1) }
	:: d_step { node[n].token == FREE && MAY_HEAL(0) -> restore(0); same() }
	:: d_step { node[n].token == FREE && MAY_HEAL(1) -> restore(1); same() }
	:: d_step { /* A command of an attempt that is over arrives late. */
		node[n].token == FREE && !node[n].young && (client[0].before || client[1].before) ->
		node[n].token = OVER;
		printf("node %d gets a late command of an attempt that is over\n", n + 1);
		same()
	}
	:: d_step { /* A release arrives, or the key expires. */
		node[n].token == OVER ->
		node[n].token = FREE;
		printf("node %d drops the token of an attempt that is over\n", n + 1);
		same()
	}
#ifdef LEFT_OUT_TOKEN_CHECK
	:: d_step {
		node[n].token != FREE && (client[0].before || client[1].before) ->
		node[n].token = FREE;
		node[n].life = 0;
		printf("node %d gets a late release, and deletes the key whatever its token\n", n + 1);
		same()
	}
#endif
#ifdef LEFT_OUT_FRESH_TOKENS
	:: d_step { node[n].token == TOKEN(0) && client[0].before -> late_release(0) }
	:: d_step { node[n].token == TOKEN(1) && client[1].before -> late_release(1) }
#endif
#ifdef LEFT_OUT_SILENCE_IS_NO_VOTE
	:: d_step { node[n].vote[0] == SENT -> silence(0) }
	:: d_step { node[n].vote[1] == SENT -> silence(1) }
#endif
	:: d_step { /* Its clock is fast, by less than the drift allowance. */
		node[n].life == DRIFT ->
		node[n].life = 0;
		node[n].token = FREE;
		printf("the key expires on node %d, whose clock is fast\n", n + 1);
		same()
	}
	:: d_step {
#ifdef RESTARTS
		restarts > 0 ->
		restarts--;
#endif
		restart(n);
		node[n].guard = WINDOW;
		printf("node %d restarts without its keys\n", n + 1);
		same()
	}
#ifdef BRIEF
	:: d_step { /* The two seconds end. That a holder reaches the node by then is an assumption. */
		node[n].young ->
#ifndef LEFT_OUT_RESTORE
		restore(0);
		restore(1);
#endif
		node[n].young = false;
		printf("node %d counts again\n", n + 1);
		same()
	}
#endif
	od
}

#ifdef POWER_CUT
active proctype Power() {
	do
	:: d_step {
		!cut ->
		cut = true;
		for (i : 0 .. NODES - 1) {
			restart(i);
#ifdef BRIEF
			node[i].guard = 0;
			node[i].young = true
#else
			node[i].guard = WINDOW
#endif
		}
		i = 0;
		printf("all nodes restart together, without their keys\n");
		same()
	}
	od
}
#endif

#define LESS(x) x = (x > 0 -> x - 1 : 0)

/* The timer at until ends a lock, and a renewal that is under way. */
inline pass(c) {
	LESS(client[c].promise);
	if
#ifndef LEFT_OUT_UNTIL
	:: client[c].validity == 1 ->
		client[c].validity = 0;
		finish(c);
		printf("%c's lock is over\n", NAME(c))
	:: client[c].validity > 1 -> client[c].validity--
#endif
	:: else -> skip
	fi
}

active proctype Time() {
	do
	:: d_step {
		for (i : 0 .. NODES - 1) {
			LESS(node[i].life);
			LESS(node[i].guard);
			if
			:: node[i].life == 0 -> node[i].token = FREE
			:: else -> skip
			fi
		}
		i = 0;
		printf("-- a tick passes\n");
		pass(0);
		pass(1);
		same()
	}
	od
}
