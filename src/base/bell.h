/* SPDX-License-Identifier: Apache-2.0 */
/* A timed wait that another thread can end early. Any thread. */
#pragma once

#include <pthread.h>
#include <stdint.h>

struct dr_bell {
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    bool has_rung, is_closed;
};
void dr_bell_init(struct dr_bell *b);
void dr_bell_fini(struct dr_bell *b);
void dr_bell_ring(struct dr_bell *b);  /* ends one wait, now or when it begins */
void dr_bell_close(struct dr_bell *b); /* ends all waits from now on */
/* Blocks for at most `ms`. False once the bell is closed. */
bool dr_bell_wait(struct dr_bell *b, uint64_t ms);
