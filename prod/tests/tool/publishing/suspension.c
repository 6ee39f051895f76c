// A preloaded library that emulates a suspension, which lasts one hour for each byte of the file $SUSPENDED.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>

int clock_gettime(clockid_t id, struct timespec *now) {
  int (*original)(clockid_t, struct timespec *) = dlsym(RTLD_NEXT, "clock_gettime");
  if (original(id, now) != 0) return -1;
  struct stat hours;
  if (id == CLOCK_BOOTTIME && stat(getenv("SUSPENDED"), &hours) == 0) now->tv_sec += hours.st_size * 3600;
  return 0;
}
