/*
 * Loaded before a server's own libraries, this makes the server look AGE seconds older than it is. Redis notes
 * its start with time(), and uses other functions for TTLs and for the present time. So time() is set back until
 * the first connection arrives, and commands run at their usual speed.
 */
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int serving;

int accept4(int fd, void *address, void *length, int flags) {
	__atomic_store_n(&serving, 1, __ATOMIC_RELAXED);
	return syscall(SYS_accept4, fd, address, length, flags);
}

int accept(int fd, void *address, void *length) {
	return accept4(fd, address, length, 0);
}

time_t time(time_t *where) {
	struct timespec now;
	if (clock_gettime(CLOCK_REALTIME, &now) != 0)
		return (time_t)-1;
	if (!__atomic_load_n(&serving, __ATOMIC_RELAXED))
		now.tv_sec -= AGE;
	if (where != NULL)
		*where = now.tv_sec;
	return now.tv_sec;
}
