/* SPDX-License-Identifier: Apache-2.0 */
/* The wall clock and the monotonic clock. Their types differ, so that they are never mixed. */
#pragma once

#include <pthread.h>
#include <stddef.h>
#include <stdint.h>
#include <time.h>

typedef int64_t dr_wall_ms; /* milliseconds since 1970 UTC: stored, shown, can jump */
typedef int64_t dr_mono_ms; /* milliseconds since some start: measures, never stored */

dr_wall_ms dr_wall_now(void);
dr_mono_ms dr_mono_now(void);
int64_t dr_mono_us(void); /* microseconds, same origin: for short durations */

/* A condition variable on the monotonic clock, so that setting the date does not affect waits. */
void dr_mono_cond_init(pthread_cond_t *cond);
/* The moment `ms` from now, for pthread_cond_timedwait on such a condition. */
struct timespec dr_mono_deadline(uint64_t ms);

/* "2026-11-21T05:48:26.123Z" into buf (at least 32 bytes); returns buf. */
char *dr_wall_text(dr_wall_ms at, char *buf, size_t buf_bytes);
