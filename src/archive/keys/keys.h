/* SPDX-License-Identifier: Apache-2.0 */
/* The keys of encrypted archives. Each operation has a data key of its own. The object "op-N/key"
 * holds it, sealed for each recipient's public key, and a key file holds secret keys.
 * docs/reference/archive-format.md has the bytes. Calls block; any thread. */
#pragma once

#include "archive/repository/place.h"
#include "base/cipher.h"
#include "base/json.h"
#include "base/mem.h"

constexpr int DR_KEYS_MAX = 256; /* in a key file, and recipients of an archive */
constexpr size_t DR_PUBLIC_KEY_BYTES = 32;
constexpr size_t DR_KEY_ID_BYTES = 17;
constexpr size_t DR_PUBLIC_KEY_TEXT_BYTES = 88;

struct dr_public_key {
    uint8_t bytes[DR_PUBLIC_KEY_BYTES];
    char id[DR_KEY_ID_BYTES];
};
struct dr_public_keys {
    struct dr_public_key at[DR_KEYS_MAX];
    size_t count;
};
/* DR_INPUT names `where`, and never shows the text. */
DR_MUST enum dr_code dr_public_key_parse(const char *where, const char *text,
                                         struct dr_public_key *out, struct dr_err *err);
char *dr_public_key_text(const struct dr_public_key *key, char text[DR_PUBLIC_KEY_TEXT_BYTES]);
bool dr_public_keys_have(const struct dr_public_keys *keys, const char *id);
/* Adds a key, unless the list has it. */
DR_MUST enum dr_code dr_public_keys_add(struct dr_public_keys *keys,
                                        const struct dr_public_key *key, struct dr_err *err);

/* --- key files -------------------------------------------------------------------------------- */

/* Both make a secret key, durably. The first writes a new file: DR_EXISTS if there is one. The
 * second appends to a valid one. */
DR_MUST enum dr_code dr_key_file_create(const char *path, struct dr_public_key *out,
                                        struct dr_err *err);
DR_MUST enum dr_code dr_key_file_extend(const char *path, struct dr_public_key *out,
                                        struct dr_err *err);

/* --- the keyring of this process -------------------------------------------------------------- */

struct dr_key_settings {
    const char *key_file;     /* or NULL */
    const json_t *recipients; /* the texts of further public keys, or NULL */
    const char
        *made_key_id; /* the key that `drover key create` has made for this folder, or NULL */
    bool is_file_remembered; /* key_file is the one that it has written */
    bool is_off;             /* new operations are plain, even after encrypted ones */
};
/* Borrows the members until the next call. The file is read when it is needed, and again when it
 * has changed. Call it while no other thread uses keys. */
void dr_keyring_set(const struct dr_key_settings *settings);
struct dr_key_settings dr_keyring_settings(void);
/* The keys of the file, oldest first. DR_REFUSED without a valid file. */
DR_MUST enum dr_code dr_keyring_own(struct dr_public_keys *out, struct dr_err *err);
/* Those who get a new data key: the file's newest key, then the recipients. Likewise. */
DR_MUST enum dr_code dr_keyring_recipients(struct dr_public_keys *out, struct dr_err *err);

/* --- data keys -------------------------------------------------------------------------------- */

/* An encrypted operation's uid says so, and is a hash of its data key. So nothing in a repository
 * can make it plain, or give it another key. */
static inline bool dr_uid_is_encrypted(const char *uid)
{
    return uid[0] == 'k';
}
/* A private operation is encrypted even without a key file, and so is its job. */
static inline bool dr_uid_is_private(const char *uid)
{
    return uid[0] == 'k' && uid[1] == 'k';
}
static inline void dr_uid_make_private(char *uid)
{
    uid[1] = 'k';
}
/* Makes a data key, and the uid of its operation. */
void dr_data_key_make(struct dr_cipher_key *out, char uid_out[DR_ARCHIVE_ID_BYTES]);
/* Stores it for the keyring's recipients; that of a private operation as it is, if the keyring has
 * none. Durable. */
DR_MUST enum dr_code dr_data_key_store(const struct dr_archive_location *location,
                                       const struct dr_cipher_key *key, struct dr_err *err);
/* A plain operation has no key, which is DR_OK. DR_REFUSED if this process is not a recipient, and
 * DR_CORRUPT if the object is missing or damaged. Keys are cached for a few seconds. */
DR_MUST enum dr_code dr_data_key_load(const struct dr_archive_location *location,
                                      struct dr_cipher_key *out, struct dr_err *err);
/* An array of the ids of its recipients; needs no secret key. DR_CORRUPT as above. */
DR_MUST enum dr_code dr_data_key_recipients(const struct dr_archive_location *location,
                                            json_t **out, struct dr_err *err);
/* Seals it for `added`. Its other recipients stay, unless `removed`, an array, has their ids. */
DR_MUST enum dr_code dr_data_key_reseal(const struct dr_archive_location *location,
                                        const struct dr_public_keys *added, const json_t *removed,
                                        bool *is_changed_out, struct dr_err *err);
/* Removes the object durably, unless it is another operation's. Needs no secret key. */
DR_MUST enum dr_code dr_data_key_destroy(const struct dr_archive_location *location,
                                         struct dr_err *err);
char *dr_data_key_name(int64_t op_id, char name[DR_REPOSITORY_NAME_BYTES]);

/* The member "mac" of a manifest whose text is `text`. */
json_t *dr_data_key_sign(const struct dr_cipher_key *key, const char *text);
bool dr_data_key_has_signed(const struct dr_cipher_key *key, const char *text, const json_t *mac);
