/* SPDX-License-Identifier: Apache-2.0 */
/* A store's error message may quote rows. Errors are stored, logged and shown to every token, so a
 * process that works for others passes on only the messages that are known to quote none. */
#ifndef DR_BASE_DISCREET_H
#define DR_BASE_DISCREET_H

#include <stdbool.h>

#define DR_DISCREET_NOTE "the store's message is withheld, since it may quote rows"

void dr_discreet_begin(void); /* for the rest of the process */
bool dr_is_discreet(void);

#endif
