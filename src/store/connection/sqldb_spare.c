/* SPDX-License-Identifier: Apache-2.0 */
/* Implements sqldb_spare.h. */
#include "store/connection/sqldb_spare.h"

#include <pthread.h>
#include <string.h>

#include "base/text.h"
#include "store/connection/sqldb_memory_private.h"

/* After AGE_MS_MAX, the address and the password are looked up again. */
enum { SPARES_MAX = 4, AGE_MS_MAX = 5000 };

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct {
    char *url; /* NULL: the slot is free */
    struct sqldb_spare spare;
} slots[SPARES_MAX];
static _Thread_local bool is_used;

void dr_sqldb_spare_use(bool is_on)
{
    is_used = is_on;
}

bool sqldb_spare_is_used(void)
{
    return is_used;
}

static bool is_young(const struct sqldb_spare *spare)
{
    return dr_mono_now() - spare->opened_at < AGE_MS_MAX;
}

static void free_slot(size_t i)
{
    dr_text_wipe(slots[i].url);
    slots[i].url = NULL;
}

void dr_sqldb_spare_close(bool takes_all)
{
    sqldb_memory_sweep();
    (void)pthread_mutex_lock(&mutex);
    for (size_t i = 0; i < SPARES_MAX; i++) {
        if (slots[i].url != NULL && (takes_all || !is_young(&slots[i].spare))) {
            slots[i].spare.driver->close(slots[i].spare.impl);
            free_slot(i);
        }
    }
    (void)pthread_mutex_unlock(&mutex);
}

bool sqldb_spare_take(const char *url, struct sqldb_spare *out)
{
    bool is_taken = false;
    (void)pthread_mutex_lock(&mutex);
    for (size_t i = 0; is_used && !is_taken && i < SPARES_MAX; i++) {
        const struct sqldb_spare *spare = &slots[i].spare;
        is_taken = slots[i].url != NULL && strcmp(slots[i].url, url) == 0 && is_young(spare) &&
                   spare->driver->is_alive(spare->impl);
        if (is_taken) {
            *out = *spare;
            free_slot(i);
        }
    }
    (void)pthread_mutex_unlock(&mutex);
    return is_taken;
}

bool sqldb_spare_keep(const char *url, const struct sqldb_spare *spare)
{
    bool is_kept = false;
    if (!is_used || spare->driver->reset == NULL || !is_young(spare) ||
        !spare->driver->reset(spare->impl)) {
        return false;
    }
    dr_sqldb_spare_close(false);
    (void)pthread_mutex_lock(&mutex);
    for (size_t i = 0; !is_kept && i < SPARES_MAX; i++) {
        if (slots[i].url == NULL) {
            slots[i].url = dr_strdup(url);
            slots[i].spare = *spare;
            is_kept = slots[i].url != NULL;
        }
    }
    (void)pthread_mutex_unlock(&mutex);
    return is_kept;
}
