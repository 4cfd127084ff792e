/* A library for LD_PRELOAD: fdatasync waits while the folder STALLED_DISKS has a file named after the process id. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int descriptor) {
    char path[4096];
    snprintf(path, sizeof path, "%s/%d", getenv("STALLED_DISKS"), getpid());
    while (access(path, F_OK) == 0) usleep(20000);
    return syscall(SYS_fdatasync, descriptor);
}
