/*
 * Fences grow: each grant has a larger number than every grant before its attempt began.
 *
 * Clocks are no help here: a client proposes 0, as one whose clock is far behind, or a number that is
 * ahead. Between attempts nodes may forget numbers, as long as a quorum keeps the latest fence. If it does
 * not, the time of day has to help: see docs/design.md. Nothing here relies on one holder at a time.
 */

#define NODES 3
#define QUORUM 2
#ifndef ATTEMPTS
#define ATTEMPTS 3 /* in one run; this bounds the numbers */
#endif

#define FREE     0
#define TOKEN(c) (c + 1)

#define IDLE    0
#define ACQUIRE 1
#define RAISE   2 /* the round that stores one number on a quorum */
#define RESUME  3

#define NO_VOTE 0
#define SENT    1
#define GRANTED 2

typedef NodeState {
	byte token;
	byte number;
	byte vote[2];
	byte told[2]; /* the number in the answer */
	bool kept;    /* it has had the latest fence, or a larger number, since that was granted */
};
NodeState node[NODES];

typedef ClientState {
	byte round;
	byte fence;  /* proposed, then raised */
	byte before; /* the latest fence when the attempt began */
};
ClientState client[2];

byte latest, attempts, i;

#define NAME(c) ('A' + c)
#define MAX(x, y) (x > y -> x : y)
#define VOTES(c) ((node[0].vote[c] == GRANTED) + (node[1].vote[c] == GRANTED) + (node[2].vote[c] == GRANTED))
#define TOLD(c, n) (node[n].vote[c] == GRANTED && node[n].told[c] == client[c].fence)
#define STORED(c) (TOLD(c, 0) + TOLD(c, 1) + TOLD(c, 2))

inline start_round(c, command) {
	client[c].round = command;
	for (i : 0 .. NODES - 1) {
		node[i].vote[c] = SENT;
		node[i].told[c] = 0
	}
	i = 0
}

inline end_round(c) {
	client[c].round = IDLE;
	client[c].fence = 0;
	client[c].before = 0;
	for (i : 0 .. NODES - 1) {
		node[i].vote[c] = NO_VOTE;
		node[i].told[c] = 0;
		if
		:: node[i].token == TOKEN(c) -> node[i].token = FREE
		:: else -> skip
		fi
	}
	i = 0
}

inline attempt(proposal) {
	attempts++;
	client[_pid].fence = proposal;
	client[_pid].before = latest;
	start_round(_pid, ACQUIRE);
	printf("%c asks all nodes, and proposes %d\n", NAME(_pid), client[_pid].fence)
}

inline grant() {
	printf("%c holds the lock with fence %d\n", NAME(_pid), client[_pid].fence);
	if
	:: client[_pid].fence <= client[_pid].before ->
		printf("NOT LARGER: fence %d was granted before this attempt began\n", client[_pid].before);
		assert(false)
	:: else -> skip
	fi;
	if
	:: client[_pid].fence > latest ->
		latest = client[_pid].fence;
		for (i : 0 .. NODES - 1) {
			node[i].kept = (node[i].number >= latest)
		}
		i = 0
	:: else -> skip
	fi;
	end_round(_pid)
}

active [2] proctype Clients() {
	do
	:: d_step { client[_pid].round == IDLE && attempts < ATTEMPTS -> attempt(0) }
	:: d_step { client[_pid].round == IDLE && attempts < ATTEMPTS -> attempt(latest + 2) }
	:: d_step {
		client[_pid].round == IDLE && attempts < ATTEMPTS && latest > 0 ->
		attempts++;
		client[_pid].before = latest;
		start_round(_pid, RESUME);
		printf("%c resumes the lock\n", NAME(_pid))
	}
	:: d_step { /* The swap only reads the numbers, so the next fence always needs a second round. */
		client[_pid].round == RESUME && VOTES(_pid) >= QUORUM ->
		for (i : 0 .. NODES - 1) {
			client[_pid].fence = MAX(client[_pid].fence, node[i].told[_pid])
		}
#ifndef LEFT_OUT_NEXT_FENCE
		client[_pid].fence++;
#endif
		start_round(_pid, RAISE);
		printf("%c raises the numbers to %d\n", NAME(_pid), client[_pid].fence)
	}
	:: d_step { /* The fence is the largest answer. It is final if a quorum stored it. */
		client[_pid].round == ACQUIRE && VOTES(_pid) >= QUORUM ->
		client[_pid].fence = 0;
		for (i : 0 .. NODES - 1) {
#ifdef LEFT_OUT_LARGEST
			if /* the first answer */
			:: client[_pid].fence == 0 -> client[_pid].fence = node[i].told[_pid]
			:: else -> skip
			fi
#else
			client[_pid].fence = MAX(client[_pid].fence, node[i].told[_pid])
#endif
		}
		i = 0;
#if defined(LEFT_OUT_RAISE) || defined(LEFT_OUT_LARGEST)
		grant()
#else
		if
		:: STORED(_pid) >= QUORUM -> grant()
		:: else ->
			start_round(_pid, RAISE);
			printf("%c raises the numbers to %d\n", NAME(_pid), client[_pid].fence)
		fi
#endif
	}
	:: d_step { client[_pid].round == RAISE && VOTES(_pid) >= QUORUM -> grant() }
	:: d_step { client[_pid].round != IDLE -> printf("%c gives up\n", NAME(_pid)); end_round(_pid) }
	od
}

#define n (_pid - 2)

inline serve(c) {
	node[n].vote[c] = NO_VOTE;
	if
	:: client[c].round == ACQUIRE && node[n].token == FREE ->
		node[n].token = TOKEN(c);
#ifdef LEFT_OUT_COUNTING
		node[n].number = MAX(client[c].fence, node[n].number);
#else
		node[n].number = MAX(client[c].fence, node[n].number + 1);
#endif
		node[n].told[c] = node[n].number;
		node[n].vote[c] = GRANTED;
		printf("node %d grants the key to %c, with number %d\n", n + 1, NAME(c), node[n].number)
	:: client[c].round == RESUME && node[n].token == FREE -> /* any free node may have the former token */
		node[n].token = TOKEN(c);
		node[n].told[c] = node[n].number;
		node[n].vote[c] = GRANTED;
		printf("node %d swaps the token for %c, and has number %d\n", n + 1, NAME(c), node[n].number)
	:: client[c].round == RAISE && node[n].token == TOKEN(c) ->
		node[n].number = MAX(client[c].fence, node[n].number);
		node[n].vote[c] = GRANTED;
		printf("node %d stores number %d\n", n + 1, node[n].number)
	:: else -> printf("node %d refuses %c\n", n + 1, NAME(c))
	fi
}

active [NODES] proctype Nodes() {
	do
	:: d_step { node[n].vote[0] == SENT -> serve(0) }
	:: d_step { node[n].vote[1] == SENT -> serve(1) }
	:: d_step { /* The key expires, or is deleted. */
		node[n].token != FREE -> node[n].token = FREE; printf("the key is gone on node %d\n", n + 1)
	}
	:: d_step { /* A restart without data between two attempts. A quorum keeps the latest fence. */
		node[n].number > 0 && client[0].round == IDLE && client[1].round == IDLE &&
		(node[0].kept + node[1].kept + node[2].kept - node[n].kept >= QUORUM) ->
		node[n].number = 0;
		node[n].kept = false;
		node[n].token = FREE;
		printf("node %d forgets its numbers\n", n + 1)
	}
	od
}
