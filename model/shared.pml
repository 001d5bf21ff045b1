/*
 * Never a writer beside a reader: shared locks for one key, on three nodes, between two readers, R
 * and S, and a writer, W. Time and faults are those of lock.pml. That model covers two writers,
 * because a writer cannot tell the readers' marker from any other token.
 *
 * RESTART adds the restart of one node, POWER_CUT one of all nodes together, and FORCE adds
 * `release --force`. BRIEF puts the power cut under GuardBrief. TOGETHER stops the search when both
 * readers hold the lock.
 * Each switch LEFT_OUT_… leaves out one safeguard. `model/check` runs them all.
 */

#define NODES    3
#define QUORUM   2
#define TTL      3
#define DRIFT    1
#define VALIDITY (TTL - DRIFT)
#define WINDOW   TTL

#define W 2 /* clients 0 and 1 are the readers */

/* What the key holds. */
#define FREE   0
#define MARKER 1
#define OVER   2 /* the token of a writer's attempt or lock that is over */
#define TOKEN  3 /* the token of W */
#define PLAIN(r) (4 + r) /* only with LEFT_OUT_RESTORE_AS_READER: a reader's token */

typedef NodeState {
	byte key;
	byte life;      /* ticks until the key expires; a fast clock may take one off */
	byte reader[2]; /* the set: ticks until each reader expires, or 0 if it is not a member */
	byte former;    /* 1 if the set has readers whose attempt or lock is over */
	byte guard;     /* ticks for which acquire votes are withheld */
	byte young;     /* with BRIEF: 1 in the two seconds after a power cut */
	byte vote[3];   /* 1 if the node has granted the client's present round */
};
NodeState node[NODES];

/* What `release --force` has done to a reader. The reader itself does not know. */
#define INTACT    0
#define DELETED   1
#define OVERTAKEN 2 /* a writer has held the lock since */
#define TOO_LATE  3 /* and the reader has begun a renewal after that */

typedef ClientState {
	byte promise;  /* above 0: a round is under way, and would give this validity */
	byte validity; /* above 0: the client holds the lock, and a round is a renewal */
	byte fate;
};
ClientState client[3];

bool struck; /* the restart, power cut or forced release has happened */
byte i;      /* used within one step */

#define NAME(c) (c == W -> 'W' : 'R' + c)
#define HOLDS(c) (client[c].validity > 0)
#define LIVE(c) (client[c].promise > 0 || HOLDS(c))
#define VOTES(c) (node[0].vote[c] + node[1].vote[c] + node[2].vote[c])
#define MAX(a, b) (a > b -> a : b)

/* Nodes are alike, and so are readers. Of states that differ only in who is who, Spin keeps one. */
c_code {
	typedef struct {
		struct NodeState node[NODES];
		struct ClientState client[3];
		uchar numbers[NODES], names[2]; /* for the trace: who is who */
	} World;

	static World latest = {.numbers = "123", .names = "RS"};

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
		for (int r = 0; r < 2; r++) {
			m.client[r] = w.client[1 - r], m.names[r] = w.names[1 - r];
			for (int i = 0; i < NODES; i++) {
				if (w.node[i].key == PLAIN(1 - r)) m.node[i].key = PLAIN(r);
				m.node[i].reader[r] = w.node[i].reader[1 - r], m.node[i].vote[r] = w.node[i].vote[1 - r];
			}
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

/* The script `share`, on node m. */

#define OPEN(m) (node[m].key == FREE || node[m].key == MARKER)
#define MEMBER(m, r) (node[m].key == MARKER && node[m].reader[r] > 0)

inline clear_set(m) {
	node[m].reader[0] = 0;
	node[m].reader[1] = 0;
	node[m].former = false
}

inline delete_key(m) {
	node[m].key = FREE;
	node[m].life = 0
}

/* The set counts only under the marker, so the first reader clears it. */
inline enter(m) {
	if
#ifndef LEFT_OUT_SET_UNDER_MARKER
	:: node[m].key == FREE -> clear_set(m)
#endif
	:: else -> skip
	fi
}

/* The marker expires with the last reader, and is deleted if there is none. */
inline mark(m) {
	node[m].life = MAX(node[m].reader[0], node[m].reader[1]);
	node[m].key = (node[m].life > 0 || node[m].former -> MARKER : FREE)
}

inline share(m, r, ticks) {
	enter(m);
	node[m].reader[r] = MAX(node[m].reader[r], ticks);
	mark(m);
#ifdef LEFT_OUT_LAST_READER
	node[m].life = node[m].reader[r]
#endif
}

/* Clients. */

inline end_round(c) {
	client[c].promise = 0;
	for (i : 0 .. NODES - 1) {
		node[i].vote[c] = false
	}
	i = 0
}

/* The attempt or lock is over. Its releases may arrive from now on, in any order, late or never. */
inline finish(c) {
	end_round(c);
	client[c].validity = 0;
	client[c].fate = INTACT;
	for (i : 0 .. NODES - 1) {
		if
		:: node[i].key == (c == W -> TOKEN : PLAIN(c)) ->
			node[i].key = OVER;
			node[i].life = 0
		:: c != W && MEMBER(i, c) ->
			node[i].reader[c] = 0;
			node[i].former = true;
			mark(i)
		:: c != W && node[i].key != MARKER && node[i].reader[c] > 0 ->
			node[i].reader[c] = 0 /* its next token is not in this stale set */
		:: else -> skip
		fi
	}
	i = 0
}

/* The claim: a writer holds the lock beside a reader only if that reader was deleted by force. */
inline judge(r) {
	if
	:: HOLDS(W) && HOLDS(r) && client[r].fate == INTACT ->
		printf("TWO HOLDERS: the writer W and the reader %c\n", NAME(r));
		assert(false)
	:: HOLDS(W) && HOLDS(r) && client[r].fate == DELETED -> client[r].fate = OVERTAKEN
	:: else -> skip
	fi
}

inline hold(c) {
	client[c].validity = client[c].promise;
	end_round(c);
	printf("%c has a quorum, and holds the lock for %d\n", NAME(c), client[c].validity);
	if
	:: client[c].fate == TOO_LATE ->
		printf("NOT NOTICED: %c has renewed its lock, although W has held it meanwhile\n", NAME(c));
		assert(false)
#ifdef TOGETHER
	:: HOLDS(0) && HOLDS(1) -> assert(false)
#endif
	:: else -> skip
	fi;
	judge(0);
	judge(1)
}

active [3] proctype Clients() {
	do
	:: d_step { /* An attempt, with a fresh token. */
		!LIVE(_pid) ->
		client[_pid].promise = VALIDITY;
		printf("%c asks all nodes for the key\n", NAME(_pid));
		same()
	}
	:: d_step { /* It replaces a renewal that has failed. */
		HOLDS(_pid) ->
		end_round(_pid);
		client[_pid].promise = VALIDITY;
		client[_pid].fate = (client[_pid].fate == OVERTAKEN -> TOO_LATE : client[_pid].fate);
		printf("%c renews\n", NAME(_pid));
		same()
	}
	:: d_step {
		VOTES(_pid) >= QUORUM ->
		hold(_pid);
		same()
	}
	:: d_step { /* Released or lost. Or an attempt is refused, vetoed by the gate, or cancelled. */
		LIVE(_pid) ->
		finish(_pid);
		printf("%c gives the key up\n", NAME(_pid));
		same()
	}
	od
}

/* Nodes. A refusal changes nothing, so it is the same as a command that never arrives. */

#define n (_pid - 3)

#define GUARDED (node[n].guard > 0 || node[n].young)
#define ACCEPTS(c) (c == W -> node[n].key == FREE || node[n].key == TOKEN : OPEN(n))
#define HAS(c) (c == W -> node[n].key == TOKEN : MEMBER(n, c))

/* A renewal needs the token. An attempt may ask a node again, which covers its further rounds. */
#define GRANTS(c) (client[c].promise > 0 && !node[n].vote[c] && (HOLDS(c) -> HAS(c) : !GUARDED && ACCEPTS(c)))

/* That a deleted reader neither heals nor has late commands is an assumption: see README.md. */
#define MAY_STORE(c) (HOLDS(c) && client[c].fate == INTACT && ACCEPTS(c))

inline store(c, ticks) {
	if
	:: c == W ->
		node[n].key = TOKEN;
		node[n].life = MAX(node[n].life, ticks)
	:: else -> share(n, c, ticks)
	fi
}

inline grant(c) {
	store(c, TTL);
	node[n].vote[c] = true;
	printf("node %d grants the key to %c\n", n + 1, NAME(c));
	same()
}

/* A command arrives after its round, or its answer is lost. It is not a vote. */
inline late(c) {
	store(c, TTL);
	printf("node %d gets a late command of %c, and stores the token\n", n + 1, NAME(c));
	same()
}

/* Healing: a holder puts its token back for the time that its lock has left. It is not a vote. */
inline restore(c) {
	if
#ifdef LEFT_OUT_RESTORE_AS_READER
	:: c != W && HOLDS(c) && node[n].key == FREE ->
		node[n].key = PLAIN(c);
		node[n].life = client[c].validity + DRIFT;
		printf("%c restores its token on node %d by SET NX, as if it were a writer\n", NAME(c), n + 1)
	:: c == W && MAY_STORE(c) ->
#else
	:: MAY_STORE(c) ->
#endif
		store(c, client[c].validity + DRIFT);
		printf("%c restores its token on node %d for %d\n", NAME(c), n + 1, client[c].validity + DRIFT)
	:: c != W && HOLDS(c) && node[n].key == PLAIN(1 - c) ->
		printf("%c cannot restore its token on node %d, which has another token\n", NAME(c), n + 1)
	:: else -> skip
	fi
}

/* Its clock is fast, by less than the drift allowance. */
inline expire_early(r) {
	node[n].reader[r] = 0;
	mark(n);
	printf("%c expires on node %d, whose clock is fast\n", NAME(r), n + 1);
	same()
}

/* A restart ends the votes that the node gave in rounds under way. */
inline restart(m) {
	delete_key(m);
	clear_set(m);
	node[m].vote[0] = false;
	node[m].vote[1] = false;
	node[m].vote[W] = false
}

active [NODES] proctype Nodes() {
	do
	:: d_step { GRANTS(0) -> grant(0) }
	:: d_step { GRANTS(1) -> grant(1) }
	:: d_step { GRANTS(W) -> grant(W) }
	:: d_step { MAY_STORE(0) -> late(0) }
	:: d_step { MAY_STORE(1) -> late(1) }
	:: d_step { MAY_STORE(W) -> late(W) }
	:: d_step { MAY_STORE(0) -> restore(0); same() }
	:: d_step { MAY_STORE(1) -> restore(1); same() }
	:: d_step { MAY_STORE(W) -> restore(W); same() }
	:: d_step {
		OPEN(n) && !node[n].young ->
		enter(n);
		node[n].former = true;
		mark(n);
		printf("node %d gets a late command of a former reader, and stores the token\n", n + 1);
		same()
	}
	:: d_step {
		node[n].key == MARKER && node[n].former ->
#ifdef LEFT_OUT_OWN_READER
		clear_set(n);
#endif
		node[n].former = false;
		mark(n);
		printf("node %d gets the release of a former reader\n", n + 1);
		same()
	}
	:: d_step {
		node[n].key == FREE && !node[n].young ->
		node[n].key = OVER;
		printf("node %d gets a late command of a former writer, and stores the token\n", n + 1);
		same()
	}
	:: d_step {
		node[n].key == OVER ->
		delete_key(n);
		printf("node %d drops the token of an attempt or lock that is over\n", n + 1);
		same()
	}
	:: d_step { node[n].key == MARKER && node[n].reader[0] == DRIFT -> expire_early(0) }
	:: d_step { node[n].key == MARKER && node[n].reader[1] == DRIFT -> expire_early(1) }
	:: d_step {
		node[n].life == DRIFT ->
		delete_key(n);
		clear_set(n);
		printf("the key expires on node %d, whose clock is fast\n", n + 1);
		same()
	}
#ifdef RESTART
	:: d_step {
		!struck ->
		struck = true;
		restart(n);
		node[n].guard = WINDOW;
		printf("node %d restarts without its keys\n", n + 1);
		same()
	}
#endif
#ifdef BRIEF
	:: d_step { /* The two seconds end. That each holder reaches the node by then is an assumption. */
		node[n].young ->
		restore(0);
		restore(1);
		restore(W);
		node[n].young = false;
		printf("node %d counts again\n", n + 1);
		same()
	}
#endif
	od
}

#define LESS(x) x = (x > 0 -> x - 1 : 0)

inline pass(c) {
	if
	:: client[c].validity == 1 || !HOLDS(c) && client[c].promise == 1 ->
		finish(c);
		printf("%c runs out of time\n", NAME(c))
	:: else ->
		LESS(client[c].promise);
		LESS(client[c].validity)
	fi
}

active proctype Events() {
	do
	:: d_step {
		printf("-- a tick passes\n");
		pass(0);
		pass(1);
		pass(W);
		for (i : 0 .. NODES - 1) {
			LESS(node[i].life);
			LESS(node[i].reader[0]);
			LESS(node[i].reader[1]);
			LESS(node[i].guard);
			node[i].former = false; /* a late command may bring them back */
			node[i].key = (node[i].life > 0 -> node[i].key : FREE)
		}
		i = 0;
		same()
	}
#ifdef POWER_CUT
	:: d_step {
		!struck ->
		struck = true;
		for (i : 0 .. NODES - 1) {
			restart(i);
#ifdef BRIEF
			node[i].young = true
#else
			node[i].guard = WINDOW
#endif
		}
		i = 0;
		printf("all nodes restart together, without their keys\n");
		same()
	}
#endif
#ifdef FORCE
	:: d_step { /* It comes between the rounds of the readers. */
		!struck && client[0].promise == 0 && client[1].promise == 0 ->
		struck = true;
		for (i : 0 .. NODES - 1) {
			if
			:: node[i].key == MARKER -> delete_key(i); node[i].former = false
			:: else -> skip
			fi
		}
		i = 0;
		client[0].fate = (HOLDS(0) -> DELETED : INTACT);
		client[1].fate = (HOLDS(1) -> DELETED : INTACT);
		printf("release --force deletes the marker on all nodes, and leaves the sets\n");
		same()
	}
#endif
	od
}
