/* SPDX-License-Identifier: Apache-2.0 */
/* bin/drover of the portable archive: chooses a glibc, tells the bundled libraries where their
 * files are, and replaces itself with libexec/drover. It is linked statically. One thread. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

constexpr int EXIT_CANNOT_START = 127;
constexpr int LOADER_WORDS = 3;

#if defined(__x86_64__)
#define MACHINE_LOADER "/lib64/ld-linux-x86-64.so.2"
#elif defined(__aarch64__)
#define MACHINE_LOADER "/lib/ld-linux-aarch64.so.1"
#else
#error "the portable archive is made only for x86-64 and arm64"
#endif

static char prefix[PATH_MAX];

[[noreturn]] static void fail(const char *what)
{
    (void)fprintf(stderr, "drover: cannot start: %s: %s\n", what, strerror(errno));
    exit(EXIT_CANNOT_START);
}

static void find_prefix(void)
{
    if (readlink("/proc/self/exe", prefix, sizeof prefix - 1) < 0) {
        fail("/proc/self/exe");
    }
    for (int level = 0; level < 2; level++) {
        char *slash = strrchr(prefix, '/');
        *(slash != nullptr ? slash : prefix) = '\0';
    }
}

static char *in_archive(const char *name)
{
    char *path = nullptr;
    if (asprintf(&path, "%s/%s", prefix, name) < 0) {
        fail(name);
    }
    return path;
}

/* Reads the version from the text that the machine's loader prints for --version. That text is
 * missing before glibc 2.33, and in the loaders that only imitate glibc's. */
static bool has_recent_glibc(void)
{
    static const char mark[] = "release version 2.";
    const int fd = open(MACHINE_LOADER, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    const size_t bytes = (size_t)lseek(fd, 0, SEEK_END);
    const char *loader = mmap(nullptr, bytes, PROT_READ, MAP_PRIVATE, fd, 0);
    const char *found =
        loader == MAP_FAILED ? nullptr : memmem(loader, bytes, mark, sizeof mark - 1);
    return found != nullptr && strtol(found + sizeof mark - 1, nullptr, 10) >= __GLIBC_MINOR__;
}

/* A variable that the user has set keeps its value. */
static void set_default(const char *name, const char *value)
{
    if (setenv(name, value, 0) != 0) {
        fail(name);
    }
}

static void name_certificates(void)
{
    static const char *const stores[] = {
        "/etc/ssl/certs/ca-certificates.crt",                /* Debian, Ubuntu, Alpine, Arch */
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* RHEL, Fedora */
        "/etc/pki/tls/certs/ca-bundle.crt",
        "/etc/ssl/ca-bundle.pem", /* SUSE */
        "/etc/ssl/cert.pem",
    };
    for (size_t i = 0; i < sizeof stores / sizeof stores[0]; i++) {
        if (access(stores[i], R_OK) == 0) {
            set_default("SSL_CERT_FILE", stores[i]);
            break;
        }
    }
    set_default("SSL_CERT_DIR", "/etc/ssl/certs");
}

/* The machine's plugins, and the settings that load them, are made for the machine's libraries. */
static void name_plugins(void)
{
    set_default("MARIADB_PLUGIN_DIR", in_archive("lib/mariadb"));
    set_default("OPENSSL_MODULES", in_archive("lib/ossl-modules"));
    set_default("OPENSSL_CONF", "/dev/null");
    set_default("SASL_PATH", in_archive("lib/sasl2"));
    set_default("GSS_MECH_CONFIG", "/dev/null");
}

int main(int argc, char **argv)
{
    find_prefix();
    /* New variables are appended. Hooks get only those before this one (src/management/hook.c). */
    (void)unsetenv("DROVER_PORTABLE");
    set_default("DROVER_PORTABLE", prefix);
    name_certificates();
    name_plugins();

    /* The machine's glibc is preferred, because its NSS modules are made for it. */
    char *program = in_archive("libexec/drover");
    if (has_recent_glibc()) {
        (void)execv(program, argv);
        fail(program);
    }

    /* The bundled loader is named "drover" and lies one folder below the prefix, so the process
     * has the right name and finds its modules. */
    set_default("GCONV_PATH", in_archive("glibc/gconv"));
    char *loader = in_archive("glibc/drover");
    char **words = calloc((size_t)argc + LOADER_WORDS + 1, sizeof *words);
    if (words == nullptr) {
        fail(loader);
    }
    words[0] = loader;
    words[1] = "--library-path";
    words[2] = "$ORIGIN/../glibc"; /* the loader would split a path at ":" and ";" */
    words[LOADER_WORDS] = program;
    for (int i = 1; i < argc; i++) {
        words[LOADER_WORDS + i] = argv[i];
    }
    (void)execv(loader, words);
    fail(loader);
}
