/* A library for LD_PRELOAD. After watch_disk(), each call on a file below a folder is first sent to disk.py, whose reply
   lets it succeed or fail. Syncs do nothing, because disk.py models them. For 64-bit Linux with glibc. */
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

enum { KILL = -1, SHORT = -2, TORN = -3, GARBLED = -4, BAD_PAGE = -5 }; /* a positive reply is an errno */
static char root[512];
static struct sockaddr_un disk = {AF_UNIX};

void watch_disk(const char *folder, const char *address) {
    strncpy(disk.sun_path, address, sizeof disk.sun_path - 1);
    strncpy(root, folder, sizeof root - 1);
}

static void resolve(int fd, const char *name, char *path) {
    char link[40];
    int length = 0;
    if (name && sscanf(name, "/proc/self/fd/%d%n", &fd, &length) == 1) name = name[length] ? name + length + 1 : 0;
    if (!name || *name != '/') {
        sprintf(link, fd == AT_FDCWD ? "/proc/self/cwd" : "/proc/self/fd/%d", fd);
        if (readlink(link, path, 1000) > 0 && name) strcat(path, "/");
    }
    if (name) strncat(path, name, 1000);
}

/* Returns the reply. An offset of -1 is the file's position. */
static long ask(const char *call, int fd, long name, long offset, long size, long source) {
    char path[2048] = "", from[2048] = "", text[4200];
    long reply = 0;
    int before = errno;
    if (!*root) return 0;
    resolve(fd, (char *)name, path);
    if (!strncmp(path, root, strlen(root))) {
        if (source) resolve(AT_FDCWD, (char *)source, from);
        if (offset < 0) offset = lseek(fd, 0, SEEK_CUR);
        int length = sprintf(text, "%s\t%s\t%s\t/proc/%d/fd/%d\t%ld\t%ld", call, path, from, getpid(), fd, offset, size);
        int link = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
        if (TEMP_FAILURE_RETRY(connect(link, (void *)&disk, sizeof disk)) || send(link, text, length, MSG_NOSIGNAL) < 0 ||
            TEMP_FAILURE_RETRY(recv(link, &reply, sizeof reply, 0)) <= 0 || reply == KILL)
            raise(SIGKILL); /* also if the sweep has ended */
        close(link);
    }
    errno = reply > 0 ? reply : before;
    return reply;
}

typedef long function(long, long, long, long, long, long, long);
#define HOOK(name) function hook_##name __asm__(#name); \
    long hook_##name(long a, long b, long c, long d, long e, long f, long g)
#define REAL(name) ({ static function *real; if (!real) real = dlsym(RTLD_NEXT, #name); real(a, b, c, d, e, f, g); })
#define CALL(name, call, fd, path, failed) HOOK(name) { return ask(call, fd, path, 0, 0, 0) > 0 ? failed : REAL(name); }
#define BY_PATH(name, call, path) CALL(name, call, AT_FDCWD, path, -1)
#define OPEN(name, fd, path, flags) CALL(name, flags & O_CREAT ? "create" : "open", fd, path, -1)
#define SYNC(name) HOOK(name) { return -(ask("sync", a, 0, 0, 0, 0) > 0); }
#define READ(name, offset) HOOK(name) { \
    long reply = ask("read", a, 0, offset, c, 0), size = reply > 0 ? -1 : REAL(name); \
    if (reply == GARBLED && size > 0) ((char *)b)[size / 2] ^= 4; \
    return size; }
#define WRITE(name, offset, size) HOOK(name) { \
    long reply = ask("write", a, 0, offset, size, 0); \
    if (reply == SHORT) size = (size + 1) / 2; \
    if (reply == TORN) size = offset < 0 ? size / 2 : (offset + size / 2) / 512 * 512 - offset; /* whole sectors */ \
    long written = reply > 0 || size < 0 ? -1 : REAL(name); \
    if (reply == TORN) raise(SIGKILL); \
    return written; }
/* BAD_PAGE minus an offset makes that page raise SIGBUS, as one beyond the end of the file does. */
#define MAP(name) HOOK(name) { \
    long reply = (int)e < 0 ? 0 : ask("map", e, 0, f, b, 0), start = reply > 0 ? -1 : REAL(name); \
    if (reply <= BAD_PAGE) a = start + BAD_PAGE - reply, b = 4096, d |= MAP_FIXED, f = 1L << 40, REAL(name); \
    return start; }

OPEN(open, AT_FDCWD, a, b) OPEN(open64, AT_FDCWD, a, b) OPEN(openat64, a, b, c) CALL(fopen, "create", AT_FDCWD, a, 0)
READ(read, -1) READ(pread, d) READ(pread64, d) MAP(mmap) MAP(mmap64)
WRITE(write, -1, c) WRITE(pwrite64, d, c) WRITE(sendfile64, -1, d) SYNC(fsync) SYNC(fdatasync)
CALL(fallocate64, "allocate", a, 0, -1) CALL(flock, "lock", a, 0, -1) CALL(opendir, "list", AT_FDCWD, a, 0)
CALL(readdir, "list", dirfd((DIR *)a), 0, 0) CALL(readdir64, "list", dirfd((DIR *)a), 0, 0)
BY_PATH(unlink, "remove", a) BY_PATH(rmdir, "remove", a) CALL(unlinkat, "remove", a, b, -1) BY_PATH(mkdir, "mkdir", a)
BY_PATH(link, "link", b) CALL(linkat, "link", c, d, -1) BY_PATH(symlink, "link", b)
BY_PATH(stat64, "stat", a) BY_PATH(lstat64, "stat", a) BY_PATH(__xstat, "stat", b) BY_PATH(__xstat64, "stat", b)
BY_PATH(access, "access", a) BY_PATH(statvfs64, "measure", a)
HOOK(rename) { return ask("rename", AT_FDCWD, b, 0, 0, a) > 0 ? -1 : REAL(rename); }
HOOK(ftruncate64) { return ask("truncate", a, 0, b, 0, 0) > 0 ? -1 : REAL(ftruncate64); }
