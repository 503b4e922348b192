// A preloaded library that makes races in tests likely. `run` in this directory builds and loads it.
//
// A test has a race if it expects a file, a log line or a metric right after the response that
// causes it. This library widens those gaps, without any code in the nodes, so it also covers
// embedded nodes and older releases. It recognizes a node's threads by their names, and delays:
//
// - a background thread, after it was woken for a job or a log line, and before it removes or
//   renames a file;
// - the raft loop, after it has submitted its responses and before it updates its metrics;
// - all of those threads at once, which pauses the node.
//
// The seed and a thread's name decide how often and how long that thread is delayed, so each seed
// slows down other threads. The scheduler still differs from run to run.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <linux/futex.h>
#include <stdatomic.h>
#include <stdint.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>

enum {
  BACKGROUND_DELAY_MAX_MS = 160,
  LOOP_DELAY_MAX_MS = 16,
  PAUSE_MAX_MS = 400,
  PAUSE_INTERVAL_MAX_MS = 20000,
  // After a delay, a thread runs this many times as long, so that tests under load make progress.
  RUN_TIME_FACTOR = 4,
};

// Linux truncates thread names to 15 bytes.
static const char *const BACKGROUND_THREADS[] = {
    "alarm",    "catch-up",  "checks",          "cluster", "downloads", "files", "filters",
    "freeing",  "history",   "logging",         "reads",   "repairs",   "scans", "scrub",
    "searches", "snapshots", "tracing-appende", "votes",   "witness",
};

enum kind { UNKNOWN, OTHER, BACKGROUND, LOOP };

static _Thread_local struct {
  enum kind kind;
  uint64_t random;
  int64_t delay_max_ms;
  int64_t next_delay_ms;
  int64_t next_pause_ms;
} thread;

static _Atomic int64_t pause_end_ms;

static int64_t now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static int64_t random_below(int64_t limit) {
  thread.random = thread.random * 6364136223846793005u + 1442695040888963407u;
  return (int64_t)(thread.random >> 33) % limit;
}

static enum kind thread_kind(void) {
  if (thread.kind != UNKNOWN) {
    return thread.kind;
  }
  char name[16] = "";
  prctl(PR_GET_NAME, name);
  thread.kind = strcmp(name, "raft") == 0 ? LOOP : OTHER;
  for (size_t index = 0; index < sizeof BACKGROUND_THREADS / sizeof(char *); index++) {
    if (strcmp(name, BACKGROUND_THREADS[index]) == 0) {
      thread.kind = BACKGROUND;
    }
  }
  thread.random = SEED;
  for (const char *letter = name; *letter; letter++) {
    thread.random += *letter;
    random_below(1);
  }
  int64_t longest = thread.kind == LOOP ? LOOP_DELAY_MAX_MS : BACKGROUND_DELAY_MAX_MS;
  thread.delay_max_ms = longest >> random_below(3);
  thread.next_pause_ms = now_ms() + random_below(PAUSE_INTERVAL_MAX_MS);
  return thread.kind;
}

// Delays the calling thread if it is of this kind and a delay or a pause is due.
static void delay(enum kind kind) {
  if (thread_kind() != kind) {
    return;
  }
  int64_t now = now_ms();
  if (kind == LOOP && now >= thread.next_pause_ms) {
    pause_end_ms = now + random_below(PAUSE_MAX_MS);
    thread.next_pause_ms = pause_end_ms + random_below(PAUSE_INTERVAL_MAX_MS);
  }
  int64_t length = pause_end_ms - now;
  if (length <= 0 && now >= thread.next_delay_ms && random_below(2)) {
    length = random_below(thread.delay_max_ms);
    thread.next_delay_ms = now + (1 + RUN_TIME_FACTOR) * length;
  }
  if (length > 0) {
    int saved = errno;
    nanosleep(&(struct timespec){.tv_nsec = length * 1000000}, NULL);
    errno = saved;
  }
}

// Returns the function of libc that this library overrides.
#define ORIGINAL(name)                                 \
  ({                                                   \
    static typeof(name) *_Atomic original;             \
    original ?: (original = dlsym(RTLD_NEXT, #name));  \
  })

// Rust's channels and io_uring both enter the kernel through this function.
long syscall(long number, long a, long b, long c, long d, long e, long f) {
  long result = ORIGINAL(syscall)(number, a, b, c, d, e, f);
  long command = b & FUTEX_CMD_MASK;
  if (number == SYS_futex && (command == FUTEX_WAIT || command == FUTEX_WAIT_BITSET)) {
    delay(BACKGROUND);
  } else if (number == SYS_io_uring_enter) {
    delay(LOOP);
  }
  return result;
}

int unlink(const char *path) {
  delay(BACKGROUND);
  return ORIGINAL(unlink)(path);
}

int rename(const char *from, const char *to) {
  delay(BACKGROUND);
  return ORIGINAL(rename)(from, to);
}
