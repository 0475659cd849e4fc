/* SPDX-License-Identifier: Apache-2.0 */
/* Seals the passwords of store URLs in a text that goes to a data folder, under a key that lies
 * outside that folder. So a copy of the folder has no password. Any thread. */
#pragma once

#include "base/str.h"

/* Names the data folder, which must exist. Call it before anything is sealed. */
void dr_sealed_url_set_folder(const char *data_folder);
/* Creates the key if there is none. False if it cannot be kept in a file: what is sealed then opens
 * only in this process. */
bool dr_sealed_url_has_key_file(void);
/* A secret for one purpose, which all processes with this key agree on. Free it with dr_text_wipe.
 * May create the key. */
char *dr_sealed_url_derive_secret(const char *purpose);
/* Whether this process has met a password that none of its keys opens. */
bool dr_sealed_url_is_key_missing(void);

/* Both append the changed text to `out`, or return false if `text` needs no change. */

/* `text` is one URL, or JSON with URLs in the members that name stores. Equal texts give equal
 * results. May create the key, and then blocks. */
bool dr_sealed_url_seal(const char *text, struct dr_str *out);
/* Without its key, a password becomes ***, as in shared state (named.h). */
bool dr_sealed_url_open(const char *text, struct dr_str *out);
/* Whether `text` is a result of dr_sealed_url_seal. Pure. */
bool dr_sealed_url_is_in(const char *text);
